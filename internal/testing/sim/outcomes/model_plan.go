package outcomes

// This file turns the jobs of a file into the jobs of a build.

import (
	"fmt"
	"slices"
	"strings"
)

// definition is the part of a job that its plan decides.
type definition struct {
	def      *jobDef
	pipeline *pipelineDef
	kind     kind
	name     string
	declared string // its name without matrix values
	suffix   string // those values
	file     variant

	excluded bool   // by "when"
	after    string // as condition.Status
	manual   bool
	works    bool   // its step is not skipped
	reads    string // the value of the output "flag" that it gets
	changes  dirSet // the changes that its path filters matched

	stepChanges dirSet // those that the filter of its step matched
	ownChanges  dirSet // the directories that its push has changed
	matchesOwn  bool   // a filter has matched one of those
	hasNewWork  bool   // the same, or it must run again

	lacksRecord   bool // its branch is new, and main does not run it
	inherited     bool // only changes that its branch has not made have selected it
	blocking      bool // it was held for that reason
	heldPromotion bool // it blocks only because a restore has held it, and follows a deployment

	group    *groupDef
	topGroup bool // the group counts builds
}

type kind int

const (
	runsSteps   kind = iota
	placeholder      // it adds the job that reads outputs
	plansFile        // it adds the jobs of a generated file
)

func (m *model) plan(b *build) {
	b.started, b.offRef = true, b.event != doPullRequest && !m.git.heads[b.ref].contains(b.commit)
	b.plannedAt, b.changed = m.clock, true
	defer func() { m.recordResult(b.planJob()) }()

	if b.commit.broken {
		b.unplanned = errored
	}
	if b.unplanned != "" {
		return
	}

	jobs := m.withPostponed(b, m.jobsOf(b))
	m.skipInherited(b, nil, jobs, func() []*job { return m.jobsOf(b) })
	m.recordPlan(b, nil, jobs)
	m.add(b, jobs)
}

// jobsOf returns the jobs that the files of b's commit have for b.
func (m *model) jobsOf(b *build) (jobs []*job) {
	for i := range m.pipelines[b.ref.repo] {
		p := &m.pipelines[b.ref.repo][i]
		jobs = append(jobs, declare(b, p, p.Jobs, p.prefix(), b.commit.variant)...)
	}
	resolveNeeds(jobs)
	if b.activity != nil {
		b.needed = m.neededJobs(jobs)
	}
	for _, j := range jobs {
		if j.group == nil && j.pipeline.Group != nil {
			j.group, j.topGroup = j.pipeline.Group, true
		}
		m.decideOn(j, nil, jobs)
	}
	return jobs
}

func (p *pipelineDef) prefix() string {
	if p.Name == "" {
		return ""
	}
	return p.Name + "/"
}

// scheduled reports whether the build's schedule, if it has one, starts j: it is in that pipeline, or such a job needs it.
func scheduled(j *job, jobs []*job) bool {
	return j.only == nil || j.pipeline == j.only ||
		slices.ContainsFunc(jobs, func(other *job) bool { return other.requires(j) && scheduled(other, jobs) })
}

// declare returns the jobs of a file, with a placeholder for each that reads outputs.
func declare(b *build, p *pipelineDef, defs []jobDef, prefix string, v variant) (jobs []*job) {
	for i := range defs {
		def := &defs[i]
		suffixes := []string{""}
		if !def.Dynamic {
			suffixes = def.suffixes(def.Matrix, v)
		}
		for _, suffix := range suffixes {
			d := definition{def: def, pipeline: p, declared: prefix + def.Name, suffix: suffix, file: v, group: def.Group}
			if d.name = d.declared + suffix; def.Reads != "" {
				d.kind, d.name = placeholder, "plan "+d.name
			}
			jobs = append(jobs, &job{build: b, definition: d})
		}
	}
	return jobs
}

// suffixes returns the ends of the names of a job whose matrix has n values.
func (j *jobDef) suffixes(n int, v variant) (all []string) {
	values, copies := numbers(n), j.copies(v)
	if j.Adjusted {
		values = append(values[min(1, n):], "9")
	} else if n == 0 && !j.Dynamic {
		values = []string{""}
	}
	for _, value := range values {
		for i := range max(1, copies) {
			parts := strings.Fields(value)
			if copies > 0 {
				parts = append(parts, fmt.Sprintf("%d/%d", i+1, copies))
			}
			all = append(all, strings.TrimSuffix(" ("+strings.Join(parts, ", ")+")", " ()"))
		}
	}
	return all
}

