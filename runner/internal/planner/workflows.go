package planner

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/workflow/event"
	workflows "github.com/codepr/narwhal/internal/workflow/plan"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/runner/internal/failure"
)

// maxWarnings limits the warnings of workflows in a plan. Every node keeps them in memory with the build.
const maxWarnings = 10

// planWithWorkflows is like planPipeline, for a repository whose workflows are turned on. The build has the jobs of its
// pipeline file, if there is one, and those of the workflows that it starts.
func (p *Planner) planWithWorkflows(ctx context.Context) fsm.Outcome {
	if err := p.checkPushedCommits(ctx); err != nil {
		return failure.Outcome(err, fsm.CauseCheckout)
	}

	parts, err := p.planParts(ctx)
	if err != nil {
		o := failure.Outcome(err, fsm.CauseConfig)
		o.NoPipeline = errors.Is(err, errNoPipeline)
		return o
	}
	own, found := parts.own, parts.found
	p.idle = found.Idle
	for _, reason := range found.Skipped {
		p.logf("not started: %s", reason)
	}
	if len(own.Jobs)+len(found.Jobs) == 0 {
		return p.nothingToRun(ctx, own, found)
	}
	if err := p.checkSender(ctx, &found.Pipeline); err != nil {
		return failure.Outcome(err, fsm.CauseConfig)
	}

	p.markTokenUse(&found.Pipeline)
	p.actions.Finish(&found.Pipeline)
	plan, err := combine(own, found.Pipeline)
	if err == nil {
		plan, err = p.finishPlan(ctx, plan)
	}
	if err == nil {
		err = p.pinActions(ctx, &plan, parts.merge)
	}
	if err != nil {
		return failure.Outcome(err, fsm.CauseConfig)
	}
	if len(found.Jobs) > 0 {
		parts.name = strings.TrimPrefix(parts.name+" and workflows", " and ")
	}
	return p.firstPlanOutcome(ctx, parts.name, plan, parts.merge)
}

// parts holds the plans of a commit's pipeline file and of its workflows.
type parts struct {
	name  string // of the pipeline file
	own   pipeline.Pipeline
	found workflows.Result
	merge fsm.Merge // zero unless a job needs it
}

// planParts plans the pipeline file and the workflows. Those of a pull request are read from its merge result. After a
// conflict they are read from its head, only to find out whether the conflict affects a job.
func (p *Planner) planParts(ctx context.Context) (all parts, err error) {
	c := p.work.Commit
	if all.name, all.own, err = p.planOwnFile(ctx, c); err != nil {
		return all, err
	}
	if err := p.requireEvent(ctx); err != nil {
		return all, err
	}

	var conflict error
	if event.Merges(c) || needsMerge(all.own.Jobs) {
		all.merge, conflict = p.createMerge(ctx, needsMerge(all.own.Jobs))
	}
	if conflict != nil {
		all.merge, conflict = fsm.Merge{}, checkoutError{conflict}
		if needsMerge(all.own.Jobs) || !failure.Outcome(conflict, fsm.CauseCheckout).Permanent {
			return all, conflict
		}
	}
	input := p.workflowInput(ctx, all.merge, pipelineNames(all.own.Jobs))
	if text, err := p.commitText(ctx); err != nil {
		return all, checkoutError{err}
	} else if text != nil { // the build gets it only with the plan
		input.Work.Commit.Message, input.Work.Commit.Author = text.Message, text.Author
	}
	p.resolver().Overlap(ctx, func() { all.found, err = workflows.Workflows(input) })
	switch {
	case err != nil:
	case len(all.found.Jobs) == 0 && !needsMerge(all.own.Jobs):
		all.merge = fsm.Merge{}
	case conflict != nil && len(all.own.Jobs) == 0:
		err = conflict
	case conflict != nil: // the pipeline file's jobs can still run
		all.found.Fail(conflict)
	case all.merge.SHA != "" && needsMerge(all.own.Jobs): // as in planPipeline
		all.name, all.own, err = p.planOwnFile(ctx, withSHA(c, all.merge.SHA))
	}
	return all, err
}

// planOwnFile plans the pipeline file, and returns no jobs if there is none. A build of one workflow gets only the file's
// schedules, which it would otherwise delete. So an invalid file stops a scheduled one, but not a dispatch.
func (p *Planner) planOwnFile(ctx context.Context, from fsm.Commit) (name string, plan pipeline.Pipeline, err error) {
	name, file, err := p.loadPipeline(ctx, from)
	_, invalid := errors.AsType[pipeline.Errors](err)
	switch {
	case errors.Is(err, errNoPipeline) && from.PipelinePath == "":
		return "", plan, nil
	case from.Workflow != "" && (invalid && from.Event != fsm.EventSchedule || errors.Is(err, errNoPipeline)):
		return "", plan, nil
	case err != nil:
		return "", plan, err
	case from.Workflow != "":
		plan.Schedules = slices.DeleteFunc(slices.Clone(file.Schedules), func(s pipeline.Schedule) bool {
			return s.Branch != from.Branch()
		})
		return "", plan, nil
	}
	plan, err = p.planJobs(ctx, file)
	return name, plan, err
}

