package outcomes

// This file decides when a job starts and how it ends.

import (
	"slices"
)

// settle starts every job that can start, the oldest first. Plan jobs, triggers and reused results need no event to end.
func (m *model) settle() {
	for {
		m.replaceOlder()
		m.refuseOlder()
		m.replaceOlder()                              // a refusal can release jobs
		for _, b := range slices.Backward(m.builds) { // a downstream build comes before its trigger
			if !slices.Contains(m.unplanned, b) {
				old := b.result
				b.update()
				if b.changed || b.result != old {
					m.updateBranch(b)
				}
				b.changed = false
			}
		}
		if j := m.first((*job).hasDownstreamResult); j != nil {
			m.endTrigger(j)
			continue
		}
		for _, b := range m.builds {
			b.resumed = false
		}
		if m.startWorkflowRuns(); len(m.unplanned) > 0 {
			m.returnToRun(m.unplanned[0])
			m.plan(m.unplanned[0])
			m.unplanned = m.unplanned[1:]
			continue
		}
		next := m.first(func(j *job) bool { return j.status == queued && m.hasSlot(j) })
		if next == nil {
			return
		}
		m.begin(next)
	}
}

// openJobs returns the jobs that have not ended, the oldest first.
func (m *model) openJobs() (jobs []*job) {
	for _, b := range m.builds {
		for _, j := range b.jobs {
			if j.status.open() {
				jobs = append(jobs, j)
			}
		}
	}
	return jobs
}

// first returns the oldest open job that matches, or nil.
func (m *model) first(match func(*job) bool) *job {
	jobs := m.openJobs()
	if i := slices.IndexFunc(jobs, match); i >= 0 {
		return jobs[i]
	}
	return nil
}

// succeeded reports whether an ended job counts as passed.
func (j *job) succeeded() bool {
	return j.status == passed || j.def.AllowFailure && (j.status == failed || j.status == errored)
}

func (j *job) hasFailed() bool { return (j.status == failed || j.status == errored) && !j.succeeded() }

func (j *job) requires(other *job) bool {
	return slices.ContainsFunc(j.needs, func(n need) bool { return n.job == other })
}

// dependsOn reports whether a direct or indirect dependency of j matches.
func (j *job) dependsOn(match func(*job) bool) bool {
	return slices.ContainsFunc(j.needs, func(n need) bool { return match(n.job) || n.dependsOn(match) })
}

// readiness returns what the dependencies of j make of it: blocked, queued, skipped or canceled. It inherits those of
// a skipped or canceled dependency, as optional ones.
func (j *job) readiness() status {
	ready, all := queued, slices.Clone(j.needs)
	for i := 0; i < len(all); i++ {
		switch n := all[i]; {
		case n.status.open():
			ready = blocked
		case j.after == "" && n.status == skipped && !n.optional && j.lacksAllOf(n.job):
			return skipped
		case j.after == "" && n.status != skipped && !n.succeeded():
			return canceled
		case n.status == skipped || n.status == canceled:
			for _, inherited := range n.needs {
				all = append(all, need{inherited.job, true})
			}
		}
	}
	if ready == queued && j.after == onFailure && !j.dependsOn((*job).hasFailed) {
		return skipped
	}
	if ready == queued && j.refusesCancel() {
		return canceled
	}
	return ready
}

// lacksAllOf reports whether the other combinations of a skipped dependency are skipped too. That is known only when all
// needs of j are in its build.
func (j *job) lacksAllOf(one *job) bool {
	return one.suffix == "" || !slices.ContainsFunc(j.needs, func(n need) bool {
		mayRun := n.status != skipped && !(n.isPlan() && n.status == passed)
		return !slices.Contains(j.jobs, n.job) || n.declared == one.declared && mayRun
	})
}

