package fsm

import (
	"fmt"
	"slices"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

func (tx *txn) assignJob(c *AssignJob) error {
	j, ok := tx.jobs.Get(c.Job.key())
	if !ok {
		return ErrUnknownJob
	}
	if j.Status != Queued || c.N != len(j.Attempts)+1 || j.IsTrigger() {
		return ErrNotQueued
	}
	n, ok := tx.nodes.Get([]byte(c.Node))
	if !ok {
		return ErrUnknownNode
	}
	if n.Incarnation != c.Incarnation || n.Drained || !tx.admits(n, j) {
		return ErrNodeChanged
	}
	// A plan job reserves nothing, so it can start on a node that is overcommitted, for example because its capacity
	// shrank. State versions before 5 reject that.
	if !n.Fits(j.Request()) && (j.Kind != KindPlan || tx.version < stateversion.Replacement) {
		return ErrNoRoom
	}
	if tx.waitsForGroup(j) {
		return ErrGroupFull
	}
	if tx.orderWait(j) != "" {
		return ErrGroupFull
	}
	if tx.holdForHost(j, n) {
		return nil
	}

	next := *j
	next.Status = Assigned
	next.NotBefore = time.Time{}
	next.WaitsUntil = time.Time{}
	next.StartsOnce = tx.policy().startsOnce(j)
	next.Checkpoints = j.resumableCheckpoints()
	if _, privileged := tx.policy().privileges(tx.buildOf(j), j); privileged {
		next.Privileged = true
	}
	next.Attempts = append(slices.Clip(j.Attempts), Attempt{
		N: c.N, Node: c.Node, Incarnation: c.Incarnation, Token: Token{Epoch: tx.epoch, Index: tx.index},
		Status: Assigned, AssignedAt: tx.now, Resources: j.Sized, MemoryLimit: j.MemoryLimit,
		Preparing: c.Preparing,
	})
	if n.Worker != nil {
		next.Attempts[c.N-1].WorkerName = n.Name
		tx.recordWorkerJob(n, j)
	}
	tx.reserve(c.Node, j.Request(), 1)
	tx.putJob(&next)
	tx.emitJob(tx.startBuild(&next), &next)
	tx.recordAttempt(&next, TimelineAssigned)
	return nil
}

// startBuild updates and returns the build of a job that has left the queue.
func (tx *txn) startBuild(j *Job) *Build {
	b := tx.acquireBuildSlot(tx.buildOf(j), j)
	if b.StartedAt.IsZero() {
		started := *b
		started.StartedAt, started.Status = tx.now, Running
		tx.putBuild(&started)
		tx.emitBuild(&started)
		b = &started
	}
	return b
}

// CountsAsPassed reports whether an ended job counts as passed for its dependents and its build. A canceled or
// rejected job never does.
func (j *Job) CountsAsPassed() bool { return j.Status == Passed || j.Allowed() }

// Allowed reports whether the job failed or errored and allow_failure permits that. The result depends only on the
// plan, so all node versions that can read the plan agree.
func (j *Job) Allowed() bool {
	switch {
	case j.Spec == nil, j.Cause == CauseNeedsNotRun:
		return false
	case j.Status == Failed:
		return j.Spec.AllowFailure
	default:
		return j.Status == Errored && j.Spec.AllowFailure && j.Spec.AllowErrors
	}
}

// Request returns the resources that the job reserves on its node. A plan job reserves none, because it is short and
// runs no user code.
func (j *Job) Request() pipeline.Resources {
	if j.Spec == nil {
		return pipeline.Resources{}
	}
	if j.Sized != nil {
		return *j.Sized
	}
	return j.Spec.Resources
}

func (tx *txn) startAttempt(c *StartAttempt) error {
	if c.Ready {
		return tx.endPreparation(c.Ref)
	}

	j, a, err := tx.attempt(c.Ref)
	if err != nil || a.Status.Terminal() {
		return err
	}
	if a.Status != Assigned {
		if !slices.Equal(a.Waiting, c.Waiting) {
			a.Waiting = c.Waiting
			tx.putJob(j)
		}
		return nil // a duplicate report is not an error
	}
	a.Waiting = c.Waiting
	a.Preparing = false
	a.Status, a.StartedAt = Running, tx.now
	j.Status = Running
	if j.StartedAt.IsZero() {
		j.StartedAt = tx.now
	}
	tx.putJob(j)
	tx.emitJob(tx.buildOf(j), j)
	tx.recordAttempt(j, TimelineStarted)
	tx.recordDeployment(j)

	if j.Kind == KindRun { // a plan job reports its start before it fetches
		tx.recordGoodStart(j, a)
	}
	return nil
}

func (tx *txn) finishAttempt(c *FinishAttempt) error {
	if err := checkOutcome(c, tx.endsFollowUp(c)); err != nil {
		return err
	}
	j, a, err := tx.attempt(c.Ref)
	switch {
	case err != nil:
		return err
	case !a.Status.Terminal():
		tx.recordAttempt(j, TimelineFinished)
		if a.Moved != "" && c.Outcome.Status == Canceled && j.CanceledBy == "" {
			tx.endMoved(j, a, c.Outcome)
			return nil
		}
		if !tx.followHead(j, a, c.Outcome) && !tx.discardPlanAfterRun(j, a, c.Outcome) {
			tx.endAttempt(j, a, tx.skipIfNoPipeline(j, c.Outcome))
		}
	case a.Status != c.Outcome.Status || a.Cause != c.Outcome.Cause:
		return ErrStale // the attempt was declared lost before this report arrived
	}
	return nil // a duplicate report is not an error
}

// checkOutcome rejects an outcome that no node of this version would send.
func checkOutcome(c *FinishAttempt, isFollowUp bool) error {
	o := &c.Outcome
	isFirstPlan := c.Ref.Job.Seq == 0
	isPlan := isFirstPlan || isFollowUp
	switch {
	case !o.Status.Terminal():
		return fmt.Errorf("%w: attempt %s finished with the non-terminal status %q", ErrInvalid, c.Ref, o.Status)
	case o.Plan != nil && (!isPlan || o.Status != Passed):
		return fmt.Errorf("%w: attempt %s returned jobs but is not a passed plan job", ErrInvalid, c.Ref)
	case isPlan && o.Status == Passed && (o.Plan == nil || isFirstPlan && len(o.Plan.Jobs) == 0 && !o.NoPipeline):
		return fmt.Errorf("%w: plan job %s returned no jobs", ErrInvalid, c.Ref)
	}
	return nil
}

func (tx *txn) loseAttempt(c *LoseAttempt) error {
	j, a, err := tx.attempt(c.Ref)
	if err != nil || a.Status.Terminal() || c.IfPreparing && !a.Preparing {
		return err
	}
	if c.NeverStarted && a.Status == Assigned && j.CanceledBy == "" {
		a.Status, a.Message, a.EndedAt = Canceled, c.Message, tx.now
		a.EndIndex = tx.endIndex()
		tx.release(j, a)
		tx.recordAttempt(j, TimelineReturned)
		tx.queue(j)
		return nil
	}

	o := Outcome{Status: Errored, Cause: CauseNodeLost, Message: c.Message, Unstarted: a.Preparing}
	if j.StartsOnce && !j.Exclusive() && !c.NeverStarted && !a.Preparing {
		o.Message += "; the job may still be running there"
	}

	tx.recordAttempt(j, TimelineLost)
	tx.endAttempt(j, a, o)
	return nil
}

// attempt returns a modifiable copy of the job that ref names, and its current attempt. It returns ErrStale unless
// the number and token in ref match the current attempt.
func (tx *txn) attempt(ref AttemptRef) (*Job, *Attempt, error) {
	j, ok := tx.jobs.Get(ref.Job.key())
	if !ok {
		return nil, nil, ErrStale // its build has been pruned
	}
	a, ok := j.Current()
	if !ok || a.N != ref.N || a.Token != ref.Token {
		return nil, nil, ErrStale
	}
	next := *j
	next.Attempts = slices.Clone(j.Attempts)
	return &next, &next.Attempts[len(next.Attempts)-1], nil
}

// expireAttempt ends an attempt that its node has let run past its timeout. A job that fails on a node loss
// is not retried, because the attempt may still be running.
func (tx *txn) expireAttempt(c *ExpireAttempt) error {
	j, a, err := tx.attempt(c.Ref)
	if err != nil || a.Status.Terminal() {
		return err
	}
	o := Outcome{Status: Failed, Cause: CauseTimeout, Message: c.Message}
	tx.recordAttempt(j, TimelineExpired)
	tx.recordEnd(j, a, &o)
	if j.FailsOnNodeLoss() || !tx.requeueForRetry(j, &o) {
		tx.conclude(j, o)
	}
	return nil
}

// endAttempt records an attempt's outcome, then requeues or ends its job.
func (tx *txn) endAttempt(j *Job, a *Attempt, o Outcome) {
	tx.limitRunArtifacts(j, &o)
	tx.recordEnd(j, a, &o)
	if !tx.requeueForRetry(j, &o) {
		tx.deleteArtifacts(j, o.DeletedArtifacts)
		tx.conclude(j, o)
	}
}

func (tx *txn) recordEnd(j *Job, a *Attempt, o *Outcome) {
	a.Status, a.Cause, a.ExitCode, a.Message = o.Status, o.Cause, o.ExitCode, o.Message
	a.Steps, a.LogBytes, a.EndedAt = o.Steps, o.LogBytes, tx.now
	a.EndIndex = tx.endIndex()
	o.Artifacts = tx.withExpiry(o.Artifacts)
	a.Waiting = nil
	tx.clearVerdict(j) // there is one if the attempt waited at a manual step
	j.recordCheckpoints(a, o)
	a.PeakMemory, a.CPUTime, a.Tests, a.Artifacts = o.PeakMemory, o.CPUTime, tx.trimReport(j, o.Tests), o.Artifacts
	a.Throttled, a.LogOneCopy, a.LogUnwritten = o.Throttled, o.LogOneCopy, o.LogUnwritten
	a.Coverage = tx.trimCoverage(j, o.Coverage)
	a.BuildCache = o.BuildCache
	a.EnvironmentURL = o.EnvironmentURL
	a.MemoryShortage = o.MemoryShortage && o.Cause == CauseNodeLost && tx.version >= stateversion.SafeDefaults
	tx.recordStartResult(j, a, o)
	tx.recordUsage(j, a)
	tx.release(j, a)
	tx.recordDurations(j, o.Durations)
}

// requeueForRetry requeues a job whose attempt has ended, if the retry policy allows it, and reports whether it did.
func (tx *txn) requeueForRetry(j *Job, o *Outcome) bool {
	failure := o
	if o.Permanent && o.Cause == CauseEngine && hasUntriedNode(j, tx.nodesAdmitting(j), true) {
		failure = &Outcome{Status: o.Status, Cause: o.Cause} // another node's engine may have other settings
	}

	wait, again := retry(j, failure, tx.version)
	if a, _ := j.Current(); a.FailedStart != "" {
		wait, again = tx.retryStart(j, &a)
	}
	if tx.retriesOOM(j, failure) {
		wait, again, j.RetriedOOM = 0, true, true
	}
	if !again || o.Status == Passed || j.CanceledBy != "" || tx.refuseRerun(j, o) {
		return false
	}

	j.WaitsUntil = tx.outageWait(j)
	j.NotBefore = time.Time{}
	if wait > 0 {
		j.NotBefore = tx.now.Add(wait)
	}
	tx.queue(j)
	return true
}

// conclude ends a job with the outcome of its last attempt, or as canceled if a cancellation was requested.
func (tx *txn) conclude(j *Job, o Outcome) {
	if j.Overtaken != "" && !j.CanceledAlone {
		o = j.overtakenOutcome()
	} else if j.FailedSibling != "" {
		o = failFastOutcome(j, o)
	} else if j.CanceledBy != "" && (o.Status != Passed || o.Plan != nil || o.Generated != nil || j.CanceledAlone) {
		o = canceledOutcome(j.CanceledBy, j.ReplacedBy)
	} else if o.Cause == CauseNodeLost && j.Losses() >= maxNodeLosses {
		o.Message = msgQuarantined.format(tx.version, j.Losses(), o.Message)
	}
	switch {
	case j.IsFollowUp():
		tx.concludeFollowUp(j, o)
	case j.Kind == KindPlan && tx.buildOf(j).Replans:
		tx.concludeReplan(j, o)
	case j.Kind == KindPlan:
		tx.concludePlan(j, o)
	default:
		tx.concludeRun(j, o)
	}
}

// endJob sets a job's terminal status and unblocks or ends its dependents. If it was the last open job, endJob also
// ends the build.
func (tx *txn) endJob(j *Job, o Outcome) {
	o = tx.gateOutcome(j, o)
	j.Status, j.Cause, j.Message, j.EndedAt = o.Status, o.Cause, o.Message, tx.now
	j.EndIndex = tx.endIndex()
	tx.putJob(j)
	b := *tx.buildOf(j)
	b.Open--
	b.NotRunHere = tx.countNotRunHere(&b, j)
	tx.putBuild(&b)
	tx.emitJob(&b, j)
	tx.recordJob(j, TimelineEnded)
	tx.recordDeployment(j)
	tx.dirtyBuilds = append(tx.dirtyBuilds, b.ID)
	tx.endedJobs = append(tx.endedJobs, j.ID)
	tx.noteEnded(j)
	if j.ID.Seq != 0 {
		tx.wakeDependents(&b, j)
		tx.cancelSiblings(j)
	}
	if last := tx.buildOf(j); last.Open == 0 && !last.Status.Terminal() {
		tx.endBuild(last)
	}
}
