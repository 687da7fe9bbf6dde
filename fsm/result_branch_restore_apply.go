package fsm

// A push also runs jobs for earlier changes. After a restore, the lost entries may have deployed those already. This file finds
// the jobs that run for nothing else, which need an approval like those of an interrupted build.

import (
	"math"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// untilChanged is the branchJob.RestoredUntil of a job whose files have not changed since a restore.
const untilChanged BuildID = math.MaxInt64

func (tx *txn) markBranchesRestored() {
	for _, old := range collect(&tx.branchRecords, nil) {
		r := *old
		for _, entry := range old.Jobs {
			r.modify(entry.Name).RestoredUntil = untilChanged
		}

		r.modified = false
		tx.branchRecords.Insert(r.key(), &r)
	}
}

// recordOwnChanges records that the changes of the push b match the job's filters.
func (j *branchJob) recordOwnChanges(b *Build) {
	if b.Interrupted {
		j.RestoredUntil = untilChanged
	} else {
		j.RestoredUntil = min(j.RestoredUntil, b.ID)
	}
}

// holdForRestoredChanges holds a job. If its file requires it, the commit stays pending.
func (tx *txn) holdForRestoredChanges(j *Job) {
	if !j.RequiresApproval() {
		j.ensureApproval()

		u := tx.newBranchUpdate(tx.buildOf(j)) // it is not stored
		u.jobs = withoutGaps(u.jobs)
		j.HeldPromotion = !j.Spec.Blocking && u.followsDeployment(j)
		j.Spec.Blocking = true
	}

	tx.holdInterrupted(j)
	tx.endOlderHeld(j)
}

// carriesRestoredChanges reports whether one of jobs runs only for earlier changes, and the last of those preceded a restore.
// All jobs are of one build.
func (tx *txn) carriesRestoredChanges(jobs ...*Job) bool {
	b := tx.buildOf(jobs[0])
	if tx.version < stateversion.SafeDefaults || !tx.wasRestored() || b.Commit.Event != EventPush || !b.isOfBranch() {
		return false
	}

	u := tx.newBranchUpdate(b) // it is not stored
	u.jobs = withoutGaps(u.jobs)

	isRestored := func(j *Job) bool {
		entry := u.job(j.recordName())
		return j.declared().Spec.Changes.Unrelated && entry != nil && b.ID < entry.RestoredUntil
	}
	return slices.ContainsFunc(jobs, func(j *Job) bool {
		return u.isUnrelated(j) && u.isOrNeeds(j, func(need *Job) bool { return isRestored(need) || isRestored(u.firstPlanned(need)) })
	})
}
