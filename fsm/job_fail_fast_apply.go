package fsm

import (
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// failFastCanceler is the Job.CanceledBy of a job that fail_fast has canceled.
const failFastCanceler = "fail_fast"

// failsFast reports whether j has ended with a result that cancels other, because of their matrix or parallel job.
func (j *Job) failsFast(other *Job) bool {
	if j.Cause == CauseNeedsNotRun {
		return false
	}
	return j.siblingOf(other) && j.Spec.FailFast && j.hasFailed() && !j.isInvalid() || j.failsCallOf(other)
}

// siblingOf reports whether both jobs come from the same matrix or parallel job of the pipeline file.
func (j *Job) siblingOf(other *Job) bool {
	return j.Spec != nil && other.Spec != nil && j.Spec.Of != "" && j.Spec.Of == other.Spec.Of
}

// cancelSiblings applies fail_fast after a job has ended.
func (tx *txn) cancelSiblings(ended *Job) {
	if ended.endsSequence() && tx.version >= stateversion.SafeDefaults {
		tx.cancelLaterCombinations(ended)
	}
	if !ended.hasFailed() {
		return
	}
	for _, old := range tx.inStopOrder(ended.ID.Build) {
		if j, _ := tx.jobs.Get(old.ID.key()); ended.failsFast(j) {
			tx.cancelSibling(j, ended)
		}
	}
}

// endsSequence reports whether a user has rejected j, or has canceled only this deployment.
func (j *Job) endsSequence() bool {
	isCanceledDeployment := j.CanceledAlone && j.RunCanceled == nil && j.Environment() != ""
	return isCanceledDeployment || j.Cause == CauseRejected && j.lacksApproval()
}

// cancelLaterCombinations applies fail-fast to the combinations that max-parallel has kept behind a stopped job.
// Otherwise, rejecting or canceling one environment would deploy the next.
func (tx *txn) cancelLaterCombinations(stopped *Job) {
	failed := *stopped
	failed.Status = Failed

	for _, g := range stopped.gates() {
		isLater := tx.laterCombinations(stopped, g)
		for _, old := range tx.inStopOrder(stopped.ID.Build) {
			j, _ := tx.jobs.Get(old.ID.key())
			if other, ok := j.otherCombination(g); ok && isLater[other.holder] && failed.failsFast(j) {
				tx.cancelSibling(j, stopped)
			}
		}
	}
}

// laterCombinations returns the holders that follow j's at the max-parallel limit g, and have no slot.
func (tx *txn) laterCombinations(j *Job, g gate) map[string]bool {
	b := tx.buildOf(j)
	isLater := make(map[string]bool)
	hasPassedOwn := false

	each(tx.jobs.Root(), b.ID.key(), func(next *Job) {
		other, isOther := next.otherCombination(g)
		if _, seen := isLater[other.holder]; isOther && !seen {
			isLater[other.holder] = hasPassedOwn && b.claimIndex(other) < 0
		}
		hasPassedOwn = hasPassedOwn || slices.Contains(next.gates(), g)
	})
	return isLater
}

// cancelIfSiblingFailed applies fail_fast to a job that is being added, and reports whether it canceled the job. An
// earlier sibling can already have failed, because it was denied.
func (tx *txn) cancelIfSiblingFailed(j *Job) bool {
	hasSiblings := j.Spec.FailFast || j.workflow() != nil && len(j.workflow().Calls) > 0
	for seq := uint32(1); hasSiblings && seq < j.ID.Seq; seq++ {
		other, ok := tx.jobs.Get(JobID{Build: j.ID.Build, Seq: seq}.key())
		if ok && other.TakenFrom == nil && other.failsFast(j) {
			tx.cancelSibling(j, other)
			return true
		}
	}
	return false
}

func (tx *txn) cancelSibling(j, failed *Job) {
	if j.Status.Terminal() || j.CanceledBy != "" {
		return
	}
	next := *j
	next.FailedSibling = failed.Name
	tx.recordCancel(j.ID.Build, j.ID.Seq, 0)
	tx.stopJob(&next, failFastCanceler, 0)
}

// failFastOutcome returns the final outcome of a job that fail_fast has canceled. If its attempt passed or failed
// before the node could stop it, the job keeps that result.
func failFastOutcome(j *Job, o Outcome) Outcome {
	if o.Status == Passed || o.Status == Failed {
		return o
	}
	return Outcome{
		Status: Canceled, Cause: CauseFailFast, Message: "canceled by fail_fast, because " + j.FailedSibling + " failed",
	}
}