// advance ends, holds or queues a blocked job if its dependencies allow that.
func (m *model) advance(j *job) {
	if j.status != blocked {
		return
	}
	switch ready := j.readiness(); {
	case ready == blocked:
	case ready == skipped:
		m.end(j, skipped, 0)
	case ready == canceled && m.missesPromotion(j):
		m.end(j, errored, 0)
	case ready == canceled:
		m.end(j, canceled, byNeeds)
	case m.isRepeated(j), m.withholding(j) == skipped:
		m.end(j, skipped, 0)
	case m.withholding(j) == held && j.kind == runsSteps && j.works && !(j.denied() && !j.manual):
		j.status, j.wasHeld = held, true
		j.manual = true
	case m.deadlocks(j), j.denied() && !j.manual:
		m.end(j, errored, 0)
	case j.kind == runsSteps && (j.needsApproval() || j.needsConfirmation()):
		j.status, j.wasHeld = held, true
	case j.kind == runsSteps && (j.def.Environment != "" || j.def.Trigger) && m.carriesRestoredChanges(j):
		j.status, j.wasHeld = held, true
		j.manual = true
		j.heldPromotion = !j.inherited && j.def.Environment != "" && j.followsDeployment()
		j.blocking = true
	case m.mayPublishOlder(j):
		j.status, j.wasHeld = held, true
		j.manual, j.blocking = true, true
	default:
		m.enqueue(j)
	}
}

func (j *job) needsApproval() bool {
	return j.kind != plansFile && (j.manual || j.def.Environment == production)
}

func (m *model) enqueue(j *job) {
	if m.needsRollback(j) || m.undoesRollback(j) {
		m.refuse(j)
		return
	}
	j.status, j.released = queued, true
	m.enqueued = append(m.enqueued, j)
	if j.survivor && j.needsConfirmation() {
		j.hold()
	}
}

func (m *model) begin(j *job) {
	j.status, j.began, j.deploying, j.started, j.survivor = running, true, true, true, false
	if j.topGroup && !slices.Contains(j.slots, j.groupName()) {
		j.slots = append(j.slots, j.groupName())
	}
	result, reusable := m.reusable(j)
	switch {
	case j.kind != runsSteps:
		m.followUp(j)
	case j.def.Trigger:
		j.downstream = &build{ref: ref{downstreamRepo, mainRef}, input: true, upstream: j, interrupted: j.interrupted}
		j.downstream.source = m.sourceFor(j, j)
		if !j.def.Wait {
			m.end(j, passed, 0)
		}
		m.start(j.downstream)
	case reusable:
		j.jobResult = result
		m.conclude(j, passed)
	}
}

// hasDownstreamResult reports whether the build of a trigger has ended, or can no longer pass.
func (j *job) hasDownstreamResult() bool {
	b := j.downstream
	return b != nil && (!b.open() || b.outcome == awaitingApproval && b.result != passed && b.result != skipped)
}

func (m *model) endTrigger(j *job) {
	j.outcome = running // its build does not keep its result so far
	switch j.downstream.update(); j.downstream.outcome {
	case skipped:
		m.conclude(j, failed)
	case awaitingApproval:
		m.conclude(j, j.downstream.result)
	default:
		wasRefused := j.downstream.has(func(d *job) bool { return d.refused || d.overtaken })
		j.refused = wasRefused && (j.downstream.result == passed || j.downstream.result == skipped)
		m.conclude(j, j.downstream.outcome)
	}
}

// finish applies the end of an attempt.
func (m *model) finish(j *job, e *event) {
	st, again := passed, false
	switch e.Exit {
	case exitFail, exitTemporary:
		st, again = failed, j.tries == 0 && (j.def.Retry == retryAny || j.def.Retry == e.Exit)
		j.tries, j.failedOnce = j.tries+count(again), true
		j.failedAt = m.clock
	case exitLost, exitUnstarted, exitDrained, exitShortage:
		st, again = errored, j.survives(e.Exit)
	case exitError:
		st = errored
	case exitStopped:
		st = canceled
	}
	if again && j.stop == 0 {
		m.enqueue(j)
		return
	}
	if j.works && (st == passed || st == failed) {
		j.jobResult = jobResult{written: true, flag: e.Flag, count: e.Count, badFile: e.Exit == exitBadFile}
	}
	if j.conclusion(st) == st {
		m.storeResult(j, st)
	} else if st != passed || j.stop != bySibling || j.overtaken { // a generator that fail_fast stops keeps its outputs
		j.jobResult = jobResult{}
	}
	m.conclude(j, st)
}

