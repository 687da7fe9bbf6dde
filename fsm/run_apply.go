package fsm

// This file retries and cancels the run of one workflow. The rest of its build is not affected.

import (
	"cmp"
	"fmt"
	"slices"
)

// jobsOfRun returns the jobs of a build that belong to the workflow with a path, in the order of inStopOrder.
func (tx *txn) jobsOfRun(b BuildID, file string) []*Job {
	run := WorkflowRun{File: file}
	return slices.DeleteFunc(tx.inStopOrder(b), func(j *Job) bool { return !run.Has(j) })
}

// checkRunRetry returns an error unless the run c.RetryRun of the build old can be retried.
func (tx *txn) checkRunRetry(old *Build, c *AddBuild) error {
	jobs := tx.jobsOfRun(old.ID, c.RetryRun)
	switch {
	case c.RetryJob != 0:
		return fmt.Errorf("%w: a retry cannot name both a job and a workflow", ErrInvalid)
	case len(jobs) == 0:
		return fmt.Errorf("%w: build %d has no run of %s", ErrInvalid, old.ID, c.RetryRun)
	case !old.Status.Terminal() && !tx.canReopen(old):
		return ErrUnfinished
	case c.Failed && len(tx.failedJobs(jobs)) == 0:
		return ErrNoneFailed
	case !c.Failed && openStatus(jobs, true) == Running:
		return fmt.Errorf("%w, and %s is still running", ErrUnfinished, c.RetryRun)
	case !slices.ContainsFunc(jobs, func(j *Job) bool { return j.Status.Terminal() && j.Status != Skipped }):
		return fmt.Errorf("%w: no job of %s has run; retry the whole build", ErrInvalid, c.RetryRun)
	}
	return nil
}

// retriedJobsOfRun returns the Seq of each ended job of a run, or only of the failed ones.
func (tx *txn) retriedJobsOfRun(b BuildID, file string, failed bool) (seqs []uint32) {
	jobs := tx.jobsOfRun(b, file)
	if failed {
		return tx.failedJobs(jobs)
	}

	for _, j := range jobs {
		if j.Status.Terminal() {
			seqs = append(seqs, j.ID.Seq)
		}
	}
	return seqs
}

// inheritRuns gives b the runs of the build whose jobs it copies. The given jobs run again. The caller must store b.
func (tx *txn) inheritRuns(b *Build, again []*Job) {
	old, _ := tx.builds.Get(b.RetryOf.key())
	b.Numbering = nil
	tx.putBuild(new(*b)) // the reserved attempts must not count

	b.Runs = slices.Clone(old.Runs)
	for i := range b.Runs {
		b.Runs[i].Reused = true
		b.Runs[i].Result = ""
	}
	b.Runs = tx.withNextAttempts(b.Runs, again, b.Debug)
	tx.changedRuns = append(tx.changedRuns, b.ID)
}

// withNextAttempts returns runs with a new attempt for each of which a job runs again.
func (tx *txn) withNextAttempts(runs []WorkflowRun, again []*Job, debug bool) []WorkflowRun {
	runs = slices.Clone(runs)
	for i := range runs {
		r := &runs[i]
		if slices.ContainsFunc(again, func(j *Job) bool { return r.Has(j) && j.withRunCancel().Status != Skipped }) {
			r.Attempt = tx.lastAttempt(r.ID, r.File) + 1
			r.Reused = false
			r.Debug = debug
		}
		if i := slices.IndexFunc(again, r.Has); i >= 0 { // a new plan can have corrected them
			r.Name = again[i].workflow().Workflow
			r.Title = cmp.Or(again[i].workflow().RunName, r.Title)
		}
	}
	return runs
}

// cancelOneRun applies a CancelBuild that names a workflow of the unfinished build b.
func (tx *txn) cancelOneRun(b *Build, c *CancelBuild) error {
	jobs := tx.jobsOfRun(b.ID, c.Run)
	if len(jobs) == 0 || c.By == "" {
		return fmt.Errorf("%w: a cancellation requires a user, and a workflow of build %d", ErrInvalid, b.ID)
	}
	jobs = slices.DeleteFunc(jobs, func(j *Job) bool { return j.Status.Terminal() })
	if len(jobs) == 0 {
		return ErrEnded
	}

	if slices.ContainsFunc(jobs, func(j *Job) bool { return j.RunCanceled == nil }) {
		tx.audit(AuditEvent{Did: AuditBuildCanceled, By: c.By, On: c.Run, Repo: b.Commit.Repo, Build: b.ID})
	}
	tx.clearVerdict(jobs[0])
	tx.dirtyBuilds = append(tx.dirtyBuilds, b.ID)

	continues := tx.cancelRun(jobs, &runCancel{By: c.By})
	for _, old := range jobs {
		j, _ := tx.jobs.Get(old.ID.key())
		spared := !c.Force && (continues.has(j.ID.Seq) || old.RunCanceled != nil)
		if !spared && !j.Status.Terminal() && j.CanceledBy == "" {
			tx.recordCancel(b.ID, j.ID.Seq, 0)
			next := *j
			next.CanceledAlone = true
			tx.stopJob(&next, c.By, 0)
		}
		tx.abandonDeployments(j.ID.key())
	}
	return nil
}
