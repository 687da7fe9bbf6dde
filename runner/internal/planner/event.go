package planner

// This file completes the record of a build's event if something may read it. Otherwise the record is dropped, so that
// it takes no space in the state and the archive.

import (
	"context"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/event"
	"github.com/codepr/narwhal/pipeline"
)

// objectReader is a Checkout that can read the git object of a commit.
type objectReader interface {
	CommitObject(ctx context.Context, c fsm.Commit) (string, error)
}

// requireEvent sets p.payload. It must precede each use of github.event.
func (p *Planner) requireEvent(ctx context.Context) error {
	if p.readsEvent {
		return nil
	}

	c := p.work.Commit
	p.readsEvent = true
	p.payload = c.Payload

	git, ok := p.cfg.Checkout.(objectReader)
	head := c
	head.SHA = event.MissingHeadCommit(c)
	if !ok || head.SHA == "" {
		return nil
	}
	if err := p.requireGit(); err != nil {
		return checkoutError{err}
	}

	if object, err := git.CommitObject(ctx, head); err != nil { // for example, it is too large
		p.logf("conditions cannot read the event's head_commit: %v", err)
	} else {
		p.payload = event.WithHeadCommit(c, object)
	}
	return nil
}

// readsEventLater reports whether a job's actions, or the jobs that it adds, may read the event.
func readsEventLater(j pipeline.Job) bool {
	return j.Runtime != nil || j.Generate != nil || j.Deferred != nil
}

// payloadUpdate returns the Payload for the outcome of a build's first plan job.
func (p *Planner) payloadUpdate(o *fsm.Outcome) *[]byte {
	if slices.Equal(p.payload, p.work.Commit.Payload) || len(o.Packed)+len(p.payload) > maxPlan {
		return nil
	}
	return new(append([]byte{}, p.payload...)) // JSON would encode a nil slice like a nil pointer
}

// planWithEvent plans a pipeline file with the facts that need the record of the event.
func (p *Planner) planWithEvent(ctx context.Context, file *pipeline.File, facts pipeline.Facts) (pipeline.Pipeline, error) {
	hasMoreLabels := event.MayLackLabels(p.work.Commit)
	if hasMoreLabels {
		facts.Labels = event.Labels(p.work.Commit)
	}
	if file.WantsEvent || hasMoreLabels {
		if err := p.requireEvent(ctx); err != nil {
			return pipeline.Pipeline{}, err
		}
	}

	facts.Expressions = p.expressionFacts(facts)
	plan, err := file.Plan(facts)
	if err == nil && slices.ContainsFunc(plan.Jobs, readsEventLater) {
		err = p.requireEvent(ctx)
	}
	return plan, err
}