func count(b bool) int {
	if b {
		return 1
	}
	return 0
}

// conclusion returns the status of a job whose last attempt has ended with st. A job that is being stopped can still
// finish first, unless it would add jobs.
func (j *job) conclusion(st status) status {
	finished := st == passed && j.def.Generate == nil && j.stop != byUser || st == failed && j.stop == bySibling
	if j.overtaken || j.stop != 0 && !finished {
		return canceled
	}
	return st
}

func (m *model) conclude(j *job, st status) {
	var why cause
	if st = j.conclusion(st); st == canceled {
		why = j.stop
	}
	if j.overtaken && !j.rolledBack && j.stop != byUser || j.refused && j.stop == 0 {
		why = byRejection
	}
	if st == passed && j.def.Generate != nil {
		d := definition{def: j.def, pipeline: j.pipeline, kind: plansFile, name: "plan " + j.name + "/"}
		if j.topGroup {
			d.group, d.topGroup = j.group, true
		}
		m.extend(j, []*job{{build: j.build, definition: d, needs: []need{{job: j}}}})
	}
	m.end(j, st, why)
}

func (m *model) end(j *job, st status, why cause) {
	j.status, j.cause, m.ended = st, why, append(m.ended, j)
	j.endedAt, j.changed = m.clock, true
	m.endCount++
	j.endOrder = m.endCount
	if j.began {
		j.activeAt = m.clock
	}
	m.recordResult(j)

	env, deploys := j.environment()
	if deploys && st == passed {
		m.recordDeployment(env, j)
	}
	for _, other := range slices.DeleteFunc(slices.Clone(j.jobs), func(other *job) bool { return !other.waitsFor(j) }) {
		m.advance(other)
	}
	for _, other := range j.jobs {
		if j.failsFast(other) {
			m.stop(other, bySibling)
		}
	}
	if deploys && st == passed {
		m.replaceOlder() // a job that is replaced and ends at once is not overtaken
		m.stopOvertaken(env, j)
	}
}

// waitsFor reports whether j needs other, or inherits it from a skipped or canceled dependency.
func (j *job) waitsFor(other *job) bool {
	return slices.ContainsFunc(j.needs, func(n need) bool {
		return n.job == other || (n.status == skipped || n.status == canceled) && n.waitsFor(other)
	})
}

// failsFast reports whether the result of j cancels other.
func (j *job) failsFast(other *job) bool {
	return j.def.FailFast && !j.isPlan() && j.hasFailed() && j.declared == other.declared && !other.isPlan()
}

// isPlan reports whether j has become a plan job. A placeholder does when its dependencies allow it to run.
func (j *job) isPlan() bool { return j.kind == plansFile || j.kind == placeholder && j.released }

// stop cancels a job. A running job ends only with its attempt or its downstream build.
func (m *model) stop(j *job, why cause) {
	if !j.status.open() || j.stop != 0 {
		return
	}
	j.stop = why
	if j.status != running {
		m.end(j, canceled, why)
	} else if j.downstream != nil {
		if m.cancelBuild(j.downstream); !j.downstream.open() {
			m.endTrigger(j)
		}
	}
}

func (m *model) cancelBuild(b *build) {
	if b.canceled || !b.open() {
		return
	}
	b.canceled = true
	for _, j := range b.jobs {
		m.stop(j, byBuild)
	}
}
