package outcomes

// This file keeps the results of a branch's jobs across builds.

import (
	"cmp"
	"maps"
	"math"
	"slices"
)

type branchState struct {
	plans    map[string]*build // the last push that each plan job has planned
	jobs     map[string]*branchJob
	decided  *build // the last push with a result
	repaired *build // the last that has ended the failure of an earlier commit
}

type branchJob struct {
	job                     *job
	plan                    string
	known, onPush, filtered bool

	changes       pending
	added, since  int
	until         int // the last push that has added to changes
	sinceOnMain   int // set if changes has only those for which main had not passed
	changedIn     int // the last push that has changed its files, or for which it was new or postponed
	passedIn      int // the last push in which it was complete without changes
	settledBy     *build
	postponed     bool
	restoredUntil int // the first build since a restore that has changed its files

	ran   *build
	rerun *rerun
}

// rerun describes a failure, or the deployment of an older commit.
type rerun struct {
	at              *build
	job             *job
	status          status // empty unless it is a failure
	endedAt         int
	changes         pending
	needs           []string
	filtered, gated bool
	refused         bool // it never started
	ofPush          bool // the job has not passed since it failed for a push
	dormant         bool // a condition has skipped the job since
}

const firstPlan = "plan "

func (m *model) branch(r ref) *branchState {
	if m.branches[r] == nil {
		m.branches[r] = &branchState{plans: map[string]*build{}, jobs: map[string]*branchJob{}}
	}
	return m.branches[r]
}

func (j *job) planName() string {
	if j == nil {
		return ""
	}
	return j.name
}

func (b *build) origin() *build {
	if b.retryOf == nil {
		return b
	}
	return b.retryOf.origin()
}

// precedes reports whether b is of an earlier commit of its branch than other, which may be nil.
func (b *build) precedes(other *build) bool {
	return other != nil && b.commit != other.commit && b.origin().id < other.origin().id
}

func (b *build) isOfBranch() bool {
	return b.ref.branch() != "" && b.activity == nil && !(b.offRef && b.event == manual) && b.unplanned != canceled
}

// mayAdd reports whether a job with this name can come from j.
func (j *job) mayAdd(name string) bool {
	return (j.kind != runsSteps || j.def.Generate != nil) && j.standsFor(name)
}

func (s *branchState) pending(push *build, planner *job, main *branchState, isKnown func(*branchJob) bool) (all []pendingOf) {
	add := func(e *branchJob, p pending) {
		if e != nil && e.plan == planner.planName() && isKnown(e) {
			all = append(all, pendingOf{e.job, p})
		}
	}

	for name, e := range s.jobs {
		add(e, pending{})
		if e.since <= push.id && !main.hasPassedFor(name, e) {
			add(e, e.changes)
		}
		if e.rerun != nil && !e.rerun.dormant && !push.precedes(e.rerun.at) {
			add(e, e.rerun.changes.with(pending{rerun: true}))
			for _, name := range e.rerun.needs {
				add(s.jobs[name], pending{rerun: true})
			}
		}
	}
	return all
}

// recordPlan records the jobs that planner, or else the first plan, is about to add to b.
func (m *model) recordPlan(b *build, planner *job, jobs []*job) {
	s, plan := m.branch(b.ref), planner.planName()
	last := s.plans[plan]
	if b.event != doPush || b.old || last != nil && last.id > b.push.id {
		return
	}

	s.plans[plan] = b.push
	mayReturn := func(name string) bool { return slices.ContainsFunc(jobs, func(j *job) bool { return j.mayAdd(name) }) }
	maps.DeleteFunc(s.plans, func(name string, _ *build) bool { return plan == "" && name != "" && !mayReturn(name) })
	maps.DeleteFunc(s.jobs, func(name string, e *branchJob) bool {
		isListed := slices.ContainsFunc(jobs, func(j *job) bool { return j.name == name })
		isRemoved := !isListed && (e.plan == plan || plan == "" && !mayReturn(name))
		if isRemoved {
			e.setChanges(pending{}, b, nil)
		}
		return isRemoved && e.rerun == nil
	})

	for _, j := range jobs {
		if s.jobs[j.name] == nil {
			s.jobs[j.name] = &branchJob{}
		} else if last == b.push {
			continue
		}

		e := s.jobs[j.name]
		e.job, e.plan, e.added = j, plan, cmp.Or(e.added, b.push.id)
		if j.matched() != (pending{}) && (j.matchesOwn || !e.known) || e.postponed {
			e.changedIn = b.push.id
		}
		if j.matched() != (pending{}) && j.matchesOwn {
			e.restoredUntil = min(e.restoredUntil, b.id)
			if b.interrupted {
				e.restoredUntil = math.MaxInt
			}
		}

		e.filtered = e.filtered || j.changes != 0
		e.onPush = e.onPush || e.filtered || !j.excluded
		e.known = e.known || e.onPush || last == nil
		if j.hasNewWork || e.since == 0 {
			e.until = b.push.id
		}
		m.recordInherited(e, j, planner == nil && last == nil)
		e.setChanges(j.matched(), b, nil)
	}
}

