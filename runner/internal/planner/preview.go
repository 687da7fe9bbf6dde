package planner

// This file plans examples of events. Each is of the same fetched commit: a pull request is not merged, and every path
// counts as changed.

import (
	"cmp"
	"context"
	"errors"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/obstacles"
	workflows "github.com/codepr/narwhal/internal/workflow/plan"
	"github.com/codepr/narwhal/internal/workflow/preview"
	"github.com/codepr/narwhal/pipeline"
)

// Preview serves a request whose Work is that of the planner's job. The caller has fetched the commit.
func (p *Planner) Preview(ctx context.Context, builds []preview.Build) (r preview.Response, err error) {
	p.previews = true
	if err := p.checkIdentity(ctx, p.work.Commit.Repo, "", ""); err != nil {
		return r, err
	}
	if len(builds) == 0 {
		r.Files, err = p.previewFiles(ctx)
		return r, cmp.Or(ctx.Err(), err)
	}

	resolver := p.resolver() // it is shared, so that each action is looked up once
	resolver.Previews, resolver.LastAttempt, resolver.MayWait = true, true, false
	for i := 0; i < len(builds) && ctx.Err() == nil; i++ {
		one := *p
		one.work, resolver.Work = &builds[i].Work, &builds[i].Work
		r.Plans = append(r.Plans, one.previewBuild(ctx, &builds[i]))
	}
	return r, ctx.Err()
}

func (p *Planner) previewFiles(ctx context.Context) (files []preview.File, err error) {
	head := p.work.Commit
	if head.Message, head.Author, err = p.cfg.Checkout.Describe(ctx, head); err != nil {
		return nil, err
	}

	switch name, file, err := p.loadPipeline(ctx, head); {
	case errors.Is(err, errNoPipeline) && head.PipelinePath == "":
	case err != nil:
		name = cmp.Or(name, pipeline.Paths(head.PipelinePath)[0])
		files = append(files, preview.File{Path: name, IsPipeline: true, Errors: preview.Messages(err)})
	default:
		plan, _ := p.planJobs(ctx, file) // the example for this push has the same error
		files = append(files, preview.OfPipeline(head, name, file, plan.Subscriptions))
	}

	tree := p.tree(ctx, head)
	paths, err := workflow.Find(tree, p.work.Workflow.Run.Forge)
	for _, path := range paths {
		if data, err := tree.ReadFile(path); err != nil {
			files = append(files, preview.File{Path: path, Errors: preview.Messages(err)})
		} else {
			files = append(files, preview.OfWorkflow(head, path, data))
		}
	}
	return files, err
}

// previewBuild is planWithWorkflows for an example. An error in the pipeline does not hide the jobs of the workflows.
func (p *Planner) previewBuild(ctx context.Context, b *preview.Build) preview.Plan {
	result := preview.Plan{Notes: make(preview.Notes)}
	report := func(err error) { result.Errors = append(result.Errors, preview.Messages(err)...) }
	report(p.requireEvent(ctx))

	var own pipeline.Pipeline
	if b.Pipeline {
		var err error
		_, own, err = p.planOwnFile(ctx, p.work.Commit)
		report(err)
	}

	steps := make(map[*jobspec.Spec][]workflow.Step)
	p.resolver().OnStep = func(job *pipeline.Job, step *workflow.Step) {
		steps[job.Workflow] = append(steps[job.Workflow], *step)
	}

	input := p.workflowInput(ctx, fsm.Merge{}, pipelineNames(own.Jobs))
	input.Preview = &workflows.Preview{Files: b.Workflows, Notes: result.Notes}

	var found workflows.Result
	var err error
	p.resolver().Overlap(ctx, func() {
		clear(result.Notes)
		found, err = workflows.Workflows(input)
	})
	report(err)

	plan, err := combine(own, found.Pipeline)
	report(err)
	plan, err = p.finishPlan(ctx, plan)
	report(err)
	report(p.pinActions(ctx, &plan, fsm.Merge{}))

	for i := range plan.Jobs {
		if job := &plan.Jobs[i]; job.Workflow != nil {
			result.Notes.Of(job.Name).Obstacles = obstacles.InPlannedJob(job, steps[job.Workflow])
		}
	}

	result.Jobs = plan.Jobs
	return result
}
