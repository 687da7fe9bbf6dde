package fsm

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// triggerKeyPrefix starts the Build.Key of a downstream build.
const triggerKeyPrefix = "trigger:"

func (tx *txn) triggerBuild(c *TriggerBuild) Result {
	j, ok := tx.jobs.Get(c.Job.key())
	switch {
	case !ok || !j.IsTrigger():
		return Result{Err: ErrUnknownJob}
	case j.Downstream != 0:
		return Result{Build: j.Downstream, Known: true}
	case j.Status != Queued:
		return Result{Err: ErrNotQueued}
	case c.Delayed:
		tx.recordTriggerDelay(j)
		return Result{}
	case c.Cause == "" && c.Commit.Repo != j.Spec.Trigger.Repo:
		return Result{Err: fmt.Errorf("%w: job %s does not trigger %s", ErrInvalid, j.ID, c.Commit.Repo)}
	}
	if tx.waitsForGroup(j) {
		return Result{Err: ErrGroupFull}
	}
	id, failure := tx.addDownstream(j, c)
	j, _ = tx.jobs.Get(c.Job.key())
	next := *j
	switch {
	case j.Status.Terminal(): // adding a build expires approvals, which can let a newer build replace the job
		tx.stopDownstream(j, id)
	case id == 0:
		tx.endJob(&next, failure)
	default:
		tx.startTriggerJob(&next, id)
	}
	return Result{Build: id}
}

// recordTriggerDelay sets Delayed for j, and for the triggers that wait behind it in its concurrency group.
func (tx *txn) recordTriggerDelay(j *Job) {
	own, grouped := j.Group()

	for _, other := range collect(&tx.queued, nil) {
		c, hasGroup := other.Group()
		sharesGroup := grouped && hasGroup && c.Group == own.Group
		isAffected := other.ID == j.ID || other.IsTrigger() && sharesGroup
		if isAffected && !other.Delayed {
			next := *other
			next.Delayed = true
			tx.putJob(&next)
		}
	}
}

// addDownstream creates the build of a trigger job. If it cannot, it returns 0 and the job's outcome.
func (tx *txn) addDownstream(j *Job, c *TriggerBuild) (BuildID, Outcome) {
	upstream := tx.buildOf(j)
	if reason := tx.policy().triggerRefusal(upstream, j); reason != "" {
		return 0, Outcome{Status: Errored, Cause: CauseDenied, Message: reason}
	}
	if c.Cause != "" {
		return 0, Outcome{Status: Errored, Cause: c.Cause, Message: c.Message}
	}
	if reason := tx.policy().triggerRefRefusal(upstream, &c.Commit); reason != "" {
		return 0, Outcome{Status: Errored, Cause: CauseDenied, Message: reason}
	}
	commit := c.Commit
	commit.Event = EventManual // for restrictions, because the job chose the ref, the inputs and the time
	r := tx.addBuild(&AddBuild{
		Key: j.triggerKey(), Commit: commit, Inputs: j.Spec.Trigger.Inputs, By: j.asUser(),
	})
	if r.Err != nil {
		return 0, Outcome{
			Status: Errored, Cause: CauseDownstream, Message: fmt.Sprintf("cannot start a build of %s: %v", commit.Repo, r.Err),
		}
	}
	created, _ := tx.builds.Get(r.Build.key())
	linked := *created
	linked.Upstream = &Upstream{Job: j.ID, Repos: upstream.triggerChain()}
	linked.Source = tx.sourceFor(upstream, j, true)
	linked.Interrupted = upstream.Interrupted
	tx.putBuild(&linked)
	return r.Build, Outcome{}
}

// triggerKey returns the key of the build that a trigger job starts. Each retry of the job has its own.
func (j *Job) triggerKey() string {
	if n := len(j.EarlierRuns); n > 0 {
		return fmt.Sprintf("%s%s/%d", triggerKeyPrefix, j.ID, n)
	}
	return triggerKeyPrefix + j.ID.String()
}

// asUser returns the name under which a trigger job starts and cancels its build.
func (j *Job) asUser() string { return fmt.Sprintf("job %s of %s", j.ID, j.Repo) }

