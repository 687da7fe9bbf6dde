// Package plan turns the workflows of a commit into the jobs of a build, by GitHub's rules.
//
// Matrices and calls of reusable workflows are flattened. A job that cannot be planned before its dependencies have
// ended becomes a placeholder, which FollowUp replaces. Steps are not evaluated: a job carries them in its program.
//
// Invariant: the result depends only on Input, and contains no secret. A mistake in a workflow becomes the Failure of
// one of its jobs, and never an error of the plan.
//
// Start reading at Workflows, and then at planner.expand in job.go.
package plan

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/event"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// maxJobs limits the jobs of a plan. It leaves room for plan jobs in a build.
const maxJobs = fsm.MaxBuildJobs - 24

// Input holds everything that a plan depends on. An error of a function ends the plan, except as noted.
type Input struct {
	// Work is that of the plan job. Its Workflow must be set, and its Merge too if Tree is a merge commit.
	Work  *link.Work
	Build fsm.BuildID
	Tree  pipeline.Tree
	// Reserved lists the names that other pipelines of the build use.
	Reserved []string

	// Changed returns the paths that the commit has changed. If it is nil, they are unknown.
	Changed func() (paths []string, known bool, err error)
	// Open returns the repository of a remote reusable workflow. file is the workflow that the event started. A
	// pipeline.RepoError fails only the calling job. If Open is nil, such a call fails.
	Open func(file, uses string) (pipeline.Tree, error)
	// Prepare, if set, completes a job or a placeholder that can run. It may set the job's Failure.
	Prepare func(job *pipeline.Job, steps Steps) error
	// Preview is set if the event is only an example.
	Preview *Preview

	pipelines []string // of all workflows
	files     []string // their paths
}

// Steps holds the unevaluated steps of a job.
type Steps struct {
	Repo     string // the argument of Open for the repository that has File; empty for the build's own
	File     string
	List     []workflow.Step
	Contexts expr.Value // a context that is not known before the job starts is null
}

// Result is the workflow part of a first plan.
type Result struct {
	pipeline.Pipeline
	// Found is the number of workflow files. Skipped says for each one without jobs why it does not start.
	Found   int
	Skipped []string
	// Idle has the entries of fsm.CommitHistory.Jobs for the workflows that the event or its changes do not start.
	Idle []string
}

// Workflows plans the workflows that a build starts.
func Workflows(in Input) (r Result, err error) {
	paths, err := workflow.Find(in.Tree, in.Work.Workflow.Run.Forge)
	if err != nil {
		return r, err
	}
	c := in.Work.Commit
	if c.Workflow != "" && !slices.ContainsFunc(paths, func(path string) bool { return event.Selects(c, path) }) {
		if c.Event != fsm.EventSchedule { // a plan without the schedule deletes it
			return r, fmt.Errorf("commit %s has no workflow %s", c.SHA, c.Workflow)
		}
		r.Skipped = append(r.Skipped, c.Workflow+": the commit has no such workflow")
	}
	r.Found = len(paths)
	in.files = paths
	for _, file := range paths { // also if it is skipped, so that the setting renames no other workflow's jobs
		in.pipelines = append(in.pipelines, pipelineName(file, slices.Concat(in.Reserved, in.pipelines)))
	}

	for i, file := range paths {
		if in.Preview != nil && !slices.Contains(in.Preview.Files, file) {
			continue
		}

		name := in.pipelines[i]
		if reason := in.Work.Workflow.Skip.Reason(file); reason != "" {
			r.Skipped = append(r.Skipped, reason)
		} else if err := r.add(newPlanner(&in, name, file)); err != nil {
			return Result{}, err
		}
	}
	if warning := event.Warning(in.Work.Commit); warning != "" && len(r.Jobs) > 0 {
		r.Warnings = append(r.Warnings, pipeline.Error{Message: warning})
	}
	return r, nil
}

// Fail prevents all jobs from running.
func (r *Result) Fail(err error) {
	for i := range r.Jobs {
		r.Jobs[i].Deferred = nil
		fail(&r.Jobs[i], err)
	}
}

