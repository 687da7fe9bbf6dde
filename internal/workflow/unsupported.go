package workflow

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/filter"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// Unsupported returns what is valid at GitHub but does not work in narwhal. An error prevents a job or the whole
// workflow from running. A warning describes a key that has no effect, or another effect than at GitHub.
func (w *Workflow) Unsupported() (errs, warnings pipeline.Errors) {
	r := &report{path: w.Path, warnings: slices.Clone(w.warnings)}
	r.unsupportedEvents(w.On)
	r.filterPatterns(w.source.get("on"))
	r.unsupportedSettings(w.source)
	r.unfilledContexts(w.source, w.eventWithoutWebhook())
	for i := range w.Jobs {
		r.unsupportedJob(w, &w.Jobs[i])
	}
	return Sorted(r.errs), Sorted(r.warnings)
}

// UnsupportedIn returns the reasons why a job of the workflow cannot run. It omits the job's runner and hosted
// actions, which depend on the build and on a setting; see ForeignRunner and Hosted.
func (w *Workflow) UnsupportedIn(job *Job) pipeline.Errors {
	r := &report{path: w.Path}
	r.unsupportedJob(w, job)
	return Sorted(r.errs)
}

// Unsupported is like Workflow.Unsupported, for an action.
func (a *Action) Unsupported() (errs, warnings pipeline.Errors) {
	r := &report{path: a.path, warnings: slices.Clone(a.warnings)}
	r.unsupportedSteps(a.source.get("runs", "steps"))
	r.unfilledContexts(a.source, "")
	return Sorted(r.errs), Sorted(r.warnings)
}

// WhyNoStart returns why the entry of "on" starts no build, or "".
func (e Event) WhyNoStart() string {
	switch types := e.Filters["types"]; {
	case supportedEvents[e.Name] == nil:
		return "on: the event " + e.Name + " is not supported"
	case e.Name != "workflow_run":
	case len(e.Filters["workflows"]) == 0:
		return `workflow_run: "workflows" names no workflow`
	case len(types) > 0 && !slices.Contains(types, "completed"):
		return "workflow_run: only the type completed is supported"
	}
	return ""
}

func (r *report) unsupportedEvents(events []Event) {
	add, effect := r.errorf, "so the workflow never runs; keep it at the forge, or add push, pull_request, schedule or workflow_dispatch"
	if slices.ContainsFunc(events, func(e Event) bool { return e.WhyNoStart() == "" }) {
		add, effect = r.warnf, "so only the other events start the workflow"
	}
	for _, e := range events {
		if reason := e.WhyNoStart(); reason != "" {
			add(e.Pos, "%s, %s", reason, effect)
		} else if e.Name == "workflow_run" && len(e.Filters["types"]) > 1 {
			r.warnf(e.Pos, "workflow_run: only the type completed starts the workflow")
		}
	}
}

// filterPatterns reports invalid patterns. In a build, package event does that.
func (r *report) filterPatterns(on *node) {
	for _, event := range on.fields() {
		for _, list := range event.fields() {
			if kind := strings.TrimSuffix(list.key, "-ignore"); kind != "branches" && kind != "tags" && kind != "paths" {
				continue
			}
			for _, pattern := range list.items() {
				if _, err := filter.Compile([]string{pattern.text()}); err != nil {
					r.errorf(pattern.pos, "%s: %.300v", list.key, err)
				}
			}
		}
	}
}

// filterConflicts reports filters that GitHub's parser accepts, but with which GitHub runs no job.
func (r *report) filterConflicts(on *node) {
	for _, event := range on.fields() {
		for _, list := range event.fields() {
			if opposite := event.get(list.key + "-ignore"); !list.data.IsNull() && !opposite.value().IsNull() {
				r.errorf(opposite.keyPos, `%s: %q and %q exclude each other; use only %[2]q, with patterns that start with "!"`,
					event.key, list.key, opposite.key)
			}
		}
	}
}

