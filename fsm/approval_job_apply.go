package fsm

import (
	"cmp"
	"time"
)

// Limits on the jobs that await approval. Every push can add one, and most are never approved or rejected.
const (
	maxHeld         = 20 // per job name and ref
	approvalTimeout = 30 * 24 * time.Hour
)

// decideJob approves or rejects a held job. Repeating a decision is not an error, because a client retries if it
// gets no response.
func (tx *txn) decideJob(c *DecideJob) error {
	old, ok := tx.jobs.Get(c.Job.key())
	if !ok {
		return ErrUnknownJob
	}
	if decidedBy := old.RejectedBy; old.Status != Held {
		if c.Approve {
			decidedBy = old.ApprovedBy
		}
		if decidedBy != "" && decidedBy == c.By {
			return nil
		}
		return ErrNotHeld
	}
	j := *old
	j.Comment = c.Comment
	j.Message = "" // the reason of a hold
	if j.Kind == KindPlan {
		return tx.decideFork(j, c)
	}
	event := AuditEvent{Did: AuditJobApproved, By: c.By, On: j.ID.String(), Repo: j.Repo, Build: j.ID.Build}
	event.Comment = c.Comment
	if !c.Approve {
		event.Did = AuditJobRejected
		tx.audit(event)
		j.RejectedBy = c.By
		tx.recordJob(&j, TimelineRejected)
		tx.endJob(&j, Outcome{Status: Canceled, Cause: CauseRejected, Message: "rejected by " + c.By})
		return nil
	}
	if err := tx.checkApproval(old); err != nil {
		return err
	}
	j.Rollback = cmp.Or(tx.newRollback(c.Rollback, j.Repo, c.By), j.Rollback)
	if err := tx.checkRollback(&j, "approve"); err != nil {
		return err
	}
	j.Requested = tx.present().Audit
	tx.audit(event)
	j.ApprovedBy, j.NeedsApprover = c.By, j.NeedsApprover || tx.policy().needsApprover(old)
	tx.recordJob(&j, TimelineApproved)
	tx.queue(&j)
	tx.dirtyBuilds = append(tx.dirtyBuilds, j.ID.Build)
	tx.cancelInProgress(tx.buildOf(&j), &j)
	return nil
}

// endOlderHeld cancels the oldest held job with j's name and ref if there are now more than maxHeld.
func (tx *txn) endOlderHeld(j *Job) {
	own, p := tx.buildOf(j), tx.policy()
	commit := own.Commit
	var oldest *Job
	n := 0
	tx.eachLive(func(b *Build) bool {
		if b.Commit.Repo != commit.Repo || b.Commit.Ref != commit.Ref {
			return true
		}
		if own.yieldsTo(b) || commit.Activity != nil && p.trust(b).outranks(p.trust(own)) {
			return true
		}
		for _, held := range tx.heldJobs(b) {
			if held.Name != j.Name {
				continue
			}
			if n++; oldest == nil {
				oldest = held
			}
		}
		return true
	})
	if n > maxHeld {
		next := *oldest
		tx.recordJob(&next, TimelineRejected)
		tx.endJob(&next, Outcome{Status: Canceled, Cause: CauseRejected,
			Message: msgTooManyHeld.format(tx.version, maxHeld, commit.Ref)})
	}
}

// expireHeld cancels the held jobs of builds that are older than approvalTimeout.
func (tx *txn) expireHeld() {
	var expired []*Job
	tx.eachLive(func(b *Build) bool {
		if tx.settledAge(b.CreatedAt) <= approvalTimeout {
			return b.CreatedAt.After(tx.now) // all later builds are newer, unless the clock was ahead
		}
		expired = append(expired, tx.heldJobs(b)...)
		return true
	})
	for _, old := range expired {
		if j, ok := tx.jobs.Get(old.ID.key()); ok && j.Status == Held { // canceling an earlier job may have ended it
			next := *j
			tx.recordJob(&next, TimelineRejected)
			tx.endJob(&next, Outcome{Status: Canceled, Cause: CauseRejected, Message: msgApprovalExpired.format(tx.version)})
		}
	}
}

// eachLive calls visit for each build that has not ended, oldest first, until visit returns false.
func (tx *txn) eachLive(visit func(*Build) bool) {
	it := tx.live.Root().Iterator()
	for key, _, ok := it.Next(); ok; key, _, ok = it.Next() {
		if b, found := tx.builds.Get(key); found && !visit(b) {
			return
		}
	}
}

// heldJobs returns the jobs of a build that await approval.
func (tx *txn) heldJobs(b *Build) (list []*Job) {
	for seq := range b.Jobs {
		if j, ok := tx.jobs.Get(JobID{Build: b.ID, Seq: seq}.key()); ok && j.Status == Held {
			list = append(list, j)
		}
	}
	return list
}
