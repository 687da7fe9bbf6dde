package fsm

// A required check is often one job that always runs, and fails if a job that it needs has failed. An event such as a label
// can skip those jobs, and the check then passes without them. This file keeps such a pass from counting for the commit.

import (
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// notCounted starts the message of a job whose pass says nothing about its commit.
const notCounted = "not counted for the commit: "

// isUncounted reports whether j has passed without a dependency that has not passed for another event.
func (j *Job) isUncounted() bool {
	return j.Status == Passed && strings.HasPrefix(j.Message, notCounted)
}

// gateOutcome returns o, with a message if it is a pass that does not count.
func (tx *txn) gateOutcome(j *Job, o Outcome) Outcome {
	b := tx.buildOf(j)
	if tx.version < stateversion.SafeDefaults || o.Status != Passed || j.Kind != KindRun || b.Commit.Event != EventPullRequest {
		return o
	}

	missing := findDependency(tx.jobs.Get, j, func(need *Job) bool {
		return need.Status == Skipped && tx.isOwedByOtherEvent(b, need) && !isWaived(need, collect(&tx.jobs, b.ID.key()))
	})
	if missing != nil {
		o.Message = notCounted + fmt.Sprintf("it needs %s, which is skipped here and has not passed for another event",
			missing.declared().Name)
	}
	return o
}

// isOwedByOtherEvent reports whether another event of b's pull request has started j for the same commit, and j has not
// passed since. Builds that are no activities replace each other's results, so they are not compared.
func (tx *txn) isOwedByOtherEvent(b *Build, j *Job) bool {
	c, origin := &b.Commit, originOf(tx.builds.Get, b)
	isOfPullRequest := func(id *sourceID) bool { return id.Event == EventPullRequest && id.Ref == c.Ref && id.Base == c.Base }
	isSameJob := func(id *sourceID, r *jobRecord) bool {
		isComparable := id.Activity || c.Activity != nil || r.Status == Passed
		return isComparable && r.Origin != origin && j.standsFor(r.Name)
	}

	status, _ := tx.decide(tx.resultsOf(c), c.Repo, isOfPullRequest, isSameJob).overall()
	return status != Passed && status != Skipped
}

// dropCancellation deletes an earlier cancellation of j, whose pass does not count, unless a dependency was canceled too.
// Events such as labels often replace each other's runs, and nothing else would end that result.
func (s *resultSource) dropCancellation(get jobLookup, j *Job) {
	wasCanceled := func(need *Job) bool {
		return slices.ContainsFunc(s.Jobs, func(r *jobRecord) bool { return r.Status == Canceled && need.standsFor(r.Name) })
	}
	if findDependency(get, j, wasCanceled) != nil {
		return
	}

	s.Jobs = slices.DeleteFunc(s.Jobs, func(r *jobRecord) bool {
		return r.Name == j.recordName() && r.Status == Canceled && r.Job.Build < j.ID.Build
	})
}
