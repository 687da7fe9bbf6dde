package outcomes

// This file decides what builds, branches and environments show.

import (
	"slices"
)

func (b *build) has(match func(*job) bool) bool { return slices.ContainsFunc(b.jobs, match) }

func (b *build) open() bool { return b.has(func(j *job) bool { return j.status.open() }) }

// worst returns the worst status of the jobs.
func worst(jobs []*job) status {
	for _, st := range []status{errored, failed, canceled} {
		if slices.ContainsFunc(jobs, func(j *job) bool { return j.status == st && !j.succeeded() }) {
			return st
		}
	}
	return passed
}

// unreleased reports whether j waits for an approval or a dependency, or was canceled for the lack of one.
func (j *job) unreleased() bool {
	return j.status == blocked || j.status == held || (j.cause == byRejection || j.cause == byNeeds) && !j.blocks()
}

// lastRun returns the run of j that counts, or nil. A retried job keeps its earlier result while it is unreleased.
func (j *job) lastRun() *job {
	if j.unreleased() {
		return j.before
	}
	return j
}

// active reports whether j is queued or running, and does not wait for a build that awaits approval.
func (j *job) active() bool {
	return j.status == queued || j.status == running && (j.downstream == nil || j.downstream.outcome != awaitingApproval || j.hasDownstreamResult())
}

// resultSoFar ignores the unreleased jobs.
func (b *build) resultSoFar() status {
	var jobs []*job
	for _, j := range b.jobs {
		if last := j.lastRun(); last != nil && (last.status != running || last.downstream.result != skipped) {
			jobs = append(jobs, last)
		}
		if j.status == running && j.before != nil && j.before.status != skipped && !j.before.succeeded() {
			jobs = append(jobs, j.before)
		}
	}
	ran := func(j *job) bool { return !j.isPlan() && !j.def.Auxiliary && j.works && j.status != skipped }
	if worst(jobs) == passed && !slices.ContainsFunc(jobs, ran) {
		return skipped
	}
	return worst(jobs)
}

// update sets the outcome and the result of a build.
func (b *build) update() {
	b.slots = slices.DeleteFunc(b.slots, func(group string) bool {
		return !b.has(func(j *job) bool { return j.status.open() && j.topGroup && j.groupName() == group })
	})
	switch {
	case b.unplanned != "":
		b.outcome, b.result = b.unplanned, b.unplanned
	case b.has((*job).active):
		b.resumed = b.resumed || b.outcome == awaitingApproval
		b.outcome = queued
		if b.started {
			b.outcome = running
		}
		b.result = b.outcome
	case b.open():
		b.outcome, b.result = awaitingApproval, b.resultSoFar()
		if b.result == passed && b.has(func(j *job) bool { return j.status == held && j.inherited && j.blocks() }) {
			b.result = skipped
		}
		b.lastResult = b.result
		if !b.has(func(j *job) bool { return j.status == running }) {
			b.slots = nil
		}
	case b.outcome == awaitingApproval && (b.canceled || worst(b.jobs) == canceled):
		b.outcome = canceled // it keeps its result
	case b.resumed && b.canceled:
		b.outcome, b.result = canceled, b.lastResult
	case b.outcome == "" || b.outcome.open() || b.outcome == awaitingApproval:
		b.outcome, b.result = worst(b.jobs), b.resultSoFar()
		if b.outcome == failed || b.outcome == errored {
			b.result = b.outcome
		}
		if b.canceled && b.outcome != passed {
			b.outcome, b.result = canceled, canceled
		}
		if b.outcome == passed {
			b.outcome = b.result
		}
	}

	works := func(j *job) bool {
		j = j.lastRun()
		return j != nil && !j.isPlan() && !j.def.Auxiliary && j.works && j.status != skipped
	}
	b.hasWorked = b.hasWorked || b.result != skipped && (b.has(works) || !b.result.open())

	isUnapproved := b.has(func(j *job) bool { return j.blocks() && j.status == canceled })
	if b.outcome == canceled && isUnapproved && (b.result == passed || b.result == skipped) {
		b.result, b.hasWorked = canceled, true
	}
}

// badge starts from a branch's newest build that has a result. Builds of older commits count only if there is no
// other build. A cancellation does not replace a pass.
func (m *model) badge(r ref) (result status) {
	for _, withOld := range []bool{false, true} {
		for _, b := range slices.Backward(m.builds) {
			var shown status
			switch {
			case b.ref != r || b.activity != nil || b.offRef && b.event == manual || b.old && !withOld || b.result == skipped || b.unplanned == canceled:
			case !b.result.open():
				shown = m.branchResult(b, b.result)
			case b.lastResult != "" && b.lastResult != skipped:
				shown = m.branchResult(b, b.lastResult)
			case result == "":
				result = running
			}

			switch {
			case shown == "":
			case shown == canceled:
				result = canceled
			case shown == passed || result != canceled:
				return shown
			default:
				return canceled
			}
		}
		if result != "" {
			break
		}
	}
	return result
}

