package fsm

// This file keeps one request for approval open for the changes of a branch. While an earlier push has it, an unrelated
// push starts no workflow for them. After it was rejected or canceled, the next push asks again.

import (
	"cmp"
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
		return j.Workflow == workflow && (j.Rerun.startsJobs() || j.hasWorkflowChanges() && j.Until > at.Build)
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

// followsDeployment reports whether j, a job of narwhal.yml at or after an approval, shares a filtered dependency with a
// deployment that has passed. Asking for the approval in each push would repeat that, so the request stays with this
// build. The exceptions would lose it: the next push can cancel a group, and an allowed failure causes no rerun.
func (u branchUpdate) followsDeployment(j *Job) bool {
	cancels := func(j *Job) bool {
		group := j.declared().Spec.Concurrency
		return group != nil && group.CancelInProgress
	}
	if j.workflow() != nil || j.Spec.AllowFailure || !u.isOrNeeds(j, (*Job).declaresApproval) || u.isOrNeeds(j, cancels) {
		return false
	}

	filtered := make([]bool, len(u.jobs))
	u.isOrNeeds(j, func(need *Job) bool {
		filtered[need.ID.Seq] = need.hasChanges()
		return false // visit all
	})

	isShared := func(need *Job) bool { return filtered[need.ID.Seq] }
	return slices.ContainsFunc(u.jobs, func(other *Job) bool {
		return other.Status == Passed && (other.Environment() != "" || other.IsTrigger()) && u.isOrNeeds(other, isShared)
	})
}

// postponeDeclined makes the next push run a declined job of narwhal.yml again, with the dependencies whose path filters
// have selected it. Those have passed, so nothing else would.
func (u branchUpdate) postponeDeclined() {
	for _, j := range u.jobs[1:] {
		if !u.isPush() || !u.isDeclined(j) {
			continue
		}
		if entry := u.job(j.recordName()); entry != nil && !entry.Ran.precedes(u.at) {
			continue
		}

		// A follow-up plan does not look for the dependencies of a postponed job.
		first := u.firstPlanned(j)
		due := slices.DeleteFunc(u.generatedNeeds(j), func(need *Job) bool { return u.isSelectedSince(need, first) })
		if len(due) > 0 || !u.isSelectedSince(j, first) {
			due = append(due, first)
		}

		for _, job := range due {
			if u.job(job.recordName()) != nil {
				entry := u.modify(job.recordName())
				entry.Changes.Postponed = true
				entry.SettledBy = 0
			}
		}
	}
}

// isDeclined reports whether j was canceled at or after an approval, and a path filter that has selected it may be settled.
func (u branchUpdate) isDeclined(j *Job) bool {
	if j.Status != Canceled || j.workflow() != nil || j.hasChanges() && !u.followsDeployment(j) {
		return false
	}
	return u.isOrNeeds(j, (*Job).declaresApproval) && u.isOrNeeds(j, (*Job).hasChanges)
}

// generatedNeeds returns the generated jobs that have a matching path filter, and without which j cannot run.
func (u branchUpdate) generatedNeeds(j *Job) []*Job {
	required := make([]bool, len(u.jobs))
	markRequired(u.jobs, j.ID.Seq, required)

	return slices.DeleteFunc(slices.Clone(u.jobs), func(need *Job) bool {
		return !required[need.ID.Seq] || !need.hasChanges() || need.declared().Spec.GeneratedBy == ""
	})
}

// isSelectedSince reports whether a later push has not skipped j. If one lacks j, its firstPlanned job decides.
func (u branchUpdate) isSelectedSince(j, first *Job) bool {
	return slices.ContainsFunc(u.tx.pushesOf(&u.build.Commit), func(push *Build) bool {
		if push.ID <= u.at.Build {
			return false
		}

		jobs := collect(&u.tx.jobs, push.ID.key())
		later := cmp.Or(jobNamed(jobs, j.recordName()), jobNamed(jobs, first.recordName()))
		return later != nil && later.Status != Skipped
	})
}
