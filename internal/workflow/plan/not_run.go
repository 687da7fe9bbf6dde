package plan

// This file marks the jobs that are not run here. The state machine ends such a job when it is reached.

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/runson"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// ruleName returns the job's name in a rule of the setting runs-on.
func (p *planner) ruleName(lv level, id string) string { return p.pipeline + "/" + lv.Key + id }

// RuleName is ruleName for a job of the workflow that an event starts.
func RuleName(file, id string) string { return pipelineName(file, nil) + "/" + id }

// ApplyRunRules sets RunsRegardless in the jobs of a pipeline file, if they follow a run with a job that was not run here.
func ApplyRunRules(work *link.Work, jobs []pipeline.Job) {
	a := work.Commit.Activity
	if work.Workflow == nil || a == nil || a.Run == nil || a.Run.NotRun == "" {
		return
	}

	rules, _ := runson.Parse(work.Workflow.Runners.Labels...) // without rules, the jobs are refused
	for i := range jobs {
		jobs[i].RunsRegardless = rules.ForJob(jobs[i].DeclaredName()) == runson.Run
	}
}

// leftOut returns the job of a declaration that a rule skips by its name.
func (d *decl) leftOut(runsIf jobspec.States) part {
	job := d.single(runsIf)
	job.Workflow.NotRun = "the setting runs-on skips this job"
	return part{jobs: []pipeline.Job{job}, need: d.need()}
}

// withoutMachine completes a job whose runner is skipped, or has another operating system.
func (in *instance) withoutMachine(job *pipeline.Job, m runson.Machine) {
	runners := in.input.Work.Workflow.Runners
	skipped := fmt.Sprintf("the setting runs-on skips jobs for %q", m.Skip)
	switch {
	case m.Skip != "" && runners.NotRunHere:
		job.Workflow.NotRun = skipped
	case m.Skip != "":
		job.Skip = skipped
		job.Disabled = true
	case runners.SkipsUnsupported:
		job.Workflow.NotRun = workflow.ForeignRunner(m.Foreign)
		if in.linting {
			in.warnf("runs-on", "%s", workflow.ForeignRunnerEffect(m.Foreign))
		}
	default:
		fail(job, in.mistake("runs-on", fmt.Sprintf("%s; to skip such jobs, add the rule %.70q to the setting runs-on",
			workflow.ForeignRunner(m.Foreign), m.Foreign+" skip")))
	}
}

// notRun returns the instance as a job that is not run here. It has no secrets, environment or capabilities.
func (in *instance) notRun(reason string) pipeline.Job {
	job, _ := in.header() // the forge reports the mistakes of the job
	job.Workflow.NotRun = reason
	return job
}

// markPlaceholder records what the jobs of a trial show about those that will replace a placeholder.
func (d *decl) markPlaceholder(spec *jobspec.Spec, tried []pipeline.Job) {
	spec.MayNotRun = slices.ContainsFunc(tried, func(j pipeline.Job) bool {
		return j.Workflow.NotRun != "" || j.Workflow.MayNotRun
	})

	runsHere := slices.ContainsFunc(tried, func(j pipeline.Job) bool { return j.Workflow.NotRun == "" })
	if len(tried) > 0 && !runsHere && d.job.Uses == "" && !d.references("runs-on").Reads("needs") {
		spec.NotRun = tried[0].Workflow.NotRun
	}

	// Its follow-up plan will skip it, so it needs no result.
	spec.RunsRegardless = spec.RunsRegardless || d.isFalseForAllNeeds()
}

// isFalseForAllNeeds reports whether the job's condition is false, however its dependencies end.
func (d *decl) isFalseForAllNeeds() bool {
	condition, err := expr.ParseCondition(d.job.If, nil)
	if err != nil {
		return false
	}

	truth, _ := d.scope.Decide(condition, func(operand *expr.Template) bool { // an error gives Unknown
		return !operand.CallsStatus() && !operand.References().Reads("needs")
	})
	return truth == expr.False
}

// warnIfNotRun warns about a dependency that is not run here. jobs are those of its declaration.
func (d *decl) warnIfNotRun(need *workflow.Job, jobs []pipeline.Job) {
	if !slices.ContainsFunc(jobs, isNotRun) && !lacksResult(need.Steps) {
		return
	}

	d.warnf("needs", `a job of %q is not run here, so this job is errored unless the setting runs-on has the rule `+
		`"job=%s skip" or "job=%[2]s run"`, need.ID, d.ruleName(d.level, d.job.ID))
}

// lintNeeds warns about the dependencies that keep a job from running. parts has the job's own part and theirs.
func (d *decl) lintNeeds(parts map[string]part) {
	runsHere := slices.ContainsFunc(parts[d.job.ID].jobs, func(j pipeline.Job) bool { return !isNotRun(j) })
	hasRule := d.rules.ForJob(d.ruleName(d.level, d.job.ID)) != ""
	if !runsHere || hasRule || onlyPreparesHosted(d.job.Steps) {
		return
	}

	for _, id := range d.job.Needs {
		need := d.file.Job(id)
		d.warnIfNotRun(need, parts[need.ID].jobs)
	}
}

func isNotRun(j pipeline.Job) bool { return j.Workflow.NotRun != "" }

// lacksResult reports whether hosted actions make a job with these steps count as not run here.
func lacksResult(steps []workflow.Step) bool {
	return onlyPreparesHosted(steps) || slices.ContainsFunc(steps, func(s workflow.Step) bool {
		a, ok := workflow.HostedInJob(&s, nil)
		return ok && a.Role == workflow.Essential && s.If == ""
	})
}

// onlyPreparesHosted reports whether none of the steps runs here, because they only lead to a hosted action.
func onlyPreparesHosted(steps []workflow.Step) (found bool) {
	for i := range steps {
		a, ok := workflow.HostedInJob(&steps[i], nil)
		switch {
		case workflow.MayTest(&steps[i]):
			return false
		case !ok || steps[i].If != "":
		case a.Role == workflow.Essential:
			return true
		case a.Role == workflow.Scans:
			found = true
		}
	}
	return found
}
