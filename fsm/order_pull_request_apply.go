package fsm

// This file lets the clean-up of a closed pull request run last.

import (
	"cmp"
	"fmt"
	"iter"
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

// maxLateBuilds is how many builds can lie between the closing of a pull request and a late webhook of it.
const maxLateBuilds = 1000

// closingsOf yields the builds between two IDs that have closed the pull request of c since its last reopening, newest first.
func (tx *txn) closingsOf(c *Commit, after, before BuildID) iter.Seq[*Build] {
	return func(yield func(*Build) bool) {
		it := tx.builds.Root().ReverseIterator()
		for _, b, ok := it.Previous(); ok && b.ID > after; _, b, ok = it.Previous() {
			if b.ID >= before || b.RetryOf != 0 || !sameRef(c, &b.Commit) {
				continue
			}
			if b.Commit.Reopened || b.Commit.closesPullRequest() && !yield(b) {
				return
			}
		}
	}
}

// whyTooLate returns why b is not built if its webhook has arrived after that for the closing of its pull request, or "".
func (tx *txn) whyTooLate(b *Build) string {
	c := &b.Commit
	bringsCommit := c.Event == EventPullRequest && (c.Action == activity.Opened || c.Action == activity.Synchronize)
	if tx.version < stateversion.SafeDefaults || !bringsCommit || b.RetryOf != 0 {
		return ""
	}

	for closing := range tx.closingsOf(c, b.ID-min(b.ID, maxLateBuilds+1), b.ID) {
		if cmp.Or(closing.Commit.Activity.Head, closing.Commit.SHA) == c.SHA {
			return fmt.Sprintf("skipped: the pull request was already closed at this commit, in build %d", closing.ID)
		}
	}
	return ""
}

// checkRetryAfterClosing rejects a new build that repeats work of a pull request after its clean-up, unless it is a
// rollback. The clean-up is not repeated instead, because the build for a merge may also publish.
func (tx *txn) checkRetryAfterClosing(add *AddBuild) error {
	retried, ok := tx.builds.Get(add.RetryOf.key())
	if !ok || tx.version < stateversion.SafeDefaults || add.Rollback || retried.Commit.closesPullRequest() {
		return nil
	}

	pull, began := retried.Commit, originOf(tx.builds.Get, retried)
	if run := pull.run(); run != nil && run.PullRequest != 0 {
		pull.Ref = run.Ref
		began = BuildID(run.Build)
	} else if pull.Event != EventPullRequest {
		return nil
	}

	for closing := range tx.closingsOf(&pull, began, tx.nextBuild) {
		if cleansUp := !closing.Status.Terminal() || !nothingRan(tx.jobs.Get, closing); cleansUp {
			return fmt.Errorf("%w: the pull request is closed, and the retry could undo the clean-up of build %d; "+
				"reopen it, or run `narwhal retry %d --rollback`", ErrRollback, closing.ID, retried.ID)
		}
	}
	return nil
}

// pushWithCleanup returns the push whose files run for c, if c closes a pull request whose last pushes have lost the
// clean-up to an invalid file. Otherwise it returns nil.
func (tx *txn) pushWithCleanup(c *Commit) *Build {
	if tx.version < stateversion.SafeDefaults || !c.closesPullRequest() || c.Activity.Merged {
		return nil
	}

	headIsInvalid := false
	for _, push := range tx.pushesOf(c) {
		switch {
		case push.RefState != RefCurrent:
		case headIsInvalid && c.matches(push.Subscriptions):
			return push
		case c.matches(push.Subscriptions), !tx.hasInvalidFile(push), !headIsInvalid && push.Commit.SHA != c.SHA:
			return nil
		default:
			headIsInvalid = true
		}
	}
	return nil
}

// hasInvalidFile reports whether the plan of b could not read the pipeline file or a workflow.
func (tx *txn) hasInvalidFile(b *Build) bool {
	jobs := collect(&tx.jobs, b.ID.key())
	return jobs[0].Cause == CauseConfig || slices.ContainsFunc(jobs, (*Job).isInvalidWorkflow)
}
