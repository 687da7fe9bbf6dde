package fsm

// This file cancels the run of a workflow. As on GitHub, each job's condition is tested again with cancelled() being
// true, and the jobs for which it holds still run.

import (
	"slices"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// runCancel records who canceled the run of a job's workflow.
type runCancel struct {
	By         string  `json:"by"`
	ReplacedBy BuildID `json:"replaced_by,omitempty"`
}

func (c *runCancel) outcome() Outcome { return canceledOutcome(c.By, c.ReplacedBy) }

// cancelRun records a cancellation in the open workflow jobs among jobs, and returns those that continue. The caller
// must stop the others. Stopping a job advances its dependents, so all must have the record before that.
func (tx *txn) cancelRun(jobs []*Job, c *runCancel) (continues seqSet) {
	for _, j := range jobs {
		if j.workflow() == nil || j.Status.Terminal() || j.RunCanceled != nil {
			continue
		}
		next := *j
		next.RunCanceled = c
		tx.putJob(&next)
		if tx.survivesCancel(&next) {
			continues.add(j.ID.Seq)
		}
	}
	return continues
}

// survivesCancel reports whether a job may still run although its run is canceled. Nothing runs of a workflow that is
// still waiting for its concurrency group, and a canceled run asks for no approval.
func (tx *txn) survivesCancel(j *Job) bool {
	w := j.workflow()
	if w.RunsIf&(jobspec.Canceled|jobspec.CanceledAndFailed) == 0 || j.lacksApproval() {
		return false
	}
	if g, waits := tx.buildOf(j).nextGate(j.declared()); waits && g.holder == w.File {
		return false
	}
	r, _ := checkWorkflowNeeds(tx.jobs.Get, j, tx.version)
	return r != unrunnable
}

// lacksApproval reports whether the job needs an approval that it does not have. A placeholder needs none itself.
func (j *Job) lacksApproval() bool {
	return j.RequiresApproval() && j.ApprovedBy == "" && j.Spec.Deferred == nil
}

// inStopOrder returns the jobs of a build with the blocked jobs of workflows first. Otherwise, stopping one job could
// let a dependent with a condition such as always() advance before it is stopped too.
func (tx *txn) inStopOrder(b BuildID) []*Job {
	var blocked, others []*Job
	each(tx.jobs.Root(), b.key(), func(j *Job) {
		if j.workflow() != nil && j.Status == Blocked {
			blocked = append(blocked, j)
		} else {
			others = append(others, j)
		}
	})
	return slices.Concat(blocked, others)
}

// stopSurvivors cancels the jobs that still run in a canceled build.
func (tx *txn) stopSurvivors(b *Build, by string) {
	for _, old := range tx.inStopOrder(b.ID) {
		if j, _ := tx.jobs.Get(old.ID.key()); !j.Status.Terminal() && j.CanceledBy == "" {
			tx.recordCancel(b.ID, j.ID.Seq, 0)
			tx.stopJob(j, by, 0)
		}
	}
}

// withRunCancel returns an ended job as it counts for its build. A canceled run does not pass, even if its jobs do.
func (j *Job) withRunCancel() *Job {
	if j.RunCanceled == nil || !j.CountsAsPassed() && j.Status != Skipped {
		return j
	}
	o, canceled := j.RunCanceled.outcome(), *j
	canceled.Status, canceled.Cause, canceled.Message = o.Status, o.Cause, o.Message
	return &canceled
}

// withoutRunCancel returns the job as a retry would see it.
func (j *Job) withoutRunCancel() *Job {
	next := *j
	next.RunCanceled = nil
	return &next
}
