package fsm

// This file holds the jobs that could publish by accident. job_publish.go decides which jobs can publish.

import (
	"slices"
	"time"
)

func (j *Job) isDoubted() bool {
	spec := j.declared().Spec
	return spec != nil && spec.Doubted
}

// isDoubtedRun reports whether a job may have caused the event of a run, and no user has approved a job of the run since.
func isDoubtedRun(run []*Job) bool {
	isApproved := func(j *Job) bool { return j.ApprovedBy != "" }
	return slices.ContainsFunc(run, (*Job).isDoubted) && !slices.ContainsFunc(run, isApproved)
}

// copyMarks makes a new job of b inherited or doubted if the job that has added it is, or the run that b follows.
func (tx *txn) copyMarks(b *Build, j *Job) {
	parent, hasParent := tx.jobs.Get(JobID{Build: b.ID, Seq: j.Parent}.key())
	if hasParent && parent.isInherited() || b.Source != nil && b.Source.Inherited {
		j.Spec = new(*j.Spec)
		j.Spec.Inherited = true
	}
	if hasParent && parent.isDoubted() || b.Source != nil && b.Source.Doubted {
		j.Spec = new(*j.Spec)
		j.Spec.Doubted = true
	}
}

// mayPublishByAccident reports whether j may repeat a deployment, or publish older files.
func (tx *txn) mayPublishByAccident(j *Job) bool {
	mayRepeat := j.isDoubted() && tx.policy().publishesUnapproved(tx.buildOf(j), j, tx.withPools(tx.Nodes()))
	return mayRepeat || tx.mayPublishOlder(j)
}

// ensureApproval makes a job manual unless it requires an approval already. It then also blocks the commit if it may be a
// test, or may have failed on the default branch.
func (j *Job) ensureApproval() {
	if !j.RequiresApproval() {
		j.Spec = new(*j.Spec)
		j.Spec.When.Manual = true
		j.Spec.Blocking = j.Spec.Inherited || j.Environment() == ""
	}
}

// holdQueued makes a queued job that has not run await approval.
func (tx *txn) holdQueued(j *Job) {
	j.QueuedAt = time.Time{}
	tx.dirtyBuilds = append(tx.dirtyBuilds, j.ID.Build)
	tx.holdForApproval(j)
}

// holdForHost holds a queued job instead of assigning it to n, if the access that n gives makes an approval necessary.
// The node may have joined after the job was queued.
func (tx *txn) holdForHost(queued *Job, n *Node) (isHeld bool) {
	if !n.givesHostAccess() || queued.Kind != KindRun || queued.ApprovedBy != "" || len(queued.runAttempts()) > 0 {
		return false
	}

	j := *queued
	switch {
	case tx.buildOf(&j).Interrupted && tx.mayPublish(&j):
		tx.holdInterrupted(&j)
	case tx.mayPublishByAccident(&j):
		tx.holdQueued(&j)
	default:
		return false
	}
	return true
}