func (m *model) view() (v view) {
	for _, b := range m.builds {
		line := buildView{commit: b.commit.id, outcome: b.outcome, result: b.result}
		if !b.outcome.open() {
			line.duration = b.duration
		}
		for _, j := range b.jobs {
			line.jobs = append(line.jobs, jobView{j.name, j.status, j.status == running && j.stop != 0})
		}
		v.builds = append(v.builds, line)
	}
	for i, r := range viewedBranches {
		v.branches[i] = m.badge(r)
	}
	for i, env := range viewedEnvironments {
		if d := m.deployed[env]; d != nil {
			v.environments[i] = d.commit.id
		}
	}
	return v
}

// branchResult returns the status of a branch whose newest build with a result is newest.
func (m *model) branchResult(newest *build, own status) status {
	builds := slices.DeleteFunc(slices.Clone(m.builds), func(b *build) bool {
		return b.ref != newest.ref || b.commit != newest.commit || !b.isOfBranch() || b.event != doPush && !b.hasWorked
	})

	var counted []*job
	for _, j := range lastResults(builds, newest) {
		if !j.isPlan() && !j.def.Auxiliary || !j.succeeded() {
			counted = append(counted, j)
		}
	}
	for _, e := range m.branch(newest.ref).jobs {
		if e.rerun != nil && e.rerun.status != "" {
			counted = append(counted, &job{definition: definition{def: &jobDef{}}, run: run{status: e.rerun.status}})
		}
	}

	isRunning := slices.ContainsFunc(builds, func(b *build) bool { return b.result.open() })
	if result := worst(counted); result == failed || result == errored || len(counted) > 0 && !isRunning {
		return result
	}
	return own
}

// lastResults returns the last real result of each job in builds. A job without one counts if it was canceled, and a push
// or the build newest required it.
func lastResults(builds []*build, newest *build) map[string]*job {
	last := make(map[string]*job)
	for _, b := range builds {
		for _, j := range append([]*job{b.planJob()}, b.jobs...) {
			isOptional := (j.isBehindApproval() && (j.unreleased() || b.canceled) || b.result == passed || b.result == skipped) && !j.blocks()
			isRequired := j.status == canceled && !isOptional && j.lastResult == nil && (b.event == doPush || b == newest)
			if j.status != skipped && j.status != passed && !j.hasResult() && j.lastResult != nil {
				j = j.lastResult
			}

			isObsolete := j.status != passed && !j.status.open() && slices.ContainsFunc(builds, func(retry *build) bool {
				retries := retry.retryOf != nil && retry.origin() == b.origin() && retry.activeAt >= j.endedAt
				endedLater := !b.open() && retry.has(func(other *job) bool { return other.endedAt >= j.endedAt })
				follows := j.status == canceled && retry.id > b.id &&
					(endedLater || retry.open() || retry.activeAt >= j.endedAt)
				return (retries || follows) && retry.sharesResults(b) && retry.passesWithout(j.name)
			})

			isObsolete = isObsolete || j.status == canceled && slices.ContainsFunc(builds, func(earlier *build) bool {
				skip := earlier.job(j.name)
				return earlier.id < b.id && earlier.event == b.event && skip != nil && skip.ranNoStep() && skip.endedAt > j.endedAt
			})

			old := last[j.name]
			isLater := j.hasResult() && (old == nil || !old.hasResult() || !j.endedBefore(old))
			sameSource := old != nil && old.sharesResults(b)

			switch {
			case isObsolete && isLater && sameSource && old.hasResult() && !old.build.open():
				delete(last, j.name)
			case isObsolete:
			case isLater, isRequired && old == nil:
				last[j.name] = j
			case sameSource && !old.hasResult() && !isRequired && (j.status.open() || j.status == canceled):
				delete(last, j.name)
			}
		}
	}
	return last
}

func (j *job) ranNoStep() bool { return j.status == skipped || j.status == passed && !j.hasResult() }

func (j *job) endedBefore(other *job) bool {
	return j.endedAt < other.endedAt || j.endedAt == other.endedAt && j.endOrder < other.endOrder
}

// sharesResults reports whether any result of b replaces one of other, which is of the same ref and commit.
func (b *build) sharesResults(other *build) bool {
	return b.event == other.event && b.offRef == other.offRef && (b.when == doPullRequest) == (other.when == doPullRequest)
}
