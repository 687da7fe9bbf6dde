package pipeline

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// check validates the file without facts.
func (r *reader) check(f *File) {
	if !r.checkExpandedSize(f) {
		return
	}
	names := make(map[string]string)
	for _, in := range f.Inputs {
		names[in.Name] = ""
	}
	base := &scope{facts: Facts{}.variables(), operator: f.operator.withCommit(Facts{}), inputs: names, static: true}
	r.pipelineName(f, base)
	jobs := f.jobs
	if len(jobs) == 0 { // already an error, but still check the top-level settings
		jobs = []*jobDecl{{entry: entry{at: &yaml.Node{Line: 1, Column: 1}}, instances: []instance{{}}}}
	}
	for _, decl := range jobs {
		if len(r.errs) >= maxErrors {
			break // further errors are not shown, and each job rereads the top-level settings
		}
		r.anyEventWhen = nil
		job := r.job(f, decl, decl.instances[0], base, nil)
		if r.anyEventWhen != nil && len(job.SecretNames()) > 0 {
			r.warnf(r.anyEventWhen, "when: job %s has secrets, and its branch filter also matches pull requests and `narwhal push`; "+
				`add "event: push", or list the intended events`, quote(decl.name))
		}
		r.warnStepDependencies(decl)
	}
	f.WantsPaths, f.subscriptions = r.usesPaths, r.subscriptions
	f.WantsEvent = r.usesEvent
}

// Plan returns the jobs for a commit. A job or step whose "when" does not match is included with Skip set, so that
// users can see why it did not run. If an input or an expanded ${…} reference is invalid, Plan returns an Errors
// value.
func (f *File) Plan(facts Facts) (Pipeline, error) {
	if facts.FollowUp != nil {
		return f.planFollowUp(facts)
	}
	r := reader{files: f.files, budget: maxExpanded, needed: f.neededJobs(facts)}
	inputs := r.resolveInputs(f, facts)
	if errs := r.report(); len(errs) > 0 {
		return Pipeline{}, errs
	}
	p := r.plan(f, facts, inputs)
	if len(r.errs) == 0 && r.exhaustedAt == nil && facts.Event == "push" && !facts.Manual && f.WantsPaths {
		p = r.withPostponed(p, f, facts, inputs)
	}
	if errs := r.report(); len(errs) > 0 {
		return Pipeline{}, errs
	}

	if r.checkPlanSize(f, p.Pipeline, func(limit int) int { return limit }); len(r.errs) > 0 {
		return Pipeline{}, r.report()
	}
	p.Warnings, p.Subscriptions = firstWarnings(slices.Clone(f.Warnings)), f.subscriptions
	return p.Pipeline, nil
}

// plan builds the plan for a commit. The plan is incomplete if r reached its error limit or exhausted its budget.
func (r *reader) plan(f *File, facts Facts, inputs map[string]string) filteredPlan {
	base := &scope{facts: facts.variables(), operator: f.operator.withCommit(facts), inputs: inputs}
	p := filteredPlan{Pipeline: Pipeline{Name: r.pipelineName(f, base)}}
	r.scheduled = f.scheduledJobs(facts)
	for _, decl := range f.jobs {
		shared := decl.sharedChanges(facts.Pending)
		for _, inst := range decl.instances {
			pending := decl.pendingChanges(inst.name, shared, facts.Pending)
			p.Jobs = append(p.Jobs, r.filteredJob(f, decl, inst, base, &facts, pending))
			p.filters = append(p.filters, r.filters)
			if r.tooManyErrors() || r.exhaustedAt != nil {
				return p
			}
		}
	}
	f.expandNeeds(&p.Pipeline)
	r.checkNeededArtifacts(f, &p.Pipeline)
	for _, s := range f.Schedules {
		if s.Branch == facts.Branch {
			p.Schedules = append(p.Schedules, s)
		}
	}
	return p
}

// sampleFacts is a typical commit, which Read plans to estimate the size of real plans.
var sampleFacts = Facts{
	Repo: "organization/repository", Commit: "2fd4e1c67a2d28fced849ee1bb76e7391b93eb12", Ref: "refs/heads/main",
	Branch: "main", Event: "push", Build: "1000",
}

