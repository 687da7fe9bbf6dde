package fsm

import (
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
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
	case tx.endIfNotRunHere(j, r):
	case r == unrunnable:
		tx.endJob(j, tx.promotionOutcome(j, o))
	case r == runnable && (tx.skipIfRepeated(j) || tx.withhold(j)):
	case r == runnable && (tx.endIfDeadlocked(j) || tx.endIfInvalid(j)):
	case r == runnable && j.Spec.Deferred != nil:
		tx.queueFollowUp(j)
	case r == runnable && tx.refuseJob(j):
	case r == runnable && tx.needsConfirmation(j):
		tx.holdInterrupted(j)
	case r == runnable && tx.carriesRestoredChanges(j) && tx.mayChangeOtherSystems(j):
		tx.holdForRestoredChanges(j)
	case r == runnable && (j.RequiresApproval() || tx.mayPublishByAccident(j)):
		tx.holdForApproval(j)
	case r == runnable:
		tx.queue(j)
	}
}

func (tx *txn) holdForApproval(j *Job) {
	j.ensureApproval()
	j.Status = Held
	tx.putJob(j)
	tx.emitJob(tx.buildOf(j), j)
	tx.recordJob(j, TimelineHeld)
	tx.endOlderHeld(j)
}

// wakeDependents advances the jobs that were blocked on a job that has ended.
func (tx *txn) wakeDependents(b *Build, ended *Job) {
	for _, dependent := range dependents(collect(&tx.jobs, b.ID.key()), ended, tx.version) {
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

	unmet, open := unmetNeed(get, j, j.Spec.When.On, version)
	switch {
	case unmet != nil:
		return unrunnable, unmetNeedOutcome(unmet, version)
	case open:
		return needsPending, Outcome{}
	case j.Spec.When.On == pipeline.OnFailure && !anyFailed(get, j):
		return unrunnable, Outcome{Status: Skipped, Message: msgNoDependencyFailed.format(version)}
	}

	if except := j.declared().Spec.When.Except; except != 0 {
		if need, state := canceledNeed(get, j, version); state&except != 0 {
			return unrunnable, unmetNeedOutcome(need, version)
		}
	}
	return runnable, Outcome{}
}

// unmetNeed returns a dependency that keeps a job of narwhal.yml from running, if on requires success. Otherwise it
// reports whether a dependency is still open. An inherited dependency is optional.
func unmetNeed(get jobLookup, j *Job, on pipeline.RunOn, version uint) (unmet *Job, open bool) {
	checked := "" // the last matrix that was found to have other jobs than skipped ones
	for need := range dependencies(get, j, version) {
		switch {
		case need == nil || !need.Status.Terminal():
			open = true
		case on != pipeline.OnSuccess, need.CountsAsPassed():
		case need.Status == Skipped && (j.Spec.NeedOf(need.Spec).Optional || !j.needs(need.ID.Seq)):
		case version < stateversion.SafeDefaults || !need.isSkippedCombination():
			return need, false
		case need.declared().Spec.Of != checked:
			checked = need.declared().Spec.Of
			if skipsWholeMatrix(get, j, checked) {
				return need, false
			}
		}
	}
	return nil, open
}

// canceledNeed returns a dependency that makes cancelled() true for a job of narwhal.yml, and the resulting state. That
// is one that was canceled, rejected or replaced, and not only stopped by another job's result. It returns nil and 0 if
// there is none.
func canceledNeed(get jobLookup, j *Job, version uint) (*Job, jobspec.States) {
	need := findDependency(get, j, func(need *Job) bool {
		return need.Status == Canceled && need.Cause != CauseNeeds && need.Cause != CauseFailFast
	})
	switch {
	case need == nil || version < stateversion.SafeDefaults:
		return nil, 0
	case anyFailed(get, j):
		return need, jobspec.CanceledAndFailed
	}
	return need, jobspec.Canceled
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
func anyFailed(get jobLookup, j *Job) bool { return findDependency(get, j, (*Job).hasFailed) != nil }

// NeedFailed reports whether one of the job's direct or indirect dependencies has failed.
func (s *State) NeedFailed(j *Job) bool { return anyFailed(s.jobs.Get, j) }
