package fsm

// This file decides what a build shows; see docs/outcomes.md.

import (
	"cmp"
	"slices"
	"time"

	"github.com/codepr/narwhal/pipeline"
)

// Result returns the build's verdict if it has one, and otherwise its status. It is Skipped if nothing ran.
func (b *Build) Result() Status { return cmp.Or(b.Verdict, b.Status) }

// Outcome returns the status to display: AwaitingApproval if the build can only continue after a user's decision,
// Skipped if it has passed although nothing ran, and otherwise Status.
func (b *Build) Outcome() Status {
	switch {
	case !b.Status.Terminal() && (b.Verdict != "" || b.unapproved()):
		return AwaitingApproval
	case b.Status == Passed:
		return b.Result()
	}
	return b.Status
}

// Duration returns the time from the build's start to its end, without the time in which it awaited approval. For a
// build that awaits approval, it is the duration so far. It is 0 while the build is queued or running.
func (b *Build) Duration() time.Duration {
	end := cmp.Or(b.EndedAt, b.AwaitingSince)
	if b.StartedAt.IsZero() || end.IsZero() {
		return 0
	}
	return max(0, end.Sub(b.StartedAt)-b.ApprovalWait)
}

// endApprovalWait adds the current wait for approval, if there is one, to ApprovalWait.
func (b *Build) endApprovalWait(now time.Time) {
	if !b.AwaitingSince.IsZero() {
		b.ApprovalWait += max(0, now.Sub(b.AwaitingSince))
		b.AwaitingSince = time.Time{}
	}
}

// lastActivity returns when the last job of a build has ended. Skipped jobs do not count, nor do jobs that
// never waited for a node and were rejected or canceled with others, nor attempts that a restore has lost.
func (tx *txn) lastActivity(b *Build) instant {
	last := instant{at: cmp.Or(b.StartedAt, b.CreatedAt)}
	each(tx.jobs.Root(), b.ID.key(), func(j *Job) {
		waited := !j.QueuedAt.IsZero() && !j.EndedAt.IsZero() && !j.QueuedAt.Equal(j.EndedAt)
		counts := j.Status != Skipped && (j.Status != Canceled || j.CanceledAlone || waited)
		if counts && j.end().compare(last) > 0 {
			last = j.end()
		}
		if n := len(j.Attempts); n > 0 && j.Attempts[n-1].end().compare(last) > 0 && !j.lostToInterruption() {
			last = j.Attempts[n-1].end() // a retry resets the job's own times
		}
	})
	return last
}

// hasPlacedJob reports whether a job of b has started and not ended. In a build that awaits approval, it waits at a
// manual step or for another build.
func hasPlacedJob(get jobLookup, b *Build) bool {
	for seq := range b.Jobs {
		if j, _ := get(JobID{Build: b.ID, Seq: seq}.key()); j.Status.Placed() {
			return true
		}
	}
	return false
}

// nothingRan reports whether no job of a build has run, is running or is queued to run. Plan jobs do not count.
func nothingRan(get jobLookup, b *Build) bool {
	for seq := range b.Jobs {
		if j, _ := get(JobID{Build: b.ID, Seq: seq}.key()); j.lastRun().doesWork() {
			return false
		}
	}
	return true
}

// doesWork reports whether the job runs a step or starts a build, has done so, or has the result of a job that did.
func (j *Job) doesWork() bool {
	if ended, ok := j.stepsBeforeApproval(); ok {
		return slices.ContainsFunc(ended, runsWithoutFailure)
	}
	return !j.prepares() && j.Status != Skipped && !j.unreleased() && !j.SkipsAllSteps()
}

// unreleased reports whether the job waits for an approval or a dependency, or was canceled for lack of one. A job
// whose step was rejected has failed instead, and a blocking job counts as canceled.
func (j *Job) unreleased() bool {
	rejected := j.Status == Canceled && j.Cause == CauseRejected
	return j.Status == Blocked || j.Status == Held || (rejected || j.Cause == CauseNeeds) && !j.blocksCommit()
}

// SkipsAllSteps reports whether the job has steps, and their conditions exclude all of them.
func (j *Job) SkipsAllSteps() bool {
	if a, _ := j.Current(); j.Status == Passed && j.Spec != nil && j.Spec.Runtime != nil && a.ranNoStep() {
		return true // the supervisor has evaluated some of them
	}
	return j.Spec != nil && len(j.Spec.Steps) > 0 && !slices.ContainsFunc(j.Spec.Steps, runsWithoutFailure)
}

// runsWithoutFailure reports whether a step runs if no other step of its job fails.
func runsWithoutFailure(s pipeline.Step) bool {
	return s.Skip == "" && s.When.On != pipeline.Never && s.When.On != pipeline.OnFailure
}

// hasFailed reports whether the job has failed or errored, and allow_failure does not permit that.
func (j *Job) hasFailed() bool { return (j.Status == Failed || j.Status == Errored) && !j.Allowed() }

// prepares reports whether the job only provides the input of other jobs.
func (j *Job) prepares() bool { return j.Kind == KindPlan || j.Spec.Auxiliary }

// blocksCommit reports whether the commit cannot pass without the job, even if that needs an approval.
func (j *Job) blocksCommit() bool { return j.Spec != nil && j.declared().Spec.Blocking }