// covers reports whether the commit of b has all pending changes of a job.
func (s *branchState) covers(b *build, e *branchJob) bool {
	last := s.plans[e.plan]
	isEarlier := b.event == doPush && last != nil && e.until != 0 && e.until <= b.push.id && b.push.id < last.id
	return last == b.push || isEarlier
}

func (e *branchJob) setChanges(p pending, b, settledBy *build) {
	e.changes, e.settledBy = p, settledBy
	e.postponed = false
	if p == (pending{}) {
		e.since = 0
	} else if e.since == 0 {
		e.since = b.push.id
	}
}

// hasResult reports whether j has passed or failed, and did not merely skip its step.
func (j *job) hasResult() bool {
	return j.status == failed || j.status == errored || j.status == passed && (j.works || j.isPlan())
}

// planJob returns the first plan job of b.
func (b *build) planJob() *job {
	j := &job{build: b, definition: definition{def: &jobDef{}, kind: plansFile, name: firstPlan}}
	j.status, j.endedAt = passed, b.plannedAt
	if b.unplanned != "" {
		j.status = b.unplanned
	}
	return j
}

// recordResult records a job that has ended.
func (m *model) recordResult(j *job) {
	s := m.branch(j.ref)
	e := s.jobs[j.name]
	if !j.isOfBranch() || !j.hasResult() || e == nil && !j.hasFailed() {
		return
	}

	if e != nil && e.plan != "" && j.event == doPush {
		e.onPush = true
	}

	r := m.newRerun(s, j)
	switch {
	case e != nil && e.rerun != nil && e.rerun.status != "" && e.rerun.ofPush && j.input:
	case e != nil && j.precedes(e.ran):
		if (j.def.Environment != "" || j.def.Trigger) && !j.isPlan() && !j.denied() {
			m.recordOlderDeployment(s, j)
		}
	case !j.hasFailed():
		isSchedulesPlan := j.name == firstPlan && j.event == schedule && e.rerun != nil && e.rerun.at.event != schedule
		if !isSchedulesPlan {
			s.recordRepair(e.rerun, j.build)
			e.ran, e.rerun = j.build, nil
		}
	case j.precedes(s.decided) && !r.filtered && !m.headAwaits(j, r):
	case e == nil:
		s.jobs[j.name] = &branchJob{ran: j.build, rerun: r}
	default:
		e.ran, e.rerun = j.build, r
	}
}

func (s *branchState) recordRepair(r *rerun, b *build) {
	if r != nil && r.filtered && r.status != "" && r.at.precedes(b) && (s.repaired == nil || s.repaired.precedes(b)) {
		s.repaired = b
	}
}

func (m *model) newRerun(s *branchState, j *job) *rerun {
	e := s.jobs[j.name]
	r := &rerun{at: j.build, job: j, status: j.status, endedAt: m.clock, changes: pending{job: allDirs}}
	isGate := func(j *job) bool { return !j.isPlan() && (j.needsApproval() || j.def.Trigger) }
	r.gated = isGate(j) || j.dependsOn(isGate)
	r.ofPush = j.event == doPush || e != nil && e.rerun != nil && e.rerun.status != "" && e.rerun.ofPush
	r.refused = j.status == errored && (j.isPlan() || !j.began)
	if j.event == doPush {
		r.changes = j.matched()
	}
	for _, other := range j.jobs {
		isNeeded := other == j || other.neededBy(func(dependent *job) bool { return dependent == j })
		if o := s.jobs[other.name]; isNeeded && e != nil && e.onPush && o != nil && o.filtered {
			r.needs, r.filtered = append(r.needs, other.name), true
		}
	}

	return r
}

func (m *model) recordOlderDeployment(s *branchState, j *job) {
	switch e := s.jobs[j.name]; {
	case e == nil:
	case e.rerun != nil:
		e.rerun.dormant = false
	default:
		e.rerun = m.newRerun(s, j)
		e.rerun.at, e.rerun.status = cmp.Or(e.ran, &build{}), ""
	}
}

