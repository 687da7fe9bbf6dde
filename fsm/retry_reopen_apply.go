package fsm

// This file retries jobs of a build that has not ended. Such a build may await an approval for weeks, and its running
// jobs cannot move to a new build, so the jobs are reopened: they run again in the same build, as new attempts.

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// maxReopenings limits how often one job is reopened, because its build keeps all its attempts.
const maxReopenings = 20

// earlierRun records a retry that reopened a job, and the job's fields that it reset. If the run was in the
// retried build, or is a failed attempt of an interrupted job, it has no retry and no decisions.
type earlierRun struct {
	Key      string `json:"key"` // the AddBuild.Key of the retry
	By       string `json:"by,omitempty"`
	Index    uint64 `json:"index"`              // of the retry's Raft log entry
	Attempts int    `json:"attempts,omitempty"` // the number of attempts before the retry
	// FailedAttempt is the number of an interrupted job's failed attempt, among those that follow Attempts.
	FailedAttempt int `json:"failed_attempt,omitempty"`

	Status     Status  `json:"status"`
	Cause      Cause   `json:"cause,omitempty"`
	Message    string  `json:"message,omitempty"`
	ApprovedBy string  `json:"approved_by,omitempty"`
	RejectedBy string  `json:"rejected_by,omitempty"`
	CanceledBy string  `json:"canceled_by,omitempty"`
	ReplacedBy BuildID `json:"replaced_by,omitempty"`
	TakenFrom  *JobID  `json:"taken_from,omitempty"`
}

// runAttempts returns the attempts since the job was last reopened.
func (j *Job) runAttempts() []Attempt {
	if n := len(j.EarlierRuns); n > 0 {
		return j.Attempts[j.EarlierRuns[n-1].Attempts:]
	}
	return j.Attempts
}

// asOf returns the job with the result and the decisions of the run that includes a Raft log entry.
func (j *Job) asOf(index uint64) *Job {
	i := slices.IndexFunc(j.EarlierRuns, func(r earlierRun) bool { return r.Index >= index })
	if i < 0 {
		return j
	}
	return j.inRun(&j.EarlierRuns[i])
}

// lastRun returns the job with the result that counts for its build. A reopened job keeps its earlier result while it
// waits for an approval or a dependency, and if it ends without running again.
func (j *Job) lastRun() *Job {
	if !j.unreleased() {
		return j
	}
	return j.previousRun()
}

// previousRun returns the job with the last result that a retry has reset, or j if there is none.
func (j *Job) previousRun() *Job {
	for i := range slices.Backward(j.EarlierRuns) {
		if old := j.inRun(&j.EarlierRuns[i]); old.Status.Terminal() && !old.unreleased() {
			return old
		}
	}
	return j
}

// inRun returns the job with the result and the decisions of an earlier run.
func (j *Job) inRun(r *earlierRun) *Job {
	old := *j
	old.Status, old.Cause, old.Message, old.TakenFrom = r.Status, r.Cause, r.Message, r.TakenFrom
	old.ApprovedBy, old.RejectedBy, old.CanceledBy, old.ReplacedBy = r.ApprovedBy, r.RejectedBy, r.CanceledBy, r.ReplacedBy
	return &old
}

// hasReopened reports whether a retry with the key of c has already reopened jobs.
func (tx *txn) hasReopened(c *AddBuild) bool {
	return c.RetryOf != 0 && slices.ContainsFunc(collect(&tx.jobs, c.RetryOf.key()), func(j *Job) bool {
		return (c.Failed || c.RetryRun != "" || j.ID.Seq == c.RetryJob) &&
			slices.ContainsFunc(j.EarlierRuns, func(r earlierRun) bool { return r.Key == c.Key })
	})
}

// canReopen reports whether jobs of b can be retried within b.
func (tx *txn) canReopen(b *Build) bool {
	return tx.version >= stateversion.Outcomes && !b.Status.Terminal() && b.CanceledBy == ""
}

