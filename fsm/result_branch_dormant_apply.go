package fsm

// This file keeps a failure from starting jobs in every push. If a push has planned with a rerun and a condition has still
// skipped the job, the rerun becomes dormant: the branch stays red, and the path filters apply again.

import (
	"cmp"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

// startsJobs reports whether r, which may be nil, overrides the path filters of the next push.
func (r *rerun) startsJobs() bool { return r != nil && !r.Dormant }

// file returns the workflow that can end the failure. It is empty for a job of narwhal.yml.
func (r *rerun) file() string { return cmp.Or(r.SkippedIn, r.Result.File) }

// suspendSkipped calls suspendIfSkipped for each skipped job that has failed before the plan. Unlike dropReruns, it does not wait
// for the result of the build, which an unrelated job can delay.
func (u branchUpdate) suspendSkipped() {
	for _, j := range u.jobs[1:] {
		if j.Status != Skipped || !u.isPush() {
			continue
		}

		entry := u.job(j.recordName())
		if entry == nil || !entry.Rerun.startsJobs() || !entry.Rerun.At.precedes(u.at) {
			continue
		}

		if plan, _ := u.jobs[0].Current(); !entry.Rerun.Result.end().followsAssignment(plan) {
			u.suspendIfSkipped(entry)
		}
	}
}

// suspendIfSkipped makes the rerun of entry dormant if only a condition has kept the build, a later push, from running it.
func (u branchUpdate) suspendIfSkipped(entry *branchJob) {
	r := *entry.Rerun
	if u.planLacks(&r) || u.leavesIdle(&r) || u.startsNoWorkflow(&r) || !u.leavesOut(&r) {
		return
	}

	jobs := u.successorsOf(&r)
	isStopped := func(j *Job) bool { return j.hasFailed() || j.Status == Canceled }
	isOpen := func(j *Job) bool { return j.Status != Passed && j.Status != Skipped || u.isOrNeeds(j, isStopped) }
	if slices.ContainsFunc(jobs, isOpen) {
		return
	}

	r.Dormant = true
	hasOwnFile := slices.ContainsFunc(u.jobs, func(j *Job) bool { return j.workflow() != nil && j.workflow().File == r.file() })
	isSkipped := func(j *Job) bool { return j.Status == Skipped && j.workflow() != nil && !u.isDisabled(j) }
	if i := slices.IndexFunc(jobs, isSkipped); i >= 0 && !hasOwnFile {
		r.SkippedIn = jobs[i].workflow().File
	}

	if !entry.Rerun.Dormant || r.SkippedIn != entry.Rerun.SkippedIn {
		u.modify(entry.Name).Rerun = &r
	}
}

// successorsOf returns the closestJob of a failure, or else the jobs that were added since.
func (u branchUpdate) successorsOf(r *rerun) []*Job {
	if j := closestJob(u.jobs[1:], r.Result.Name); j != nil {
		return []*Job{j}
	}

	return u.jobsAddedSince(r)
}

// resumeRerun makes the next push try a job again, even if its rerun is dormant.
func (u branchUpdate) resumeRerun(entry *branchJob) {
	if entry.Rerun.Dormant {
		r := *entry.Rerun
		r.Dormant = false
		u.modify(entry.Name).Rerun = &r
	}
}

// addFailedWorkflows adds an entry for the file of each workflow that has a failure in r. The plan says which of them it has
// not started; see recordIdleWorkflows. Besides a dormant failure, the late one of a job that was renamed starts nothing.
func (p pendingChanges) addFailedWorkflows(r *branchRecord) {
	for _, j := range r.Jobs {
		if j.Rerun != nil && j.Rerun.Result.hasFailed() && j.Rerun.file() != "" && p.plan.ID.Seq == 0 {
			p.add(j.Rerun.file(), pipeline.Changes{Paths: j.Rerun.Changes.Paths, All: j.Rerun.Changes.All})
		}
	}
}

// recordIdleWorkflows records the failures whose workflows only a path filter has kept from starting in b. The jobs of
// a build cannot tell those from removed workflows.
func (tx *txn) recordIdleWorkflows(b *Build, plan *pipeline.Pipeline) {
	files := plan.Subscriptions.IdleWorkflows()
	if tx.version < stateversion.SafeDefaults || len(files) == 0 || !b.isOfBranch() {
		return
	}

	u := tx.newBranchUpdate(b)
	for _, entry := range u.Jobs {
		if entry.Rerun == nil || u.leavesIdle(entry.Rerun) || !slices.Contains(files, entry.Rerun.file()) {
			continue
		}

		r := *entry.Rerun
		r.IdleAt = u.at.Build
		u.modify(entry.Name).Rerun = &r
	}
	u.store()
}

// leavesIdle reports whether only a path filter has kept the workflow of r from starting, in the push or a later one.
func (u branchUpdate) leavesIdle(r *rerun) bool { return r.IdleAt != 0 && r.IdleAt >= u.at.Build }
