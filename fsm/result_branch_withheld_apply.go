package fsm

// A push also runs jobs for the changes of earlier pushes, but its conditions see only its own. They can skip the test that
// those changes have not passed. This file withholds the jobs that would take that skip for a success.

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// skipIfWithheld skips a runnable job that has a missedDependency, and reports whether it did.
func (tx *txn) skipIfWithheld(j *Job) bool {
	isLeftOut := func(need *Job) bool { return need.Status == Skipped || need.IsFollowUp() }
	if tx.version < stateversion.SafeDefaults || findDependency(tx.jobs.Get, j, isLeftOut) == nil {
		return false
	}

	b := tx.buildOf(j)
	if b.Commit.Event != EventPush || !b.isOfBranch() {
		return false
	}

	u := tx.newBranchUpdate(b) // it is not stored
	u.jobs = withoutGaps(u.jobs)

	need := u.missedDependency(j)
	if need != nil {
		const format = "this push has none of its changes, and has not run %s, which has yet to pass for the earlier ones"
		tx.endJob(j, Outcome{Status: Skipped, Message: fmt.Sprintf(format, need.declared().Name)})
	}
	return need != nil
}

// withoutGaps returns a list in which the index of each job is its Seq. A retry stores the reused jobs before the open ones,
// so blocked jobs without a name stand for those that are not stored yet.
func withoutGaps(jobs []*Job) (all []*Job) {
	for _, j := range jobs {
		for seq := uint32(len(all)); seq < j.ID.Seq; seq++ {
			all = append(all, &Job{ID: JobID{Build: j.ID.Build, Seq: seq}, Kind: KindRun, Status: Blocked, Spec: &pipeline.Job{}})
		}
		all = append(all, j)
	}
	return all
}

// missedDependency returns a dependency that the push has left out, although it has failed or has no result in an earlier
// push. It returns nil if the push's own changes select j, or if a failure would not stop j.
func (u branchUpdate) missedDependency(j *Job) *Job {
	if j.ignoresFailures() || !u.isUnrelated(j) || anyFailed(u.tx.jobs.Get, j) {
		return nil
	}

	var failed []*Job
	for _, entry := range u.Jobs {
		if r := entry.Rerun; r != nil && r.At.precedes(u.at) && u.leavesOut(r) {
			failed = append(failed, u.successorsOf(r)...)
		}
	}

	for need := range dependencies(u.tx.jobs.Get, j, u.tx.version) {
		if need == nil || need.Status != Skipped && !need.IsFollowUp() {
			continue
		}

		hasFailed := slices.ContainsFunc(failed, func(other *Job) bool { return other.ID == need.ID })
		if hasFailed || need.Status == Skipped && !u.isDisabled(need) && u.lacksEarlierResult(need) {
			return need
		}
	}
	return nil
}

// ignoresFailures reports whether j is certain to run after a failure. The condition of a placeholder may test the results.
func (j *Job) ignoresFailures() bool {
	spec := j.declared().Spec
	if spec.Deferred != nil {
		return false
	}
	if spec.Workflow == nil {
		return spec.When.On != pipeline.OnSuccess
	}

	if calls := spec.Workflow.Calls; len(calls) > 0 && calls[0].RunsIf&jobspec.Failed == 0 {
		return false
	}
	return spec.Workflow.RunsIf&jobspec.Failed != 0
}

// isUnrelated reports whether j runs only because earlier pushes have selected it, or a job without which it cannot run.
func (u branchUpdate) isUnrelated(j *Job) bool {
	known := make(map[uint32]bool)

	var isUnrelated func(j *Job) bool
	isUnrelated = func(j *Job) bool {
		if unrelated, ok := known[j.ID.Seq]; ok || j.ID.Seq == 0 {
			return unrelated
		}

		isSelected := func(need *Job) bool { return need.Status != Skipped && !isUnrelated(need) }
		needsUnrelated := slices.ContainsFunc(u.requiredNeeds(j), func(matrix []*Job) bool {
			return !slices.ContainsFunc(matrix, isSelected)
		})

		known[j.ID.Seq] = j.declared().Spec.Changes.Unrelated || needsUnrelated || isUnrelated(u.jobs[j.Parent])
		return known[j.ID.Seq]
	}
	return isUnrelated(j)
}

// lacksEarlierResult reports whether j has neither passed nor failed since the last earlier push that did not skip it.
func (u branchUpdate) lacksEarlierResult(j *Job) bool {
	var ran BuildID
	if entry := u.job(j.recordName()); entry != nil && j.declared().Spec.Deferred == nil {
		ran = entry.Ran.Build // possibly in a retry
	}

	isOther := func(old *Job) bool {
		isReplaced := old.IsFollowUp() && old.Status == Passed
		isSkipped := old.Status == Skipped && old.Cause != CauseNeeds
		return old.ID.Seq == 0 || isReplaced || isSkipped || !j.standsFor(old.recordName()) && !old.standsFor(j.recordName())
	}
	for _, push := range u.tx.pushesOf(&u.build.Commit) {
		if push.ID >= u.at.Build || push.ID <= ran {
			continue
		}

		if earlier := slices.DeleteFunc(collect(&u.tx.jobs, push.ID.key()), isOther); len(earlier) > 0 {
			return slices.ContainsFunc(earlier, func(old *Job) bool { return !isRealResult(old.Status) })
		}
	}
	return false
}

// postponeWithheld keeps the changes of a withheld job if the first plan has skipped its missedDependency by a condition. A
// later push can run that dependency without a change, and must then run the job too. An exception is a job that would
// repeat a deployment in each push until then.
func (u branchUpdate) postponeWithheld() {
	if last, _ := u.plan(""); last != u.at || !u.isPush() {
		return
	}

	hasDeployed := func(j *Job) bool { return j.Status == Passed && (j.Environment() != "" || j.IsTrigger()) }
	for _, j := range u.jobs[1:] {
		spec := j.declared().Spec
		if j.Status != Skipped || j.Parent != 0 || spec.Skip != "" || u.job(j.recordName()) == nil {
			continue
		}

		need := u.missedDependency(j)
		if need == nil || u.isOrNeeds(j, hasDeployed) {
			continue
		}

		if u.isPostponed(need) || need.Parent == 0 && need.declared().Spec.Skip != "" && !u.followsFilter(need) {
			u.modify(j.recordName()).setChanges(spec.Changes.Union(pipeline.Changes{Postponed: true}), u.at.Build, 0)
		}
	}
}