// checkSamplePlan plans sampleFacts so that Read can reject a file whose plans are too large. Other planning errors
// are ignored, because they may not occur for a real commit.
func (r *reader) checkSamplePlan(f *File) {
	trial := reader{files: r.files, anchors: r.anchors, budget: maxExpanded}
	p := trial.plan(f, sampleFacts, trial.resolveInputs(f, sampleFacts))
	switch {
	case trial.exhaustedAt != nil:
		r.errorf(trial.exhaustedAt, "%s", expandedTooLarge)
	case !trial.tooManyErrors():
		r.checkPlanSize(f, p.Pipeline, withHeadroom)
		r.warnSharedArtifacts(f, &p.Pipeline)
	}
}

// pipelineName returns the pipeline's name with references expanded.
func (r *reader) pipelineName(f *File, base *scope) (name string) {
	for _, part := range f.pipelines { // a build of several pipelines has no name
		if own := r.pipelineName(part, base.withOwnInputs(part)); len(f.pipelines) == 1 {
			return own
		}
	}
	if f.top.name == nil {
		return ""
	}
	sc := base.withEnv(r.variables(f.top.settings))
	r.withScope(sc, func() { name, _ = r.line(f.top.name.value, "name", maxNameLen) })
	return strings.TrimSpace(name)
}

// expandNeeds fills in Job.Needs, replacing each matrix job's name with the names of its combinations.
func (f *File) expandNeeds(p *Pipeline) {
	instanceNames := make(map[string][]string, len(f.jobs))
	for _, decl := range f.jobs {
		for _, inst := range decl.instances {
			instanceNames[decl.name] = append(instanceNames[decl.name], inst.name)
		}
	}
	i := 0
	for _, decl := range f.jobs {
		var needs []string
		for _, need := range decl.needs {
			needs = append(needs, instanceNames[need.text]...)
		}
		for range decl.instances {
			p.Jobs[i].Needs = append([]string(nil), needs...)
			i++
		}
	}
}

// job reads one job. facts is nil during Read.
func (r *reader) job(f *File, decl *jobDecl, inst instance, base *scope, facts *Facts) Job {
	job := Job{
		Name: inst.name, Image: f.image, Resources: f.resources, CPUBurst: true,
		Timeout: defaultTimeout, OnNodeLoss: NodeLossRerun,
	}
	if inst.values != nil {
		job.Of, job.Matrix = decl.name, maps.Clone(inst.combination)
	}
	if decl.file != nil {
		base, job.Pipeline = base.withOwnInputs(decl.file), decl.file.pipeline
		job.Skip = cmp.Or(r.scheduleSkip(decl, facts), r.pipelineSkip(decl.file, base, facts))
	}
	sc := *base
	sc.job, sc.matrix, sc.outputs = decl.name, inst.values, newOutputScope(decl, facts)
	setShard(&job, &sc, inst.shard)
	own := f.fileOf(decl)
	sc.expressions = &expressionScope{file: own, decl: decl, facts: facts}
	inner := sc.withEnv(r.variables(own.top.settings)).withEnv(r.variables(decl.settings))
	r.withScope(inner, func() { r.jobInScope(&job, own, decl, facts) })
	job.NeedOptions = decl.qualifyOptions(job.NeedOptions, f.jobs)
	if job.Trigger != nil {
		job = withoutNodeSettings(&job)
	}
	r.finishOutputs(&job, sc.outputs, facts)
	r.finishGenerate(&job, decl, f.generator)
	return job
}

// jobInScope reads a job once its scope is set.
func (r *reader) jobInScope(job *Job, f *File, decl *jobDecl, facts *Facts) {
	result := r.jobWhen(facts, decl, decl.settings, f.top.settings)
	job.When, job.Skip = result.When, cmp.Or(job.Skip, result.skip)
	job.Waived = result.waived
	r.jobIf(job, f, decl)
	read := func() { r.fillJob(job, f, decl, facts) }
	if job.Skip != "" {
		r.ignoreErrors(read) // errors in a skipped job do not fail the plan
		return
	}
	read()
}