// add plans one file.
func (r *Result) add(p *planner) error {
	data, err := p.input.Tree.ReadFile(p.base.File)
	if err != nil {
		return err
	}
	w, errs := workflow.Read(p.base.File, data)
	if len(errs) > 0 { // it keeps its schedules, so that their builds fail instead of stopping unnoticed
		w = &workflow.Workflow{Path: p.base.File, On: workflow.ReadEvents(data)}
	}
	r.Schedules = append(r.Schedules, event.Schedules(w, p.input.Work)...)
	r.Subscriptions = r.Subscriptions.With(event.Subscriptions(w, p.input.Work)...)
	match, err := p.match(w)
	switch {
	case err != nil:
		return err
	case match.Skip != "":
		r.Skipped = append(r.Skipped, p.base.File+": "+match.Skip)
		r.Idle = append(r.Idle, p.idleJobs(w)...)
		r.Warnings = append(r.Warnings, errs[:min(len(errs), 1)]...)
		if p.hasFailure() && p.startsForOtherChanges(w) {
			r.Subscriptions = r.Subscriptions.With(activity.IdleWorkflow(p.base.File))
		}
		return nil
	case len(errs) > 0:
		match.Failure = errs.Error()
	}
	if match.Failure != "" && p.input.Work.Commit.Event == fsm.EventPush {
		match.Changes = pipeline.Changes{All: true} // the corrected file may have other path filters
	}
	jobs, name := p.start(w, match, maxJobs-len(r.Jobs))
	if r.Name = ""; len(r.Jobs) == 0 { // a build of several workflows has no name
		r.Name = name
	}
	for i := range jobs {
		jobs[i].Changes = p.changesOf(w, &jobs[i], match.Changes)
		p.namePostponedSteps(w, &jobs[i])
	}
	r.Jobs, r.Warnings = append(r.Jobs, jobs...), append(r.Warnings, p.warnings...)
	return p.fatal
}

// idleJobs returns Result.Idle for a workflow. One that runs only for pull requests or calls deploys no branch or tag.
func (p *planner) idleJobs(w *workflow.Workflow) (names []string) {
	indirect := []string{"pull_request", "pull_request_target", "merge_group", "workflow_call"}
	deploysRefs := slices.ContainsFunc(w.On, func(e workflow.Event) bool { return !slices.Contains(indirect, e.Name) })
	if !deploysRefs && p.input.Work.Commit.Event != fsm.EventPullRequest {
		return nil
	}

	for _, j := range w.Jobs {
		name := p.pipeline + "/" + j.ID
		names = append(names, name, name+"/")
	}
	return names
}

// match reports whether the build starts a workflow. If the events of an invalid file are unknown, those of pushes and
// pull requests are assumed, including the closing.
func (p *planner) match(w *workflow.Workflow) (event.Result, error) {
	switch c := p.input.Work.Commit; {
	case len(w.On) > 0:
	case c.Workflow != "" && event.Selects(c, p.base.File):
		return event.Result{}, nil
	default:
		types := map[string][]string{"types": append([]string{activity.Closed}, activity.PushActions...)}
		on := []workflow.Event{{Name: "push"}, {Name: "pull_request", Filters: types}}
		w = &workflow.Workflow{Path: p.base.File, On: on}
	}

	match, err := event.Match(w, p.input.Work, func() ([]string, bool, error) { return p.changedPaths(w) })
	if err != nil {
		return match, err
	}
	if match.Skip != "" {
		return p.matchPostponed(w, match)
	}

	p.repeated = nil
	match.Changes.Carried, err = p.startsForEarlierChanges(w)
	if match.Changes.Carried {
		match.Changes.Unrelated = true
		p.repeated = p.settledJobs(w)
		p.deployed = p.settledCombinations(w)
	}
	return match, err
}

// baseOf returns what all jobs of a workflow share.
func baseOf(w *workflow.Workflow, eventInputs map[string]string) jobspec.Spec {
	return jobspec.Spec{File: w.Path, Workflow: display.Line(cmp.Or(w.Name, w.Path), maxLine), EventInputs: eventInputs}
}