// unsupportedSettings warns about the keys that a workflow and a job have in common.
func (r *report) unsupportedSettings(n *node) {
	if queue := n.get("concurrency", "queue"); queue != nil && queue.text() != "single" {
		r.warnf(queue.keyPos, `queue: only "single" is supported, so a new waiting run replaces the one that is waiting`)
	}
	if mail := n.get("enable-email-notifications"); mail.value().Truthy() {
		r.warnf(mail.keyPos, "%s: narwhal sends no email; set up its chat notifications instead", mail.key)
	}
}

func (r *report) unsupportedJob(w *Workflow, job *Job) {
	n := job.source
	r.unsupportedSettings(n)
	r.unsupportedSteps(n.get("steps"))
	r.filterConflicts(w.source.get("on"))
	if job.Uses == "" && len(job.Steps) == 0 {
		r.errorf(job.Pos, `%s: the job has no steps; add "steps"`, job.ID)
	}
	if uses := n.get("uses"); uses != nil {
		r.calledWorkflow(uses.pos, job.Uses)
	}
	if runsOn := n.get("runs-on"); runsOn != nil && job.Uses != "" {
		r.warnf(runsOn.keyPos, `runs-on: the key has no effect beside "uses"; set it in the jobs of the called workflow`)
	}
	if limit := n.get("cancel-timeout-minutes"); limit != nil {
		r.warnf(limit.keyPos, "%s: the key has no effect; after a cancellation, steps may run for %.0f minutes",
			limit.key, pipeline.CleanupTimeout.Minutes())
	}
	if deployment := n.get("environment", "deployment"); deployment != nil && deployment.text() != "true" {
		r.warnf(deployment.keyPos, "deployment: the key has no effect, so the job counts as a deployment; "+
			"to keep it out of an environment's history, give it an environment of its own")
	}
	if snapshot := n.get("snapshot"); snapshot != nil {
		r.errorf(snapshot.keyPos, `snapshot: images of runners are not supported; build a container image, and use it as "container"`)
	}
	if _, err := expr.ParseCondition(job.If, nil); err != nil {
		r.errorf(job.KeyPos["if"], "if: a status function with the names of jobs is not supported; compare needs.JOB.result instead")
	}
	environment := job.Environment
	if environment.Kind() == expr.Object {
		environment = environment.Get("name")
	}
	refs := expr.ReferencesIn(environment)
	if refs.Reads("needs") || refs.Reads("matrix") && expr.ReferencesIn(job.Strategy.Get("matrix")).Reads("needs") {
		r.errorf(job.KeyPos["environment"], "environment: a name that comes from another job is not supported, because it "+
			`decides the job's secrets; write one job for each environment, and select it with "if"`)
	}
}

func (r *report) calledWorkflow(pos Pos, text string) {
	switch uses, err := jobspec.ParseUses(text); {
	case err != nil:
		r.errorf(pos, "uses: %v", err)
	case !strings.HasSuffix(uses.Path, ".yml") && !strings.HasSuffix(uses.Path, ".yaml"):
		r.errorf(pos, `uses: %.100q is not a workflow file; name one such as ./.github/workflows/test.yml, or move an action to "steps"`, text)
	}
}

func (r *report) unsupportedSteps(steps *node) {
	for _, step := range steps.items() {
		for _, n := range step.fields() {
			switch {
			case slices.Contains(controlKeys, n.key), n.key == "background" && n.data.Truthy():
				r.errorf(n.keyPos, `%s: steps that run at the same time are not supported; use separate jobs, "services", or & in a script`, n.key)
			case n.key == "uses":
				if problem := actionProblem(strings.TrimSpace(n.text())); problem != "" {
					r.errorf(n.pos, "uses: %s", problem)
				}
			}
		}
	}
}

func actionProblem(text string) string {
	uses, err := jobspec.ParseUses(text)
	switch {
	case err != nil:
		return err.Error()
	case uses.Docker != "":
		if err := pipeline.CheckImage(uses.Docker); err != nil {
			return err.Error()
		}
	}
	return ""
}
