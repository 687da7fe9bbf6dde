package outcomes

// This file has the rules for a restore or a recovery, from docs/backup.md.

import (
	"math"
	"slices"
)

// restore interrupts the unfinished builds. It withdraws the approvals of their jobs that are not running.
func (m *model) restore(e *event) {
	m.restoredAt = m.clock
	for _, s := range m.branches {
		for _, entry := range s.jobs {
			entry.restoredUntil = math.MaxInt
		}
	}

	active := slices.DeleteFunc(m.openJobs(), func(j *job) bool { return j.status != running })
	for _, j := range m.openJobs() {
		j.interrupted, j.survivor = true, j.status == running
		if j.status == queued && j.kind == runsSteps && j.needsConfirmation() {
			j.hold()
		}
	}
	for _, b := range slices.Backward(m.builds) { // one that now awaits approval keeps its result if the schedule cancels it
		old := b.result
		b.update()
		b.changed = b.changed || b.result != old
	}
	if e.Overdue {
		m.fireSchedule(true)
	}
	for _, j := range active {
		if !e.Survive && !j.def.Trigger {
			m.settle()
			m.finish(j, &event{Exit: exitLost})
		}
	}
}

// needsConfirmation reports whether j is, or will add, a deployment or a manual job of an interrupted build. Such a job
// starts only with an approval from after the restore.
func (j *job) needsConfirmation() bool {
	return j.interrupted && j.deploysOrIsManual()
}

// followsLostPush reports whether b is the first push to its branch after a restore, and another has no build.
func (m *model) followsLostPush(b *build) bool {
	return b.event == doPush && b.previous.createdAt < m.restoredAt && b.before != nil && b.before != b.previous.commit
}

// carriesRestoredChanges reports whether j runs only for earlier changes, and the last of those preceded a restore.
func (m *model) carriesRestoredChanges(j *job) bool {
	isRestored := func(j *job) bool {
		e := m.branch(j.ref).jobs[j.name]
		return j.matched() != pending{} && !j.matchesOwn && e != nil && j.build.id < e.restoredUntil
	}
	return j.event == doPush && j.isOfBranch() && j.isUnrelated() && j.isOrNeeds(func(need *job) bool {
		return isRestored(need) || isRestored(need.firstPlanned())
	})
}

func (j *job) deploysOrIsManual() bool {
	return j.kind != plansFile && (j.manual || j.def.Environment != "")
}

// hold makes a job that was queued or running wait for a new approval. A failed attempt counts until it runs again.
func (j *job) hold() {
	j.wasHeld, j.changed = true, true
	if j.failedOnce {
		j.before = new(*j)
		j.before.status, j.before.endedAt = failed, j.failedAt
		j.lastResult = j.before
	}
	if j.approved {
		j.rollbackOver = 0
	}
	j.status, j.approved, j.released, j.deploying, j.survivor = held, false, false, false, false
}