func needsMerge(jobs []pipeline.Job) bool {
	return slices.ContainsFunc(jobs, func(j pipeline.Job) bool { return j.Clone.Merge })
}

// pipelineNames returns the names that a slash follows, or may follow, in the names of a pipeline file's jobs.
func pipelineNames(jobs []pipeline.Job) (names []string) {
	for i := range jobs {
		if j := &jobs[i]; j.Pipeline != "" {
			names = append(names, j.Pipeline)
		} else if j.Generate != nil {
			names = append(names, j.Name)
		}
	}
	return slices.Compact(names)
}

// combine returns one plan with the jobs of the pipeline file and of the workflows.
func combine(own, found pipeline.Pipeline) (pipeline.Pipeline, error) {
	names := pipelineNames(own.Jobs)
	for i := range found.Jobs {
		if j := &found.Jobs[i]; slices.Contains(names, j.Pipeline) { // a merge has added the pipeline
			return own, fmt.Errorf("%s has the same name as a pipeline of the base branch; rename it", j.Workflow.File)
		}
	}
	switch {
	case len(own.Jobs) == 0:
		own.Name = found.Name
	case len(own.Jobs)+len(found.Jobs) >= fsm.MaxBuildJobs:
		return own, fmt.Errorf("the pipeline file and the workflows have more than %d jobs together", fsm.MaxBuildJobs-1)
	}
	own.Jobs, own.Schedules = append(own.Jobs, found.Jobs...), append(own.Schedules, found.Schedules...)
	own.Subscriptions = own.Subscriptions.With(found.Subscriptions...)
	own.Warnings = append(own.Warnings, firstWarnings(found.Warnings)...)
	return own, nil
}

func firstWarnings(all pipeline.Errors) pipeline.Errors {
	if len(all) <= maxWarnings {
		return all
	}
	more := display.Count(len(all)-maxWarnings, "more warning")
	return append(all[:maxWarnings:maxWarnings], pipeline.Error{Message: more + `; run "narwhal lint" to see them`})
}

// nothingToRun returns the outcome for a build that has no pipeline file and starts no workflow. The forge gets no
// status. A commit with workflows is skipped, not errored, and still defines its branch's schedules.
func (p *Planner) nothingToRun(ctx context.Context, own pipeline.Pipeline, found workflows.Result) fsm.Outcome {
	plan := pipeline.Pipeline{Schedules: append(own.Schedules, found.Schedules...), Warnings: firstWarnings(found.Warnings)}
	plan.Subscriptions = found.Subscriptions
	if found.Found == 0 && p.work.Commit.Workflow == "" {
		o := failure.Outcome(fmt.Errorf("commit %s has no workflow and no pipeline file (%s): %w", p.work.Commit.SHA,
			strings.Join(pipeline.FileNames(), ", "), errNoPipeline), fsm.CauseConfig)
		o.NoPipeline = true
		return o
	}
	o := p.firstPlanOutcome(ctx, "workflows", plan, fsm.Merge{})
	if o.Status == fsm.Passed {
		o.NoPipeline, o.Message = true, display.Line("no workflow starts: "+strings.Join(found.Skipped, "; "), 1<<10)
	}
	return o
}

// workflowInput returns the input for planning the workflows of the job's commit, or of its merge result.
func (p *Planner) workflowInput(ctx context.Context, merge fsm.Merge, reserved []string) workflows.Input {
	work := p.verifiedWork()
	from := work.Commit
	if work.Merge = (fsm.Merge{}); merge.SHA != "" && event.Merges(from) {
		work.Merge, from.SHA = merge, merge.SHA
	}
	var known bool
	changed := sync.OnceValues(func() (paths []string, err error) {
		if paths, known, err = p.changedPaths(ctx); err != nil {
			return nil, checkoutError{fmt.Errorf("cannot evaluate path filters: %w", err)}
		}
		return paths, nil
	})
	return p.withActions(ctx, workflows.Input{
		Work: &work, Build: p.build, Tree: newCachedTree(p.tree(ctx, from)), Reserved: reserved,
		Changed: func() ([]string, bool, error) {
			paths, err := changed()
			return paths, known, err
		},
	})
}

// planWorkflowFollowUp is like planFollowUp, for the placeholder of a workflow's job.
func (p *Planner) planWorkflowFollowUp(ctx context.Context) fsm.Outcome {
	if err := p.ensureMerge(ctx); err != nil {
		return failure.Outcome(err, fsm.CauseConfig)
	}

	var plan pipeline.Pipeline
	var err error
	input := p.workflowInput(ctx, p.work.Merge, nil)
	p.resolver().Overlap(ctx, func() { plan, err = workflows.FollowUp(input) })
	if err == nil {
		err = p.checkSender(ctx, &plan)
	}
	if err == nil {
		p.markTokenUse(&plan)
		p.actions.Finish(&plan)
		plan.Warnings = firstWarnings(plan.Warnings)
		plan, err = p.finishPlan(ctx, plan)
	}
	if err != nil {
		return failure.Outcome(err, fsm.CauseConfig)
	}
	return p.followUpOutcome(ctx, p.work.Workflow.Placeholder.File, plan)
}