// start returns the jobs of a workflow that the build starts, and the name of its run.
func (p *planner) start(w *workflow.Workflow, match event.Result, limit int) (jobs []pipeline.Job, name string) {
	base := baseOf(w, match.EventInputs)
	base.Action = match.Action
	base.Label = match.Label
	p.setBase(p.identify(base))

	if match.Failure != "" {
		return p.failedWorkflow(errors.New(match.Failure)), ""
	}
	top := level{Path: w.Path, Name: p.pipeline + "/", Inputs: match.Inputs}
	jobs, _, err := p.expandWorkflow(top, w, w.Path, nil)
	if err == nil {
		name, err = p.runName(w, top)
	}
	if err = cmp.Or(p.tooLarge, err); err == nil && len(jobs) > limit {
		err = fmt.Errorf("%s: the build would have more than %d jobs; make the matrices smaller", w.Path, maxJobs)
	}
	if err != nil {
		return p.failedWorkflow(err), ""
	}

	for i := range jobs {
		jobs[i].Workflow.RunName = name
	}
	return jobs, cmp.Or(name, display.Line(w.Name, maxTitle))
}

// identify returns base with the identity of the workflow's run. It sets the attempt for the run's expressions.
func (p *planner) identify(base jobspec.Spec) jobspec.Spec {
	index := slices.Index(p.input.pipelines, p.pipeline)
	if p.input.Work.Commit.Workflow != "" {
		index = 0
	}

	run := p.input.Work.Workflow.Numbering.Identify(uint64(p.input.Build), index, base.File)
	base.RunID = run.ID
	base.RunNumber = run.Number
	p.attempt = run.Attempt
	return base
}

func (p *planner) runName(w *workflow.Workflow, top level) (string, error) {
	name, err := expr.Scope{Contexts: p.contextsOf(top)}.Text(w.RunName)
	if err != nil {
		return "", fmt.Errorf("%s: run-name: %w", w.Path, err)
	}
	return display.Line(strings.TrimSpace(name), maxTitle), nil
}

// invalidFileID is the ID of the job that failedWorkflow returns.
const invalidFileID = "workflow"

// failedWorkflow returns the one job of a workflow that cannot start.
func (p *planner) failedWorkflow(err error) []pipeline.Job {
	job := p.newJob(level{Name: p.pipeline + "/"}, invalidFileID, p.base.File)
	job.Workflow.RunsIf = jobspec.Succeeded
	fail(&job, err)
	return []pipeline.Job{job}
}

// pipelineName returns a name for a workflow that is safe in a job's name and differs from the taken ones.
func pipelineName(file string, taken []string) string {
	base := path.Base(file)
	name := cmp.Or(identifier(strings.TrimSuffix(base, path.Ext(base))), "workflow")
	for n := 1; slices.ContainsFunc(taken, func(other string) bool { return strings.EqualFold(other, name) }); n++ {
		if name = identifier(base); n > 1 {
			name = fmt.Sprintf("%s-%d", name, n)
		}
	}
	return name
}

// Check returns the mistakes of a valid workflow that do not depend on a build: those in matrices, containers, runs-on
// and calls of local workflows. If tree is nil, calls are not checked.
func Check(w *workflow.Workflow, tree pipeline.Tree, runners jobspec.Runners) (errs, warnings pipeline.Errors) {
	in := Input{Work: &link.Work{Workflow: &jobspec.Assignment{Runners: runners}}, Tree: tree}
	p := newPlanner(&in, pipelineName(w.Path, nil), w.Path)
	p.trial = true
	p.linting = true
	_, _, _ = p.expandWorkflow(level{Path: w.Path, Name: p.pipeline + "/"}, w, w.Path, nil) // p.mistakes has the errors
	if err := cmp.Or(p.fatal, p.tooLarge); err != nil {
		p.mistakes = append(p.mistakes, pipeline.Error{File: w.Path, Line: 1, Column: 1, Message: err.Error()})
	}
	return p.mistakes, p.warnings
}
