package fsm

import "github.com/codepr/narwhal/pipeline"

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
	case r == runnable && tx.endIfDeadlocked(j):
	case r == runnable && j.Spec.Deferred != nil:
		tx.queueFollowUp(j)
	case r == runnable && tx.refuseJob(j):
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
	for seq := range b.Jobs {
		j, ok := tx.jobs.Get(JobID{Build: b.ID, Seq: seq}.key())
		if !ok || j.Status != Blocked || !j.needs(ended.ID.Seq) {
			continue
		}
		next := *j
		tx.advanceBlocked(&next)
		if c, ok := next.Group(); ok && !c.PerBuild && next.Status == Queued && tx.version >= 5 { // added in state version 5
			tx.cancelInProgress(tx.buildOf(&next), &next)
		}
	}
}

// jobLookup returns the job with the given key.
type jobLookup func(key []byte) (*Job, bool)

// checkNeeds evaluates a job's When.On against the statuses of its dependencies. If the job is unrunnable, it also
// returns the job's outcome.
func checkNeeds(get jobLookup, j *Job, version uint) (readiness, Outcome) {
	open := false
	for _, seq := range j.Needs {
		need, ok := get(JobID{Build: j.ID.Build, Seq: seq}.key())
		switch {
		case !ok || !need.Status.Terminal():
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

// satisfiedBy reports whether an ended dependency lets a job run that requires success.
func (j *Job) satisfiedBy(need *Job) bool {
	return need.CountsAsPassed() || need.Status == Skipped && j.Spec.NeedOf(need.Spec).Optional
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
		if failed := need.Status == Failed || need.Status == Errored; failed && !need.CountsAsPassed() || anyFailed(get, need, seen) {
			return true
		}
	}
	return false
}

// NeedFailed reports whether one of the job's direct or indirect dependencies has failed.
func (s *State) NeedFailed(j *Job) bool { return anyFailed(s.jobs.Get, j, make(map[uint32]bool)) }
