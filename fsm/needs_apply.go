package fsm

import (
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

// readiness says whether a job's dependencies allow it to run.
type readiness int

const (
	needsPending readiness = iota // depends on jobs that have not ended
	runnable
	unrunnable // its condition can no longer be met
)

// advanceBlocked queues, holds or ends a blocked job according to the statuses of its dependencies. It does nothing
// while the outcome depends on a job that has not ended.
func (tx *txn) advanceBlocked(j *Job) {
	switch r, o := checkNeeds(tx.jobs.Get, j, tx.version); {
	case r == unrunnable:
		tx.endJob(j, o)
	case r == runnable && (tx.endIfDeadlocked(j) || tx.endIfInvalid(j)):
	case r == runnable && j.Spec.Deferred != nil:
		tx.queueFollowUp(j)
	case r == runnable && tx.refuseJob(j):
	case r == runnable && tx.needsConfirmation(j):
		tx.holdInterrupted(j)
	case r == runnable && j.RequiresApproval():
		j.Status = Held
		tx.putJob(j)
		tx.emitJob(tx.buildOf(j), j)
		tx.recordJob(j, TimelineHeld)
		tx.endOlderHeld(j)
	case r == runnable:
		tx.queue(j)
	}
}

// wakeDependents advances the jobs that were blocked on a job that has ended.
func (tx *txn) wakeDependents(b *Build, ended *Job) {
	for _, dependent := range dependents(collect(tx.jobs, b.ID.key()), ended, tx.version) {
		j, _ := tx.jobs.Get(dependent.ID.key()) // advancing an earlier job may have changed it
		if j.Status != Blocked {
			continue
		}
		next := *j
		tx.advanceBlocked(&next)
		if c, ok := next.Group(); ok && !c.PerBuild && next.Status == Queued && tx.version >= stateversion.Replacement {
			tx.cancelInProgress(tx.buildOf(&next), &next)
		}
	}
}

// jobLookup returns the job with the given key.
type jobLookup func(key []byte) (*Job, bool)

// buildLookup returns the build with the given key.
type buildLookup func(key []byte) (*Build, bool)

// checkNeeds evaluates a job's When.On against the statuses of its dependencies. If the job is unrunnable, it also
// returns the job's outcome.
func checkNeeds(get jobLookup, j *Job, version uint) (readiness, Outcome) {
	if j.workflow() != nil {
		return checkWorkflowNeeds(get, j, version)
	}
	open := false
	for need := range dependencies(get, j, version) {
		switch {
		case need == nil || !need.Status.Terminal():
			open = true
		case j.Spec.When.On == pipeline.OnSuccess && !j.satisfiedBy(need):
			return unrunnable, unmetNeedOutcome(need, version)
		}
	}
	switch {
	case open:
		return needsPending, Outcome{}
	case j.Spec.When.On == pipeline.OnFailure && !anyFailed(get, j, make(map[uint32]bool)):
		return unrunnable, Outcome{Status: Skipped, Message: msgNoDependencyFailed.format(version)}
	}
	return runnable, Outcome{}
}

// satisfiedBy reports whether an ended dependency lets a job run that requires success. An inherited dependency is
// optional.
func (j *Job) satisfiedBy(need *Job) bool {
	if need.Status == Skipped {
		return j.Spec.NeedOf(need.Spec).Optional || !j.needs(need.ID.Seq)
	}
	return need.CountsAsPassed()
}

// block makes a job wait for its dependencies again.
func (tx *txn) block(j *Job) {
	j.Status = Blocked
	tx.putJob(j)
	tx.emitJob(tx.buildOf(j), j)
	tx.recordJob(j, timelineBlocked)
	tx.dirtyBuilds = append(tx.dirtyBuilds, j.ID.Build)
}

// unmetNeedOutcome returns the outcome of a job that required need to pass.
func unmetNeedOutcome(need *Job, version uint) Outcome {
	if need.Status == Skipped {
		return Outcome{Status: Skipped, Message: msgDependencySkipped.format(version, need.Name)}
	}
	return Outcome{Status: Canceled, Cause: CauseNeeds, Message: msgDependencyFailed.format(version, need.Name, need.Status)}
}

// anyFailed reports whether any direct or transitive dependency of j failed. A job in between may have been canceled
// because of that failure, or may have passed despite it.
func anyFailed(get jobLookup, j *Job, seen map[uint32]bool) bool {
	for _, seq := range j.Needs {
		if seen[seq] {
			continue
		}
		seen[seq] = true
		need, ok := get(JobID{Build: j.ID.Build, Seq: seq}.key())
		if !ok {
			continue
		}
		if need.hasFailed() || anyFailed(get, need, seen) {
			return true
		}
	}
	return false
}

// NeedFailed reports whether one of the job's direct or indirect dependencies has failed.
func (s *State) NeedFailed(j *Job) bool { return anyFailed(s.jobs.Get, j, make(map[uint32]bool)) }