// updateBranch applies the jobs and the result of a build that has changed.
func (m *model) updateBranch(b *build) {
	s := m.branch(b.ref)
	for _, j := range b.jobs {
		switch e := s.jobs[j.name]; {
		case e == nil || j.matched() == (pending{}) && !e.postponed || !s.covers(b, e):
		case e.postponed && s.plans[e.plan] != b.push:
		case j.complete() && e.settledBy == nil && !j.works && !j.isPlan():
			e.setChanges(pending{step: j.stepChanges}, b, b)
		case j.complete() && e.settledBy == nil:
			e.setChanges(pending{}, b, b)
		case !j.complete() && e.settledBy == b:
			e.setChanges(j.matched(), b, nil)
		}
	}
	s.recordPasses(b)
	m.postponeDeclined(b)
	for name, e := range s.jobs {
		isLaterPush := e.rerun != nil && b.event == doPush && b.isOfBranch() && b.unplanned == "" && e.rerun.at.precedes(b)
		isLaterPush = isLaterPush && e.rerun.endedAt <= b.plannedAt
		if j := b.job(name); isLaterPush && j != nil && j.status == skipped && s.onlySkips(b, name, e.rerun) {
			e.rerun.dormant = true
		}
	}
	if !b.isOfBranch() || b.result.open() || b.result == canceled || b.unplanned != "" {
		return
	}

	decides := b.event == doPush || len(s.plans) == 0 && b.result != skipped
	if decides && len(s.plans)+len(s.jobs) > 0 && (s.decided == nil || s.decided.id < b.origin().id) {
		s.decided = b.origin()
	}

	for name, e := range s.jobs {
		switch r := e.rerun; {
		case r == nil:
		case decides && r.at.precedes(b) && !s.stillAwaits(b, name, r) && !s.mayAwaitRenamed(b, name, r),
			r.status != "" && r.at.origin() == b.origin() && b.passesWithout(name):
			e.rerun = nil
		case b.event == doPush && r.at.precedes(b) && s.onlySkips(b, name, r):
			r.dormant = true
		}
	}
}

func (s *branchState) stillAwaits(b *build, name string, r *rerun) bool {
	if j := b.job(name); j != nil && r.status == failed && r.ofPush && j.awaitsCondition() {
		return true
	}
	if s.leavesOut(b, name, r) {
		return true
	}

	return b.planLacks(r) || b.has(func(j *job) bool {
		isOpen := j.status.open() || j.status == canceled || j.status == skipped && (b.result == failed || b.result == errored)
		return isOpen && (j.name == name || j.mayAdd(name)) && (r.filtered || !j.isBehindApproval() || s.followsFilter(j))
	})
}

// planLacks reports whether the path filters of b did not know about r.
func (b *build) planLacks(r *rerun) bool { return r.filtered && (r.endedAt > b.plannedAt || b.old) }

// awaitsCondition reports whether a condition that can hold for a later push keeps j from running for a change.
func (j *job) awaitsCondition() bool {
	return j.parent == nil && j.changes != 0 && j.excluded && !j.isDisabled()
}

// passesWithout reports whether b has passed, and has decided not to run a job.
func (b *build) passesWithout(name string) bool {
	if b.result != passed || name == firstPlan {
		return false
	}
	if j := b.job(name); j != nil {
		return !j.taken && j.ranNoStep()
	}
	return !b.has(func(j *job) bool { return (j.unreleased() || j.status == canceled) && j.mayAdd(name) })
}

func (m *model) headAwaits(failure *job, r *rerun) bool {
	s, name := m.branch(failure.ref), failure.name
	if s.leavesOut(s.decided, name, r) && !m.hasPassedSince(failure) {
		return true
	}

	j := s.decided.job(name)
	return s.mayAwaitRenamed(s.decided, name, r) || j != nil && (j.status.open() || j.unreleased()) && s.followsFilter(j)
}

func (s *branchState) mayAwaitRenamed(b *build, name string, r *rerun) bool {
	hasSuccessor := func(push int) bool {
		return !r.gated && b.has(func(j *job) bool {
			e := s.jobs[j.name]
			return e != nil && e.ran != nil && e.added == push && s.followsFilter(j)
		})
	}

	isGone := (r.filtered || r.changes != pending{}) && r.ofPush && r.status != "" && b.job(name) == nil
	return isGone && b.has(func(j *job) bool {
		e := s.jobs[j.name]
		waits := j.unreleased() && s.followsFilter(j) || j.awaitsCondition()
		return waits && e != nil && e.ran == nil && e.added > r.at.origin().id && !hasSuccessor(e.added)
	})
}

func (s *branchState) followsFilter(j *job) bool {
	isFiltered := func(j *job) bool { return j.changes != 0 || s.jobs[j.name] != nil && s.jobs[j.name].filtered }
	return isFiltered(j) || j.dependsOn(isFiltered)
}
