package fsm

// This file decides which results of a dispatched or scheduled workflow count for its branch.

import "slices"

// onlyLacksApproval reports whether a workflow's job has not run because a user rejected it or one of its dependencies.
func (u branchUpdate) onlyLacksApproval(j *Job) bool {
	isRejected := func(j *Job) bool { return j.Cause == CauseRejected }
	return j.unreleased() && j.workflow() != nil && u.isOrNeeds(j, isRejected) && !u.isOrNeeds(j, (*Job).mayBeSkipped)
}

// mayBeSkipped reports whether a condition has skipped a workflow's job, or could do so although its dependencies pass.
func (j *Job) mayBeSkipped() bool {
	if j.Status == Passed || j.workflow() == nil {
		return false
	}

	wasSkipped := j.Status == Skipped && j.Cause != CauseNeeds
	return wasSkipped || j.Spec.Skip != "" || j.IsFollowUp() || !runsAfterSuccess(j.workflow())
}

// markOnPush records that pushes run j, if the build is a push and its plan could not decide that.
func (u branchUpdate) markOnPush(j *Job) {
	entry := u.job(j.recordName())
	if entry != nil && (entry.Workflow != "" || entry.Plan != "") && !entry.OnPush && u.isPush() {
		u.modify(entry.Name).OnPush = true
	}
}

// countsForPushes reports whether the result of j, in a dispatched or scheduled workflow, belongs to a job that pushes
// also run. entry may be nil.
func (u branchUpdate) countsForPushes(entry *branchJob, j *Job) bool {
	switch {
	case entry == nil:
		return false
	case entry.OnPush || entry.Rerun != nil:
		return true
	case !j.hasFailed():
		return false
	}

	// No push has run the job yet, but the last one may await approval for it.
	push, _ := u.plan(entry.Plan)
	u.jobs = collect(&u.tx.jobs, push.Build.key())
	same := jobNamed(u.jobs, entry.Name)
	return same != nil && !same.Status.Terminal() && !u.isOrNeeds(same, (*Job).mayBeSkipped)
}

// followRename gives a failed job of a dispatched or scheduled workflow the entry of a job that the workflow no longer has.
// A push that renames a job need not start its workflow.
func (u branchUpdate) followRename(j *Job) {
	name := j.recordName()
	if u.build.Commit.Workflow == "" || !j.hasFailed() || j.workflow() == nil || u.job(name) != nil {
		return
	}

	i := slices.IndexFunc(u.Jobs, func(old *branchJob) bool {
		return old.Workflow == j.pipeline() && old.OnPush && jobNamed(u.jobs, old.Name) == nil
	})
	if i >= 0 {
		renamed := *u.Jobs[i]
		renamed.Name = name
		*u.modify(name) = renamed
	}
}
