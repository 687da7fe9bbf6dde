package planner

import (
	"cmp"
	"context"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/runner/internal/failure"
)

// planFollowUp returns the outcome of a plan job that adds jobs to a running build. The commit must have been fetched.
func (p *Planner) planFollowUp(ctx context.Context) fsm.Outcome {
	if err := p.requireEvent(ctx); err != nil {
		return failure.Outcome(err, fsm.CauseCheckout)
	}

	if w := p.work.Workflow; w != nil && w.Placeholder != nil {
		return p.planWorkflowFollowUp(ctx)
	}
	name, file, err := p.loadFollowUp(ctx)
	if err != nil {
		return failure.Outcome(err, fsm.CauseConfig)
	}
	plan, err := p.buildPlan(ctx, file)
	if err == nil {
		err = p.skipInherited(ctx, &plan)
	}
	if err == nil {
		err = p.pinActions(ctx, &plan, p.work.Merge)
	}
	if err != nil {
		return failure.Outcome(err, fsm.CauseConfig)
	}
	return p.followUpOutcome(ctx, name, plan)
}

// followUpOutcome returns the outcome of a follow-up plan job for a finished plan.
func (p *Planner) followUpOutcome(ctx context.Context, name string, plan pipeline.Pipeline) fsm.Outcome {
	for _, warning := range plan.Warnings {
		p.logf("warning: %v", warning)
	}
	if p.work.FollowUp.Generator != nil {
		plan.Warnings = generatedWarnings(p.work.FollowUp, plan.Warnings)
	}
	o, err := planOutcome(name, plan)
	if err != nil {
		return failure.Outcome(err, fsm.CauseConfig)
	}
	p.prefetch(ctx, plan)
	if len(plan.Jobs) == 0 {
		o.Message = "no jobs to add"
	}
	p.logf("%s: %s", name, display.Count(len(plan.Jobs), "job"))
	return o
}

// generatedWarnings returns the warnings of a generated file that the build shows: those about outputs. They become
// warnings of the generator, because a position links to a file in the repository.
func generatedWarnings(f *pipeline.FollowUp, all pipeline.Errors) (kept pipeline.Errors) {
	if f.Deferred == nil {
		return nil
	}
	for _, w := range all {
		kept = append(kept, pipeline.Error{Message: "job " + f.Generator.Name + ": " + w.Error()})
	}
	return kept
}

// loadFollowUp reads the generated file, or else the same pipeline as the build's first plan job.
func (p *Planner) loadFollowUp(ctx context.Context) (name string, file *pipeline.File, err error) {
	w := p.work
	if g := w.FollowUp.Generator; g != nil {
		if w.FollowUp.Deferred == nil {
			logGenerated(p.logf, g)
		}
		file, err = pipeline.ReadGenerated(g, p.readOptions(), w.Variables)
		return g.Generate.File, file, err
	}
	if err := p.ensureMerge(ctx); err != nil {
		return "", nil, err
	}
	return p.loadPipeline(ctx, withSHA(w.Commit, cmp.Or(w.Merge.SHA, w.Commit.SHA)))
}

// ensureMerge recreates the build's merge commit, if it has one.
func (p *Planner) ensureMerge(ctx context.Context) error {
	w := p.work
	if w.Merge.SHA == "" {
		return nil
	}
	git, ok := p.cfg.Checkout.(merger)
	if !ok {
		return errCannotMerge
	}
	if err := git.EnsureMerge(ctx, w.Commit, w.Merge); err != nil {
		return checkoutError{err}
	}
	return nil
}

// logGenerated writes a generated file to the log, so that users can look up the line of an error.
func logGenerated(logf Logf, g *pipeline.Generator) {
	const maxLines = 5000
	data, err := pipeline.UnpackGenerated(g.Source)
	if err != nil {
		return // ReadGenerated reports it
	}
	logf("job %s generated %s:", g.Name, g.Generate.File)
	n := 0
	for line := range strings.Lines(string(data)) {
		if n++; n > maxLines {
			logf("the remaining lines are omitted")
			return
		}
		logf("%4d  %s", n, strings.TrimRight(line, "\r\n"))
	}
}
