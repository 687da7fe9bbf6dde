package planner

// This file gives the jobs of narwhal.yml their actions, and the facts that their conditions read.

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/actions"
	"github.com/codepr/narwhal/internal/workflow/event"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// readsWorkflows reports whether the repository's workflows are turned on.
func (p *Planner) readsWorkflows() bool { return p.work.Workflow != nil && !p.work.Workflow.Off }

// expressionFacts returns the facts for the conditions of a pipeline file. An older leader sends none.
func (p *Planner) expressionFacts(facts pipeline.Facts) *jobspec.Facts {
	assignment := p.work.Workflow
	if assignment == nil {
		return &jobspec.Facts{Unsupported: true}
	}
	work, secrets := p.verifiedWork(), p.secretNames()
	work.Commit.Message, work.Commit.Author = facts.Message, facts.Author
	result := &jobspec.Facts{Contexts: event.PipelineContexts(&work, p.build, ""), State: assignment.State, Needs: assignment.Needs}
	if p.plansFork() {
		return result
	}
	result.IsSet = func(environment, name string) bool {
		if granted, exists := secrets[fsm.EnvironmentSecret(environment, name)]; exists {
			return granted
		}
		return secrets[name]
	}
	return result
}

// secretNames reports for each stored name of a secret whether the build's jobs may use it.
func (p *Planner) secretNames() map[string]bool {
	if verified := p.work.Workflow.VerifiedSecrets; p.verified && verified != nil {
		return verified
	}
	return p.work.Workflow.Secrets
}

// pinActions resolves the actions of the jobs of narwhal.yml that may run. A placeholder gets them too, because they
// decide its capabilities. merge is the build's merge result, or zero.
func (p *Planner) pinActions(ctx context.Context, plan *pipeline.Pipeline, merge fsm.Merge) (err error) {
	unpinned := plan.Jobs
	p.resolver().Overlap(ctx, func() {
		plan.Jobs = slices.Clone(unpinned)
		err = p.pinJobs(ctx, plan.Jobs, merge)
	})
	if err == nil {
		plan.Warnings = append(p.resolver().TakeWarnings(), plan.Warnings...)
	}
	return err
}

// pinJobs replaces the Runtime of the jobs that use actions. After a job's failure it continues, so that Overlap finds
// all lookups.
func (p *Planner) pinJobs(ctx context.Context, jobs []pipeline.Job, merge fsm.Merge) (failure error) {
	for i := range jobs {
		job := &jobs[i]
		if job.Runtime == nil || job.Skip != "" {
			continue
		}
		var all actions.Steps
		for _, s := range job.Steps {
			if s.Skip == "" && s.Runtime.Source() != "" {
				step := workflow.PipelineStep(s.Runtime)
				step.ContinueOnError = expr.Boolean(s.AllowFailure)
				all.List, all.Files = append(all.List, step), append(all.Files, s.Runtime.File)
			}
		}
		if !slices.ContainsFunc(all.List, func(s workflow.Step) bool { return s.Uses != "" }) {
			continue
		}
		job.Runtime = new(*job.Runtime)
		work := p.verifiedWork()
		work.Spec, work.Merge = job, merge
		own, _ := expr.ParseJSON([]byte(job.Runtime.Contexts)) // package pipeline has encoded it
		all.Contexts = event.PipelineContexts(&work, p.build, "").Merge(own)
		all.Tree = p.tree(ctx, withSHA(work.Commit, all.Contexts.Get("github", "sha").String()))
		if err := p.resolver().Pin(ctx, job, all); err != nil {
			return cmp.Or(failure, err)
		}
		if job.Runtime.Failure != "" {
			failure = cmp.Or(failure, errors.New(job.Runtime.Failure))
		}
	}
	return failure
}
