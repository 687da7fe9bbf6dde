package fsm

// This file keeps one request for approval open for the changes of a branch. While an earlier push has it, an unrelated
// push starts no workflow for them. After it was rejected or canceled, the next push asks again.

import (
	"slices"

	"github.com/codepr/narwhal/pipeline"
)

// heldWorkflows returns the workflows of r whose pending changes all belong to a run that only awaits approval, in a push
// before own. Starting such a workflow again would repeat the deployments that have passed in that run.
func (tx *txn) heldWorkflows(r *branchRecord, own position) (workflows []string) {
	if !slices.ContainsFunc(r.Jobs, (*branchJob).hasWorkflowChanges) {
		return nil
	}

	var last runID
	each(tx.held.Root(), nil, func(j *Job) {
		run := runID{j.ID.Build, j.pipeline()}
		if j.workflow() == nil || run == last || tx.repoID(j.Repo) != r.Repo {
			return
		}
		last = run

		b := tx.buildOf(j)
		c, at := &b.Commit, tx.positionOf(b)
		isEarlierPush := c.Event == EventPush && b.isOfBranch() && c.Ref == r.Ref && c.host() == r.Host && at.precedes(own)
		if isEarlierPush && r.isSettledByPass(run.pipeline, at) && tx.runOnlyAwaitsApproval(b, run.pipeline) {
			workflows = append(workflows, run.pipeline)
		}
	})
	return workflows
}

func (j *branchJob) hasWorkflowChanges() bool {
	return j.Workflow != "" && !j.Changes.Postponed && !isUnchanged(j.Changes)
}

// isSettledByPass reports whether a pass at a commit would leave no job of a workflow with a reason to run.
func (r *branchRecord) isSettledByPass(workflow string, at position) bool {
	return !slices.ContainsFunc(r.Jobs, func(j *branchJob) bool {
		return j.Workflow == workflow && (j.Rerun != nil || j.hasWorkflowChanges() && j.Until > at.Build)
	})
}

// runOnlyAwaitsApproval reports whether each job of a workflow in b has passed, was skipped, or has yet to be released.
func (tx *txn) runOnlyAwaitsApproval(b *Build, workflow string) bool {
	return !slices.ContainsFunc(collect(&tx.jobs, b.ID.key()), func(j *Job) bool {
		waits := j.Status == Held || j.Status == Blocked || b.waitsForCombination(j)
		isDone := j.Status == Passed || j.Status == Skipped && j.Cause != CauseNeeds
		return j.pipeline() == workflow && !waits && !isDone
	})
}

// withoutHeldChanges makes r, a copy, the record for the plan of the push own.
func (tx *txn) withoutHeldChanges(r *branchRecord, own position) *branchRecord {
	held := tx.heldWorkflows(r, own)
	for _, j := range r.Jobs {
		if j.hasWorkflowChanges() && slices.Contains(held, j.Workflow) {
			r.modify(j.Name).setChanges(pipeline.Changes{}, 0, 0)
		}
	}
	return r
}

// postponeDeclined makes the next push run a declined job of narwhal.yml again, with the dependencies whose path filters
// have selected it. Those have passed, so nothing else would.
func (u branchUpdate) postponeDeclined() {
	for _, j := range u.jobs[1:] {
		if !u.isPush() || !u.isDeclined(j) {
			continue
		}

		planned := u.plannedAs(j)
		if planned == nil || u.job(planned.recordName()) == nil || u.isSelectedSince(j, planned) {
			continue
		}

		entry := u.modify(planned.recordName())
		entry.Changes.Postponed = true
		entry.SettledBy = 0
	}
}

// isDeclined reports whether j was canceled at or after an approval, and has a matching path filter only in a dependency.
func (u branchUpdate) isDeclined(j *Job) bool {
	if j.Status != Canceled || j.workflow() != nil || j.hasChanges() {
		return false
	}
	return u.isOrNeeds(j, (*Job).declaresApproval) && u.isOrNeeds(j, (*Job).hasChanges)
}

// plannedAs returns j or the placeholder that it has replaced. It returns nil for a generated job, and if planning the
// placeholder again would repeat a job that has passed.
func (u branchUpdate) plannedAs(j *Job) *Job {
	if j.Parent == 0 {
		return j
	}

	parent := u.jobs[j.Parent]
	hasPassed := func(j *Job) bool { return j.Status == Passed }
	if parent.Parent != 0 || !parent.IsFollowUp() || slices.ContainsFunc(addedBy(parent, u.jobs), hasPassed) {
		return nil
	}
	return parent
}

// isSelectedSince reports whether j has a result for the build's commit or a later one, or a later push has not skipped it.
func (u branchUpdate) isSelectedSince(j, planned *Job) bool {
	if entry := u.job(j.recordName()); entry != nil && !entry.Ran.precedes(u.at) {
		return true
	}

	return slices.ContainsFunc(u.tx.pushesOf(&u.build.Commit), func(push *Build) bool {
		if push.ID <= u.at.Build {
			return false
		}

		later := jobNamed(collect(&u.tx.jobs, push.ID.key()), planned.recordName())
		return later != nil && later.Status != Skipped
	})
}