// fillJob reads everything in a job except its "when".
func (r *reader) fillJob(job *Job, f *File, decl *jobDecl, facts *Facts) {
	defaults := stepDefaults{resources: job.Resources}
	for _, e := range f.top.settings {
		if mergedSettings[e.key] || !hasEntry(decl.settings, e.key) {
			r.setting(job, &defaults, e)
		}
	}
	if job.Concurrency != nil {
		job.Concurrency.PerBuild = true
	}
	for _, e := range decl.settings {
		r.setting(job, &defaults, e)
	}
	if facts != nil && facts.Fork && job.Concurrency != nil { // a fork can name any group, so it gets separate ones
		job.Concurrency.Group += " (forks of " + facts.Repo + ")"
	}
	if facts != nil && (facts.Event != eventPullRequest || facts.Manual || facts.Action == "closed") {
		job.Clone.Merge = false
	}
	if decl.allowFailure != nil {
		r.boolean(&job.AllowFailure, decl.allowFailure.value, "allow_failure")
		job.AllowErrors = job.AllowFailure
	}
	job.Env = r.jobEnv(r.scope, decl.entry.at)
	job.SecretEnv = r.secretEnv(r.scope, nil)
	if job.Environment != "" {
		job.Env = overlay(job.Env, map[string]string{environmentVariable: job.Environment})
	}
	if decl.steps.value != nil {
		job.Steps = r.steps(decl.steps.value, defaults, facts)
		r.jobRuntime(job)
	}
	r.checkReuse(job, f, decl)
	r.checkResume(job, f, decl)
	r.warnSharedGroup(job, f, decl)
}

// mergedSettings lists the keys whose job-level value is merged with the top-level value instead of replacing it.
var mergedSettings = map[string]bool{"env": true, "secrets": true, "labels": true, "resources": true, "clone": true}

func hasEntry(all []entry, key string) bool {
	for _, e := range all {
		if e.key == key {
			return true
		}
	}
	return false
}

// jobEnv returns the variables of all layers, plus the INPUT_ and MATRIX_ variables.
func (r *reader) jobEnv(sc *scope, at *yaml.Node) map[string]string {
	env := make(map[string]string)
	r.resolveAll(sc, env)
	for name, v := range sc.matrix {
		env[variableOf(matrixPrefix, name)] = v
	}
	for name, v := range sc.inputs {
		r.budget -= len(v)
		env[variableOf(inputPrefix, name)] = v
	}
	if len(env) == 0 {
		return nil
	}
	r.spend(at, 0)
	return env
}

// resolveAll stores the variables of all the scope's layers in env, outermost layer first.
func (r *reader) resolveAll(sc *scope, env map[string]string) {
	var layers []*layer
	for l := sc.env; l != nil; l = l.parent {
		layers = append(layers, l)
	}
	for _, layer := range slices.Backward(layers) {
		r.resolveLayer(sc, layer, env)
	}
}

// resolveLayer stores the variables of one layer in env.
func (r *reader) resolveLayer(sc *scope, l *layer, env map[string]string) {
	for _, v := range l.order {
		if v.secret != nil {
			delete(env, v.name) // it overrides the enclosing layers
			continue
		}
		if v.late {
			continue
		}
		r.warnVariable(sc, l, v)
		value, ok, err := r.resolve(sc, v, l, v.name)
		if err != nil {
			r.errorf(v.at, "env.%s: %v", v.name, err)
		}
		if ok {
			env[v.name] = value
		}
	}
}

// warnStepDependencies reports "dependencies" entries that name a step and were probably meant as "needs".
func (r *reader) warnStepDependencies(decl *jobDecl) {
	if decl.steps.value == nil || decl.steps.value.Kind != yaml.SequenceNode {
		return
	}
	stepNames := map[string]bool{}
	var packages []posString
	for _, item := range decl.steps.value.Content {
		item = resolve(item)
		if item.Kind != yaml.MappingNode {
			continue
		}
		for _, e := range r.merged(item, "step") {
			switch {
			case e.key == "name":
				stepNames[e.value.Value] = true
			case e.key == "dependencies" && e.value.Kind == yaml.SequenceNode:
				for _, d := range e.value.Content {
					packages = append(packages, posString{resolve(d).Value, d})
				}
			}
		}
	}
	for _, d := range packages {
		if stepNames[d.text] {
			r.warnf(d.at, `dependencies: %s is a step of this job, but "dependencies" lists packages to install; `+
				`use "needs" to order steps`, quote(d.text))
		}
	}
}