// reopenJobs applies c, a retry of one job or the failed jobs of the unfinished build b.
func (tx *txn) reopenJobs(b *Build, c *AddBuild) error {
	jobs, err := tx.jobsToReopen(b, c)
	if err != nil {
		return err
	}
	next := *b
	for _, j := range jobs {
		if j.Status.Terminal() {
			next.Open++
		}
	}
	next.StartedBy, next.Entered = withUser(b.StartedBy, c.By), tx.heldSlots(b)
	next.Runs = tx.withNextAttempts(b.Runs, jobs, c.Debug)
	tx.putBuild(&next)
	for _, j := range jobs { // all are blocked before the first advances, so that none sees an old result
		tx.block(tx.reopened(j, c))
	}
	tx.allowRollback(jobs, c)
	for _, old := range jobs {
		if j, _ := tx.jobs.Get(old.ID.key()); j.Status == Blocked {
			advanced := *j
			tx.advanceBlocked(&advanced)
		}
	}
	for _, old := range jobs {
		j, _ := tx.jobs.Get(old.ID.key())
		tx.cancelInProgress(tx.buildOf(j), j)
	}
	tx.auditManualBuild(&Build{ID: b.ID, Commit: b.Commit, By: c.By, RetryOf: b.ID, RetryJob: c.RetryJob})
	return nil
}

// jobsToReopen returns the jobs that the retry c resets.
func (tx *txn) jobsToReopen(b *Build, c *AddBuild) (reopen []*Job, err error) {
	jobs, roots := collect(&tx.jobs, b.ID.key()), []uint32{c.RetryJob}
	if c.RetryRun != "" {
		roots = tx.retriedJobsOfRun(b.ID, c.RetryRun, c.Failed)
	} else if c.RetryJob == 0 {
		if roots = tx.failedJobs(jobs); len(roots) == 0 {
			return nil, ErrNoneFailed
		}
	}
	rerun := tx.jobsToRerun(b, roots...)
	for _, j := range jobs[1:] {
		if rerun[j.Parent] {
			return nil, fmt.Errorf("%w, and job %s (%s) would have to add its jobs again",
				ErrUnfinished, jobs[j.Parent].ID, jobs[j.Parent].Name)
		}
		switch {
		case !rerun[j.ID.Seq] && !tx.awaitsAny(j, rerun), j.Status == Blocked && j.RunCanceled == nil, j.Spec.Skip != "":
		case j.Status.Placed():
			return nil, fmt.Errorf("%w, and job %s (%s), which would have to run again, is still running",
				ErrUnfinished, j.ID, j.Name)
		case len(j.EarlierRuns) >= maxReopenings:
			return nil, fmt.Errorf("%w, and job %s (%s) was already retried %d times", ErrUnfinished, j.ID, j.Name, maxReopenings)
		default:
			reopen = append(reopen, j)
		}
	}
	return reopen, nil
}

// failedJobs returns the Seq of each job that has ended and keeps its build from passing.
func (tx *txn) failedJobs(jobs []*Job) (seqs []uint32) {
	for _, j := range jobs {
		j = j.withRunCancel()
		if j.Status.Terminal() && j.Status != Skipped && !j.CountsAsPassed() || tx.generatedInvalidFile(j) {
			seqs = append(seqs, j.ID.Seq)
		}
	}
	return seqs
}

// awaitsAny reports whether j has not started and depends on one of the jobs.
func (tx *txn) awaitsAny(j *Job, seqs map[uint32]bool) bool {
	if j.Status != Held && j.Status != Queued {
		return false
	}
	for need := range dependencies(tx.jobs.Get, j, tx.version) {
		if seqs[need.ID.Seq] {
			return true
		}
	}
	return false
}

// reopened returns j without its result, for the retry c. It keeps its attempts and their logs, unless they belong to
// the build from which its result was taken.
func (tx *txn) reopened(j *Job, c *AddBuild) *Job {
	next := &Job{
		ID: j.ID, Parent: j.Parent, Name: j.Name, Kind: j.Kind, Repo: j.Repo, Spec: j.Spec, Placeholder: j.Placeholder,
		Needs: j.Needs, Priority: j.Priority, Durations: j.Durations, Privileged: j.Privileged,
		NeedsApprover: tx.policy().needsApprover(j), Requested: tx.present().Audit,
		Commits: j.Commits, CommittedInRollback: j.CommittedInRollback, CheckedOut: j.CheckedOut,
		HeldPromotion: j.HeldPromotion,
	}
	if j.TakenFrom == nil {
		next.Attempts = j.Attempts
	}
	if j.ID.Seq == c.RetryJob {
		next.FromStep, next.Checkpoints = c.FromStep, checkpointsBefore(j.Checkpoints, c.FromStep)
	}
	next.EarlierRuns = append(slices.Clip(j.EarlierRuns), earlierRun{
		Key: c.Key, By: c.By, Index: tx.index, Attempts: len(next.Attempts),
		Status: j.Status, Cause: j.Cause, Message: j.Message, TakenFrom: j.TakenFrom,
		ApprovedBy: j.ApprovedBy, RejectedBy: j.RejectedBy, CanceledBy: j.CanceledBy, ReplacedBy: j.ReplacedBy,
	})
	return next
}
