package fsm

// A job without a path filter runs whenever its dependencies do, and a push can run those again for another job, such as a
// failed test. This file keeps that from repeating a deployment in narwhal.yml. The plan of a workflow does it itself.

import (
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// skipIfRepeated skips a runnable job that would publish the same files again, and reports whether it did.
func (tx *txn) skipIfRepeated(j *Job) bool {
	if tx.version < stateversion.SafeDefaults || j.workflow() != nil || j.Spec.Deferred != nil || !tx.mayRepeat(j) {
		return false
	}

	u := tx.newBranchUpdate(tx.buildOf(j)) // it is not stored
	u.jobs = withoutGaps(u.jobs)

	passedIn := u.job(j.recordName()).PassedIn
	if passedIn >= u.at.Build || !u.isUnrelated(j) || !u.hasSameInputs(j, passedIn) || u.isNeededAgain(j, passedIn) {
		return false
	}

	tx.endJob(j, Outcome{Status: Skipped, Message: "it has passed for these files; its dependencies have run again for another job"})
	return true
}

// mayRepeat reports whether j is of a push, can publish, and has passed on its branch.
func (tx *txn) mayRepeat(j *Job) bool {
	b := tx.buildOf(j)
	if b.Commit.Event != EventPush || !b.isOfBranch() || len(j.Needs) == 0 {
		return false
	}

	entry := tx.branchOf(&b.Commit).job(j.recordName())
	hasPassed := entry != nil && entry.PassedIn != 0 && entry.Rerun == nil
	return hasPassed && tx.mayChangeOtherSystems(j)
}

// mayChangeOtherSystems reports whether j can change another system, itself or through another build.
func (tx *txn) mayChangeOtherSystems(j *Job) bool {
	return j.Environment() != "" || j.IsTrigger() || tx.mayPublish(j)
}

// hasSameInputs reports whether path filters have selected dependencies of j, but for no change after a push.
func (u branchUpdate) hasSameInputs(j *Job, push BuildID) bool {
	isChanged := func(need *Job) bool {
		changes, entry := need.declared().Spec.Changes, u.job(need.recordName())
		return !isUnchanged(changes) && (!changes.Unrelated || entry == nil || entry.ChangedIn > push)
	}
	return u.isOrNeeds(j, (*Job).hasChanges) && !u.isOrNeeds(j, isChanged)
}

// isNeededAgain reports whether j, or a job that needs it, has its own reason to run after a push.
func (u branchUpdate) isNeededAgain(j *Job, push BuildID) bool {
	var due []*Job
	for _, entry := range u.Jobs {
		if entry.Rerun.startsJobs() {
			due = append(due, u.successorsOf(entry.Rerun)...)
		}
	}

	for _, other := range u.jobs[1:] {
		entry := u.job(other.recordName())
		isPending := entry == nil || max(entry.Added, entry.ChangedIn) > push
		if other.Name != "" && (isPending || !isUnchanged(other.declared().Spec.Changes)) {
			due = append(due, other)
		}
	}

	isOwn := func(need *Job) bool {
		return need.ID == j.ID || need.ID.Seq == j.Parent && j.replacesPlaceholder(u.jobs)
	}
	return slices.ContainsFunc(due, func(other *Job) bool { return other.Status != Skipped && u.isOrNeeds(other, isOwn) })
}

// replacesPlaceholder reports whether a placeholder among jobs has added j.
func (j *Job) replacesPlaceholder(jobs []*Job) bool {
	parent := jobs[j.Parent]
	return parent.IsFollowUp() && !plansGeneratedFile(parent.Placeholder)
}

// recordPasses sets PassedIn for the ended jobs of a push that follow a path filter, and have none of their own.
func (u branchUpdate) recordPasses() {
	if !u.isPush() || !slices.ContainsFunc(u.jobs, func(j *Job) bool { return j.workflow() == nil && j.hasChanges() }) {
		return
	}

	unsettled := u.unsettledJobs()
	for _, j := range u.jobs[1:] {
		if u.isDeclined(j) { // the next push asks again
			markRequired(u.jobs, j.ID.Seq, unsettled)
		}
	}

	for _, j := range u.jobs[1:] {
		entry := u.job(j.recordName())
		hasEnded := j.Status.Terminal() && j.Status != Skipped
		if entry == nil || !hasEnded || entry.PassedIn > u.at.Build || j.workflow() != nil || j.hasChanges() {
			continue
		}

		var passedIn BuildID
		if j.Status == Passed && !j.SkipsAllSteps() && !unsettled[j.ID.Seq] {
			passedIn = u.at.Build
		}
		if passedIn != entry.PassedIn && len(j.Needs) > 0 {
			u.modify(entry.Name).PassedIn = passedIn
		}
	}
}