// startTriggerJob records that a job has started its build. A job that does not wait passes at once.
func (tx *txn) startTriggerJob(j *Job, downstream BuildID) {
	j.Status, j.StartedAt, j.Downstream = Running, tx.now, downstream
	tx.putJob(j)
	tx.emitJob(tx.startBuild(j), j)
	tx.recordJob(j, TimelineStarted)
	tx.recordDeployment(j)
	if !j.Spec.Trigger.Wait {
		passed := *j
		tx.endJob(&passed, Outcome{Status: Passed})
	}
}

// stopDownstream cancels the build that a canceled trigger job has started. id may be 0.
func (tx *txn) stopDownstream(j *Job, id BuildID) {
	if b, ok := tx.builds.Get(id.key()); ok {
		tx.stopBuild(b, j.asUser(), 0)
	}
}

// waitingJob returns the trigger job that waits for b. ok is false if there is none. After a retry, the job that started
// b waits for another build.
func (tx *txn) waitingJob(b *Build) (j *Job, ok bool) {
	if b.Upstream == nil {
		return nil, false
	}
	j, ok = tx.jobs.Get(b.Upstream.Job.key())
	return j, ok && j.AwaitsDownstream() && j.Downstream == b.ID
}

// failedSoFar reports whether the job that waits for an unfinished build must end, because no approval can make the
// build pass.
func (b *Build) failedSoFar(version uint) bool {
	return version >= stateversion.Outcomes && severity(b.Verdict) > 0
}

// endUpstream gives the result of a build that has ended or failed so far to the job that waits for it, if there is one.
// The job's message does not quote the build's, because its readers may not have access to the other repository.
func (tx *txn) endUpstream(b *Build) {
	j, ok := tx.waitingJob(b)
	if !ok {
		return
	}
	o := Outcome{Status: b.Status}
	switch {
	case !b.Status.Terminal():
		o = Outcome{Status: b.Verdict, Cause: CauseDownstream}
		o.Message = fmt.Sprintf("build %d of %s awaits approval, but one of its jobs ended as %s", b.ID, b.Commit.Repo, b.Verdict)
	case b.Outcome() == Skipped:
		o = Outcome{Status: Failed, Cause: CauseDownstream}
		o.Message = fmt.Sprintf("nothing ran in build %d of %s: its when conditions excluded every job", b.ID, b.Commit.Repo)
	case b.Status == Canceled && b.Source != nil && tx.wasRefused(b):
		o = refusedOutcome(notDeployed + fmt.Sprintf("build %d of %s has yielded to a newer deployment; "+
			"to deploy this commit anyway, run `narwhal retry %s --rollback`", b.ID, b.Commit.Repo, j.ID))
	case b.Status != Passed:
		o.Cause, o.Message = CauseDownstream, fmt.Sprintf("build %d of %s ended as %s", b.ID, b.Commit.Repo, b.Status)
	}
	next := *j
	tx.clearVerdict(j)
	tx.conclude(&next, o)
}

// endIfDeadlocked ends a runnable job if a trigger job that waits for its build holds a slot of its concurrency group,
// and reports whether it did. The group's limit is ignored, because waiting jobs can fill any number of slots.
func (tx *txn) endIfDeadlocked(j *Job) bool {
	c, grouped := j.Group()
	if !grouped {
		return false
	}
	for b := tx.buildOf(j); ; {
		waiting, ok := tx.waitingJob(b)
		if !ok {
			return false
		}
		taken := slots(tx.groups.Root(), c.Group, tx.builds.Get)
		if slices.Contains(taken.Holders, waiting.ID) || slices.Contains(taken.builds, waiting.ID.Build) {
			tx.endJob(j, Outcome{Status: Errored, Cause: CauseConfig, Message: fmt.Sprintf(
				"possible deadlock: %s holds a slot of concurrency group %s while it waits for this build; "+
					"use different groups, for example with ${NARWHAL_REPO} in the name", waiting.asUser(), c.Group)})
			return true
		}
		b = tx.buildOf(waiting)
	}
}

// awaitingDownstream returns a job of the repository that waits for its build, or nil.
func (tx *txn) awaitingDownstream(repo string) (found *Job) {
	tx.eachLive(func(b *Build) bool {
		if j, ok := tx.waitingJob(b); ok && j.Repo == repo {
			found = j
		}
		return found == nil
	})
	return found
}
