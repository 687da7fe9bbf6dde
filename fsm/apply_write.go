package fsm

import (
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// This file has the functions that write builds, jobs and transitions and keep the indexes consistent.

// queue sets a job's status to Queued, so that the scheduler can place it. It ends a deployment that needs a rollback
// instead.
func (tx *txn) queue(j *Job) {
	if tx.refuseOlder(j) {
		return
	}
	if tx.repeatsInterruptedAttempt(j) {
		tx.holdInterrupted(j)
		tx.cancelIfNoLongerSpared(j.ID.Build)
		return
	}
	if j.Environment() != "" && tx.version >= stateversion.SafeDefaults && !slices.Contains(tx.dirtyRepos, j.Repo) {
		tx.recheckDeployments(j.Repo) // it may be a rollback, or precede a queued one
	}
	if j.Kind == KindRun && tx.version >= stateversion.SafeDefaults && tx.buildOf(j).Commit.run() != nil {
		tx.afterRuns = append(tx.afterRuns, j.ID)
	}

	j.Status = Queued
	j.Sized, j.MemoryLimit = tx.autoResources(j)
	if j.QueuedAt.IsZero() {
		j.QueuedAt = tx.now
	}
	tx.putJob(j)
	tx.emitJob(tx.buildOf(j), j)
	if len(j.runAttempts()) > 0 {
		tx.recordAttempt(j, TimelineRetried)
	} else {
		tx.recordJob(j, TimelineQueued)
	}
}

// release frees the resources that an ended attempt had reserved.
func (tx *txn) release(j *Job, a *Attempt) {
	tx.placed.Delete(placedKey(a.Node, j.ID))
	tx.reserve(a.Node, j.Request(), -1)
}

func (tx *txn) putJob(j *Job) {
	key := j.ID.key()
	old, existed := tx.jobs.Insert(key, j)
	if existed && !(old.Status.Terminal() && j.Status.Terminal()) {
		tx.noteProgress(j)
	}
	if existed && tx.version >= stateversion.Outcomes && (old.awaitsStep() || j.awaitsStep()) {
		tx.dirtyBuilds = append(tx.dirtyBuilds, j.ID.Build)
	}
	if j.Status == Queued {
		tx.queued.Insert(key, j)
	} else {
		tx.queued.Delete(key)
	}
	if j.Status == Held {
		tx.held.Insert(key, j)
	} else {
		tx.held.Delete(key)
	}
	if a, ok := j.Current(); ok && j.Status.Placed() {
		tx.placed.Insert(placedKey(a.Node, j.ID), j)
	}
	tx.noteDelayedPlan(j)
	tx.indexGates(j)
	if c, ok := j.Group(); ok {
		if j.Status.Terminal() {
			tx.groups.Delete(groupKey(c.Group, j.ID))
		} else {
			tx.groups.Insert(groupKey(c.Group, j.ID), j)
		}
	}
}

func (tx *txn) putBuild(b *Build) {
	old, _ := tx.builds.Insert(b.ID.key(), b)
	tx.countUnfinished(old, b)
	tx.noteFollower(b)
	if old != nil && old.Commit.SHA == b.Commit.SHA {
		return
	}
	if old != nil { // a schedule's build has moved to the head of its branch
		tx.commits.Delete(commitKey(old))
	}
	tx.commits.Insert(commitKey(b), b.ID)
}

// deleteBuild reverses putBuild for a build that has ended, and reports whether it existed.
func (tx *txn) deleteBuild(b *Build) bool {
	old, existed := tx.builds.Delete(b.ID.key())
	if existed {
		tx.commits.Delete(commitKey(old))
	}
	return existed
}

func commitKey(b *Build) []byte { return append(nameKey(b.Commit.SHA, ""), b.ID.key()...) }

// indexBuild adds a build to the indexes. If builds share a key, the newest one is added last.
func (tx *txn) indexBuild(b *Build) {
	tx.keys.Insert([]byte(b.Key), b.ID)
	if isPush(b.Key, &b.Commit) {
		tx.pushes.Insert(pushKey(b), b.ID)
	}
	if b.Status.Terminal() {
		tx.endedCount++
		return
	}
	tx.live.Insert(b.ID.key(), struct{}{})
}

// buildOf returns a job's build. It always exists, because a build and its jobs are pruned together.
func (tx *txn) buildOf(j *Job) *Build {
	b, _ := tx.builds.Get(j.ID.Build.key())
	return b
}

func (tx *txn) emitBuild(b *Build) {
	t := Transition{Kind: "build", Status: b.Status, Cause: b.Cause}
	if b.Outcome() == Skipped {
		t.Outcome = Skipped
	}
	tx.emit(t, b)
	tx.notify(b)
}

func (tx *txn) emitJob(b *Build, j *Job) {
	t := Transition{Kind: "job", Job: &j.ID, Name: j.Name, Status: j.Status, Cause: j.Cause}
	if a, ok := j.Current(); ok {
		t.Node, t.N = a.Node, a.N
		if r := a.Tests; r != nil && j.Status.Terminal() {
			t.Tests = &TestCounts{Passed: r.Passed, Failed: r.Failed, Skipped: r.Skipped}
		}
	}
	tx.emit(t, b)
}

func (tx *txn) emit(t Transition, b *Build) {
	if !tx.sinks.Events || tx.isDoctorBuild(b) {
		return
	}
	t.Seq, t.At = tx.nextEvent, tx.now
	t.Build, t.Repo, t.SHA, t.Ref = b.ID, b.Commit.Repo, b.Commit.SHA, b.Commit.Ref
	tx.nextEvent++
	tx.putTransition(&t)
	if tx.outboxLen > maxOutbox {
		if k, _, ok := tx.outbox.Root().Minimum(); ok {
			tx.outbox.Delete(k)
			tx.outboxLen--
			tx.dropped++
		}
	}
}

func (tx *txn) putTransition(t *Transition) {
	tx.outbox.Insert(seqKey(t.Seq), *t)
	tx.outboxLen++
}