// resolveNeeds resolves the "needs" of jobs that were planned together.
func resolveNeeds(jobs []*job) {
	for _, j := range jobs {
		for _, n := range j.def.Needs {
			for _, other := range jobs {
				if other.declared == j.qualify(n.Job) || n.Job == other.pipeline.Name+"/*" {
					j.needs = append(j.needs, need{other, n.Optional})
				}
			}
		}
	}
}

// qualify returns the full name of a job that j refers to.
func (j *job) qualify(name string) string {
	if strings.Contains(name, "/") {
		return name
	}
	return strings.TrimSuffix(j.declared, j.def.Name) + name
}

// decideOn applies all conditions of a job. planner, which is nil in the first plan, adds j as one of jobs.
func (m *model) decideOn(j, planner *job, jobs []*job) {
	own := m.changesFor(j, planner, jobs)
	if j.branchChanges != nil {
		own = pending{job: *j.branchChanges}
	}
	if j.runsBranchJobs && !j.isForMain() {
		own = pending{job: allDirs}
	}

	own.rerun = own.rerun || slices.Contains(j.reruns, j.name)
	j.matchesOwn = false
	j.hasNewWork = own.rerun
	for _, changes := range []pending{own, {job: allDirs}} {
		j.evaluate(changes)
		j.excluded = j.excluded || planner == nil && !scheduled(j, jobs)
		j.applyIf(planner)
		if !j.excluded || !own.rerun {
			return
		}
	}
}

// evaluate applies the "when" of a job, of its step and of its pipeline.
func (j *job) evaluate(p pending) {
	changed := p.job
	matching := func(all []condition) []condition {
		if all == nil {
			return []condition{{}}
		}
		return slices.DeleteFunc(slices.Clone(all), func(c condition) bool { return !j.matches(c, changed) })
	}
	when, inRepository := j.def.When, j.declared == j.pipeline.prefix()+j.def.Name
	if when == nil && inRepository {
		when = j.pipeline.When
	}
	var gate []condition
	if j.pipeline.Name != "" && inRepository {
		gate = matching(j.pipeline.When)
	}
	gateOpen := j.pipeline.Name == "" || !inRepository || len(gate) > 0
	entries := j.asking(matching(when), gate, inRepository)
	j.excluded = !gateOpen || len(entries) == 0

	own := j.changes
	j.changes, changed = 0, p.job|p.step
	j.works = len(matching(j.def.Step)) > 0 && j.def.StepIf.holdsFor(j.build)
	j.changes, j.stepChanges = own|j.changes&p.job, j.changes
	j.after, j.manual = combine(entries)

	isForOtherRefs := func(all []condition) bool { return all != nil && !slices.ContainsFunc(all, j.matchesRef) }
	if isForOtherRefs(when) || !gateOpen && isForOtherRefs(j.pipeline.When) {
		j.changes, j.stepChanges = 0, 0
	}
}

func (j *job) matchesRef(c condition) bool {
	return (c.Event == "" || c.Event == j.when) && (c.Branch == "" || c.Branch == j.branchOfWhen()) && (!c.Tag || j.ref.isTag())
}

// matches reports whether a condition holds, apart from the results of dependencies. It records a matched change.
func (j *job) matches(c condition, changed dirSet) bool {
	switch {
	case !j.matchesRef(c), !j.matchesActivity(c):
		return false
	case c.Path != "" && changed&dirOf(c.Path) == 0:
		return false
	case c.Path != "" && (j.event == doPush || j.event == doPullRequest):
		j.changes |= dirOf(c.Path)
		j.matchesOwn = j.matchesOwn || j.ownChanges&dirOf(c.Path) != 0
		j.hasNewWork = j.hasNewWork || j.matchesOwn
	}
	return (!c.Input || j.input) && (!c.Flag || j.kind == placeholder || j.reads == "true")
}

// combine returns the results after which the matching entries of a "when" let a job run, and whether one of those
// results is allowed only by a manual entry.
func combine(entries []condition) (after string, manual bool) {
	allowed := func(except string) (atAll, automatically bool) {
		for _, c := range entries {
			if c.Status != except {
				atAll, automatically = true, automatically || !c.Manual
			}
		}
		return atAll, automatically
	}
	success, autoSuccess := allowed(onFailure)
	failure, autoFailure := allowed("")
	if failure && success {
		after = always
	} else if failure {
		after = onFailure
	}
	return after, success != autoSuccess || failure != autoFailure
}

