package planner

import (
	"context"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/internal/workflow/payload"
)

// forgeMerger is a Checkout that can find the forge's merge commit of a pull request.
type forgeMerger interface {
	// ForgeMerge returns the zero Merge if the forge has no commit that can replace own. Its base may be any commit from
	// oldestBase to own.Base. If oldestBase is empty, it is own.Base.
	ForgeMerge(ctx context.Context, c fsm.Commit, own fsm.Merge, oldestBase string) (fsm.Merge, error)
}

// forgeMergeWait is how long a plan of workflows waits for a merge commit that GitHub is still creating.
const forgeMergeWait = 10 * time.Second

// preferForgeMerge returns the forge's merge commit if that can replace own, and otherwise own. Steps can fetch the
// forge's commit, and set its statuses.
func (p *Planner) preferForgeMerge(ctx context.Context, own fsm.Merge, forPipeline bool) fsm.Merge {
	git, ok := p.cfg.Checkout.(forgeMerger)
	assignment := p.work.Workflow
	if !ok || p.work.StateVersion < stateversion.SafeDefaults || assignment == nil || assignment.OldWorkers {
		return own
	}

	// The forge does not merge again after each push to the base branch. clone.merge and a retry promise its head.
	oldestBase := p.work.Commit.Before
	if forPipeline || assignment.Run.Attempt > 1 {
		oldestBase = ""
	}

	deadline := time.Now()
	if p.readsWorkflows() && assignment.Run.Attempt <= 1 && isForgeMerging(p.work.Commit) {
		deadline = deadline.Add(forgeMergeWait)
	}

	delay := backoff.Exponential{First: 250 * time.Millisecond, Max: time.Second}
	for {
		published, err := git.ForgeMerge(ctx, p.work.Commit, own, oldestBase)
		switch {
		case err != nil:
			p.logf("not using the forge's merge commit: %v", err)
			return own
		case published.SHA != "":
			return published
		case !time.Now().Before(deadline) || !delay.Wait(ctx):
			return own
		}
	}
}

// isForgeMerging reports whether GitHub sent the webhook of c before it had tried the merge.
func isForgeMerging(c fsm.Commit) bool {
	event, _, _ := payload.Unpack(c.Payload) // an invalid payload has no members
	mergeable, ok := event.Get("pull_request").Lookup("mergeable")
	return ok && mergeable.IsNull()
}
