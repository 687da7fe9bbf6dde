package fsm

// This file lets the clean-up of a closed pull request run last.

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// closesPullRequest reports whether c is for the closing of a pull request.
func (c *Commit) closesPullRequest() bool {
	return c.isPullRequestActivity() && c.Action == activity.Closed
}

// earlierBuilds returns Job.After for the plan of a new build. The clean-up of a pull request follows all its other
// builds, and those after a reopening follow the clean-up.
func (tx *txn) earlierBuilds(b *Build) (ids []BuildID) {
	c := &b.Commit
	if tx.version < stateversion.SafeDefaults || c.Event != EventPullRequest || c.Bundle != "" || b.RetryOf != 0 {
		return nil
	}

	wasReopened := func(push *Build) bool { return push.Commit.Reopened && !push.Status.Terminal() }
	if !c.closesPullRequest() && !slices.ContainsFunc(tx.pushesOf(c), wasReopened) {
		return nil
	}

	tx.eachLive(func(other *Build) bool {
		o := &other.Commit
		isOwn := o.Event == EventPullRequest && sameRef(c, o) || o.Repo == c.Repo && o.run() != nil && o.run().Ref == c.Ref
		if other.ID < b.ID && isOwn && (c.closesPullRequest() || o.closesPullRequest()) {
			ids = append(ids, other.ID)
		}
		return true
	})

	tx.dirtyBuilds = append(tx.dirtyBuilds, ids...)
	return ids
}

// inheritWaiters makes the builds that wait for cause also wait for a workflow_run that follows it.
func (tx *txn) inheritWaiters(id, cause BuildID) {
	for _, plan := range collect(&tx.queued, nil) {
		if slices.Contains(plan.After, cause) {
			next := *plan
			next.After = append(slices.Clip(plan.After), id)
			tx.putJob(&next)
		}
	}
}

// stopIfOutwaited cancels a build that awaits approval while a later build of its pull request waits for it.
func (tx *txn) stopIfOutwaited(id BuildID) {
	b, ok := tx.builds.Get(id.key())
	if !ok || b.Commit.Event != EventPullRequest && b.Commit.run() == nil || b.Outcome() != AwaitingApproval {
		return
	}

	for _, plan := range collect(&tx.queued, nil) {
		if slices.Contains(plan.After, id) {
			tx.stopBuild(b, buildName(plan.ID.Build), plan.ID.Build)
			return
		}
	}
}

// maxClosingSearch is how many earlier builds whyTooLate reads.
const maxClosingSearch = 1000

// whyTooLate returns why b is not built if its webhook has arrived after that for the closing of its pull request, or "".
func (tx *txn) whyTooLate(b *Build) string {
	c := &b.Commit
	bringsCommit := c.Event == EventPullRequest && (c.Action == activity.Opened || c.Action == activity.Synchronize)
	if tx.version < stateversion.SafeDefaults || !bringsCommit || b.RetryOf != 0 {
		return ""
	}

	for id := b.ID - 1; id > 0 && b.ID-id <= maxClosingSearch; id-- {
		last, ok := tx.builds.Get(id.key())
		switch {
		case !ok || last.RetryOf != 0 || !sameRef(c, &last.Commit):
		case last.Commit.Reopened:
			return ""
		case last.Commit.closesPullRequest() && cmp.Or(last.Commit.Activity.Head, last.Commit.SHA) == c.SHA:
			return fmt.Sprintf("skipped: the pull request was already closed at this commit, in build %d", id)
		}
	}
	return ""
}
