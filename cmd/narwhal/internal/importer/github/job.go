package github

import (
	"slices"
	"strings"
	"time"

	"github.com/rhysd/actionlint"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

// job converts a job for some combinations of its matrix.
type job struct {
	flow *workflow
	in   *actionlint.Job
	out  *draft.Job

	rows    []value   // the combinations
	groups  [][]value // set if the combinations need different jobs
	columns []column
	dynamic bool // the matrix comes from outputs

	scope        term   // the builds in which the current job or step can run
	events       events // for which the job runs
	checksStatus bool
	gate         *gate
	composite    *composite // the local action that contains the current step, or nil
	callee       *workflow  // the workflow that the job calls, or nil

	inCacheKey, inList, inImageName bool // describe the string that is being evaluated

	env           []variable // of the workflow and the job, followed by those of the current step
	exports       string     // the earlier scripts that write to GITHUB_ENV
	outputs       stepOutputs
	ports         map[string]string // the host's port, by "service:port"
	arm           bool
	machine       machine
	ownGroup      bool // each combination needs its own concurrency group
	otherCheckout bool // a step has fetched another repository
	download      bool // a step downloads artifacts
}

// stepOutputs maps the ID of a step to a function that returns an output, or nil if it has no equivalent.
type stepOutputs map[string]func(name string) choices

func (j *job) problem(pos *actionlint.Pos, cause, fix string) {
	if c := j.composite; c != nil {
		pos, cause = c.pos, "in the action "+draft.Quote(c.dir)+": "+cause
	}
	j.out.Problem(j.flow.at(pos), cause, fix)
}

func (j *job) note(pos *actionlint.Pos, text string) {
	if j.composite != nil {
		pos = j.composite.pos
	}
	j.out.Note(j.flow.at(pos), text)
}

func needsOf(in *actionlint.Job) (ids []string) {
	for _, need := range in.Needs {
		ids = append(ids, strings.ToLower(need.Value))
	}
	return distinct(ids)
}

func (w *workflow) newJob(in *actionlint.Job, rows []value) *job {
	return &job{flow: w, in: in, rows: rows, out: &draft.Job{Pos: w.at(in.Pos), Clone: draft.Clone{Skip: true}},
		scope:   term{events: w.events(), statuses: anyStatus},
		outputs: stepOutputs{}, ports: map[string]string{}}
}

// convertJob converts a job after its dependencies.
func (w *workflow) convertJob(in *actionlint.Job) {
	id := strings.ToLower(in.ID.Value)
	if _, started := w.converted[id]; started {
		return
	}
	w.converted[id] = nil
	for _, need := range needsOf(in) {
		if dependency := w.in.Jobs[need]; dependency != nil {
			w.convertJob(dependency)
		}
	}
	reader := w.newJob(in, []value{{}})
	all := reader.readMatrix(w.doc.Get("jobs").Get(in.ID.Value).Get("strategy").Get("matrix"))
	for queue := [][]value{all}; len(queue) > 0; queue = queue[1:] {
		j := w.newJob(in, queue[0])
		j.out.Matrix, j.dynamic = reader.out.Matrix, reader.dynamic
		j.out.Add(reader.out.Report)
		if j.convert(); j.groups != nil {
			queue = slices.Insert(queue, 1, j.groups...)
			continue
		}
		if old := w.gates[id]; old == nil || !old.lenient {
			w.gates[id] = j.gate
		}
		name := w.namePrefix(in) + in.ID.Value + suffix(j.rows, all)
		if j.callee != nil {
			w.callees[id], w.converted[id] = j.callee, append(w.converted[id], j.convertCallee(name)...)
			continue
		}
		out := w.out.AddJob(name, j.out.Pos)
		j.out.Name = out.Name
		j.finish(len(j.rows) < len(all))
		*out = *j.out
		w.converted[id] = append(w.converted[id], out)
	}
}

// namePrefix distinguishes a job from those of other workflows.
func (w *workflow) namePrefix(in *actionlint.Job) string {
	switch {
	case w.caller != nil:
		return w.caller.name + "-"
	case w.alone || w.id() == in.ID.Value:
		return ""
	}
	return w.id() + "-"
}

func (j *job) convert() {
	j.out.Add(j.flow.Report)
	j.flow.reportSyntax(&j.out.Report, func(id string) bool { return id == "" || id == j.in.ID.Value })
	j.gate = j.strictGate()
	c, checksStatus := j.condition(j.in.If, true)
	if c = j.precomputeTests(c); c.needsShell() {
		j.problem(j.in.If.Pos, `"when" cannot test this value, which is unknown before the job starts`,
			"test it in a command")
		c = condition{j.scope.after(succeeded)}
	}
	if caller := j.flow.caller; caller != nil {
		if checksStatus && len(caller.needs) > 0 {
			j.problem(j.in.If.Pos, "the status condition would also apply to the dependencies of the calling job",
				`check "when"`)
		}
		c = c.and(caller.condition)
	}
	j.writeWhen(c)
	if j.checksStatus = checksStatus; len(c) > 0 {
		j.scope.events = c.bounds().events
	}
	j.events = j.scope.events
	j.permissions()
	if j.in.WorkflowCall != nil {
		j.readCall(c)
		return
	}
	if !j.runner() {
		return
	}
	j.jobEnv()
	j.settings()
	j.services()
	j.concurrency()
	for _, step := range j.in.Steps {
		j.step(step)
	}
	j.jobOutputs()
	j.prepare()
}

func (j *job) permissions() {
	p := j.in.Permissions
	if p == nil {
		p = j.flow.in.Permissions
	}
	if p == nil {
		return
	}
	j.flow.out.Note(j.flow.at(p.Pos), `"permissions" is left out: narwhal issues no tokens for the forge`)
	if s := p.Scopes["id-token"]; s != nil && stringValue(s.Value) == "write" {
		j.problem(s.Name.Pos, "narwhal issues no OpenID Connect tokens", "sign in with a secret instead")
	}
}

func (j *job) settings() {
	j.out.Timeout = j.minutes(j.in.TimeoutMinutes, 6*time.Hour) // GitHub's default
	if j.boolean(j.in.ContinueOnError, false) {
		j.out.AllowFailure = "true"
	}
	if e := j.in.Environment; e != nil {
		j.out.Environment = j.text(e.Name)
		j.note(e.Pos, `create the job's environment with "narwhal environment set", and give it its approvers`)
		if url, ok := j.expand(e.URL).plannedText(); ok {
			j.out.EnvironmentURL = url
		} else {
			j.note(e.Pos, "the environment's URL is left out: it is unknown before the job starts")
		}
	}
	if j.in.Snapshot != nil {
		j.problem(j.in.Pos, `"snapshot" has no equivalent in narwhal`, `build the image in a "build" step`)
	}
	if s := j.in.Strategy; s != nil {
		j.out.FailFast = j.boolean(s.FailFast, true) && (j.dynamic || len(j.rows) > 1)
	}
}

func (j *job) minutes(f *actionlint.Float, fallback time.Duration) time.Duration {
	if f == nil {
		return fallback
	}
	minutes := f.Value
	if f.Expression != nil {
		minutes = stringOf(draft.Lit(j.literal(f.Expression))).number()
	}
	if minutes > 0 && minutes <= 7*24*60 {
		return time.Duration(minutes * float64(time.Minute)).Round(time.Second)
	}
	j.problem(f.Pos, "the timeout is not a number of minutes up to 7 days", `set "timeout"`)
	return fallback
}

// finish writes the parts that depend on the job's name and on all its references.
func (j *job) finish(split bool) {
	if !j.dynamic {
		j.writeMatrix()
	}
	if j.ownGroup {
		j.out.Concurrency.Group += "/" + draft.Lit(j.out.Name)
		for _, c := range j.columns {
			j.out.Concurrency.Group += "/" + ref("matrix."+c.name)
		}
	}
	if split {
		j.note(j.in.Pos, "the matrix of "+j.in.ID.Value+" is divided into several jobs, because its combinations "+
			"differ in more than values; a failure in one of these jobs does not cancel the others")
	}
	if j.in.Name != nil {
		j.flow.out.Note(j.flow.at(j.in.Name.Pos), `the "name" of jobs is left out: narwhal shows their IDs`)
	}
	for _, need := range j.dependencies() {
		need.NoArtifacts = j.flow.out.Job(need.Job).Artifacts != nil && !j.download
		j.out.Needs = append(j.out.Needs, need)
	}
	if j.download {
		j.needArtifacts()
	}
}

// dependencies returns the converted jobs that the job needs, including those that its caller needs.
func (j *job) dependencies() (all []draft.Need) {
	if j.flow.caller != nil {
		all = slices.Clone(j.flow.caller.needs)
	}
	for _, id := range j.gate.needs {
		if len(j.flow.converted[id]) == 0 {
			j.problem(j.in.Pos, "the dependency "+draft.Quote(id)+" is unknown or circular", `correct "needs"`)
		}
		for _, other := range j.flow.converted[id] {
			all = append(all, draft.Need{Job: other.Name, Optional: j.gate.optional[id]})
		}
	}
	return all
}