// followUp runs a plan job that adds jobs to its build.
func (m *model) followUp(p *job) {
	jobs, valid := m.jobsAddedBy(p)
	if !valid {
		m.end(p, errored, 0)
		return
	}

	m.skipInherited(p.build, p, jobs, func() []*job {
		own, _ := m.jobsAddedBy(p)
		return own
	})
	m.recordPlan(p.build, p, jobs)
	m.extend(p, jobs)
	m.end(p, passed, 0)
	m.replaceLate(p.build)
}

func (m *model) jobsAddedBy(p *job) (jobs []*job, valid bool) {
	jobs, valid = p.replacements()
	if p.kind == plansFile {
		jobs, valid = p.generated()
	}
	if !valid {
		return nil, false
	}

	for _, j := range jobs {
		j.needs = slices.Concat(p.needs, j.needs)
		m.decideOn(j, p, jobs)
	}
	return jobs, true
}

// replacements returns the jobs of a placeholder. The last job of a matrix that has written outputs wins.
func (p *job) replacements() (jobs []*job, valid bool) {
	d, outputs := p.definition, p.outputs(p.needs)
	if outputs.written {
		d.reads = fmt.Sprint(outputs.flag)
	}
	suffixes := []string{p.suffix}
	if p.def.Dynamic {
		suffixes = p.def.suffixes(outputs.count, p.file)
	}
	for _, d.suffix = range suffixes {
		d.kind, d.name, d.changes = runsSteps, d.declared+d.suffix, 0
		jobs = append(jobs, &job{build: p.build, definition: d})
	}
	return jobs, outputs.written || !p.def.Dynamic
}

func (p *job) outputs(needs []need) (last jobResult) {
	position := -1
	for _, n := range needs {
		at := slices.Index(p.jobs, n.job)
		if n.parent != nil && n.parent.kind == placeholder {
			at = slices.Index(p.jobs, n.parent)
		}
		if n.declared == p.qualify(p.def.Reads) && n.written && at >= position {
			last, position = n.jobResult, at
		}
	}
	return last
}

// generated returns the jobs of a generated file. They stay in their generator's top-level group.
func (p *job) generated() (jobs []*job, valid bool) {
	jobs = declare(p.build, p.pipeline, p.def.Generate, p.parent.name+"/", variant{})
	resolveNeeds(jobs)
	for _, j := range jobs {
		if j.group == nil && p.topGroup {
			j.group, j.topGroup = p.group, true
		}
	}
	return jobs, !p.parent.badFile
}

// extend adds the jobs that parent has produced. The dependents of parent wait for them too, and do not require
// generated jobs to run.
func (m *model) extend(parent *job, jobs []*job) {
	for _, other := range parent.jobs {
		if i := slices.IndexFunc(other.needs, func(n need) bool { return n.job == parent }); i >= 0 {
			for _, j := range jobs {
				other.needs = append(other.needs, need{j, other.needs[i].optional || parent.kind == plansFile})
			}
		}
	}
	for _, j := range jobs {
		j.parent = parent
		if !j.partial || j.kind != runsSteps {
			continue
		}
		if old := j.retryOf.job(j.name); old != nil {
			j.inheritFailure(old)
		}
	}
	m.add(parent.build, jobs)
}

// add adds jobs to a build, and applies the rules that hold from the start.
func (m *model) add(b *build, jobs []*job) {
	for _, j := range jobs {
		j.status = blocked
		j.inherited = j.inherited || j.parent != nil && j.parent.inherited || b.source != nil && b.source.inherited
	}
	for _, j := range jobs {
		b.jobs = append(b.jobs, j)
		switch {
		case j.excluded:
			m.end(j, skipped, 0)
		case slices.ContainsFunc(b.jobs, func(other *job) bool { return !other.taken && other.failsFast(j) }):
			m.stop(j, bySibling)
		default:
			m.advance(j)
		}
	}

	for _, j := range b.jobs { // see lacksAllOf
		if j.status == blocked && j.readiness() == skipped {
			m.advance(j)
		}
	}
}
