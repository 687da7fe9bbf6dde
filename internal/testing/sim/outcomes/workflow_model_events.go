package outcomes

// This file applies events and concurrency groups to the workflow model. It imports no code of narwhal.

import (
	"fmt"
	"slices"
	"strings"
)

type workflowModel struct {
	scenario  *workflowScenario
	git       *remote
	builds    []*workflowBuild
	clock     int
	scheduled bool // a build of main has read the schedules
}

// claim is the place of a unit in its concurrency group.
type claim int

const (
	unclaimed claim = iota
	waiting
	granted
)

func (b *workflowBuild) units() (all []*unit) {
	for _, run := range b.runs {
		all = append(all, run.all()...)
	}
	return all
}

func (m *workflowModel) units() (all []*unit) {
	for _, b := range m.builds {
		all = append(all, b.units()...)
	}
	return all
}

func (b *workflowBuild) ended() bool {
	return b.runs == nil || mergedResult(b.runs, (*unit).result) != ""
}

// outcome returns the status of a build that has ended.
func (b *workflowBuild) outcome() status {
	seen := map[status]bool{}
	for _, u := range b.units() {
		seen[errored] = seen[errored] || slices.ContainsFunc(u.entries, func(e *entry) bool { return e.refused })
		seen[passed] = seen[passed] || u.entries == nil
		seen[canceled] = seen[canceled] || u.canceled || u.result() == resultCanceled
		seen[u.status] = seen[u.status] || u.result() != resultSuccess
	}
	for _, s := range []status{errored, failed, canceled, passed} {
		if b.canceled && s == canceled || !b.canceled && seen[s] {
			return s
		}
	}
	return skipped
}

// find returns the build and the open job of an event. Each may be nil.
func (m *workflowModel) find(e *event) (*workflowBuild, *unit) {
	if e.Build < 1 || e.Build > len(m.builds) {
		return nil, nil
	}
	b := m.builds[e.Build-1]
	for _, u := range b.units() {
		if u.name == e.Job && u.isOpenJob() {
			return b, u
		}
	}
	return b, nil
}

// possible reports whether an event has an effect.
func (m *workflowModel) possible(e *event) bool {
	switch b, j := m.find(e); {
	case startsBuild(e):
		return m.canStart(e)
	case e.Do == doFinish:
		return j != nil && j.status == running
	case e.Do == doApprove, e.Do == doReject:
		return j != nil && j.status == held
	case e.Do == doCancel:
		return j != nil && !j.stopping || b != nil && e.Job == "" && !b.ended()
	case b == nil || e.Job != "":
		return false
	default:
		return e.Do == doRetry || b.ended() && b.outcome() != passed && b.outcome() != skipped && !b.sharesGroup()
	}
}

func startsBuild(e *event) bool {
	return slices.Contains([]string{doPush, doPullRequest, doMergeGroup, doQueuePush, doTick, doStart}, e.Do)
}

// canStart reports whether there is a workflow, and whether the API accepts a manual build.
func (m *workflowModel) canStart(e *event) bool {
	return slices.ContainsFunc(m.scenario.Workflows, func(w workflowDef) bool {
		switch {
		case e.Do != doStart:
			return len(w.Jobs) > 0
		case m.git.heads[branchOf(e)] == nil:
			return false
		case e.Workflow == "":
			return len(w.Jobs) > 0 && !e.Input
		}
		return w.Name == e.Workflow && w.lists(onDispatch)
	})
}

// sharesGroup reports whether two runs or calls have the same group. If a retry keeps their first jobs, either can
// enter it first.
func (b *workflowBuild) sharesGroup() bool {
	seen := make(map[string]bool)
	for _, u := range b.units() {
		if u.entries == nil || u.def.Group == nil {
			continue
		}
		if seen[u.group()] {
			return true
		}
		seen[u.group()] = true
	}
	return false
}

func (m *workflowModel) apply(e *event, w *webhook) {
	m.clock++
	switch b, j := m.find(e); {
	case startsBuild(e):
		for _, t := range m.buildEvents(e, w) {
			m.addBuild(&workflowBuild{buildEvent: t})
			m.scheduled = m.scheduled || t.ref.name == mainRef
		}
	case e.Do == doFinish:
		j.finish(e, m.clock)
	case e.Do == doApprove:
		j.status = queued
	case e.Do == doReject:
		j.status, j.rejected = canceled, true
		j.stopLaterCombinations()
	case e.Do == doCancel && j != nil:
		j.cancelAlone()
	case e.Do == doCancel:
		b.cancel()
	default:
		m.retry(b, e.Do == doRetryFailed)
	}
	for m.evaluate() || m.advanceClaims() || m.cancelApproval() {
	}
	for _, u := range m.units() {
		if u.status == queued && u.nextGate() == nil {
			u.status = running
		}
	}
}

// buildEvents returns the builds that an event creates. w is its webhook, if it has one.
func (m *workflowModel) buildEvents(e *event, w *webhook) (all []buildEvent) {
	t := buildEvent{event: e.Do, ref: branchOf(e), level: levelRepository}
	if w != nil {
		t.ref = w.ref
	}
	t.commit = m.git.heads[t.ref]
	switch {
	case t.ref.name == mainRef:
		t.level = levelProtected
	case w != nil && w.fork:
		t.level = levelFork
	}
	switch {
	case e.Do == doTick:
		for _, def := range m.scenario.Workflows {
			if m.scheduled && def.lists(onSchedule) {
				t.event, t.workflow = onSchedule, def.Name
				all = append(all, t)
			}
		}
		return all
	case e.Do == doStart && e.Workflow != "":
		t.event, t.workflow, t.input, t.manual = onDispatch, e.Workflow, e.Input, true
	case e.Do == doStart:
		t.event, t.manual = onPush, true
	case w == nil:
		return nil
	case e.Do == doQueuePush:
		t.event = onPush
	}
	return []buildEvent{t}
}

// starts evaluates a workflow's "on". The filter of a pull request or a merge group applies to its base, which is main.
func (t *buildEvent) starts(w *workflowDef) bool {
	switch {
	case !w.lists(t.event), t.workflow != "" && t.workflow != w.Name:
		return false
	case t.event != onPush:
		return true
	case strings.HasPrefix(t.ref.name, queuePrefix) && w.lists(onMergeGroup): // unlike at GitHub, it runs only once
		return false
	}
	return !w.OnlyMain || t.ref.name == mainRef
}

func (m *workflowModel) addBuild(b *workflowBuild) {
	m.builds = append(m.builds, b)
	b.id = len(m.builds)
	for i := range m.scenario.Workflows {
		w := &m.scenario.Workflows[i]
		run := &unit{name: w.Name, key: w.Name, def: &workflowJob{Group: w.Group}, build: b}
		run.declare(validJobs(w.Jobs, false))
		if b.starts(w) {
			b.runs = append(b.runs, run)
		}
	}
}

func (m *workflowModel) retry(old *workflowBuild, onlyFailed bool) {
	b := &workflowBuild{buildEvent: old.buildEvent, reused: map[string]*unit{}}
	b.behind = m.git.heads[b.ref] != b.commit
	for _, u := range old.units() {
		if onlyFailed && u.entries == nil && u.reusable() {
			b.reused[u.name] = u
		}
	}
	m.addBuild(b)
}

func (u *unit) finish(e *event, now int) {
	if isHostFailure(e.Exit) && !u.stopping && u.survives(e.Exit) {
		return
	}

	u.status, u.endedAt, u.canceled = passed, now, u.isCanceled()
	if u.stopping {
		u.status = canceled
		u.endSequence()
		return
	}
	if isHostFailure(e.Exit) {
		u.status = errored
		u.failFast()
		return
	}
	u.outputs = map[string]string{"flag": fmt.Sprint(e.Flag), "list": list(numbers(max(e.Count, 1)))}
	if e.Exit == exitFail {
		u.status = failed
		u.failFast()
	}
}

// cancel applies a user's cancellation. It is the second one for whatever was canceled before.
func (b *workflowBuild) cancel() {
	b.canceled = true
	for _, u := range b.units() {
		if u.canceled {
			u.stop()
		}
	}
	for _, run := range b.runs {
		run.cancel()
	}
}

func (m *workflowModel) evaluate() (changed bool) {
	for _, u := range m.units() {
		for _, e := range u.entries {
			changed = e.evaluate() || changed
		}
	}
	return changed
}

// nextGate returns the outermost unit around a job that lacks its slot or its group, or nil.
func (u *unit) nextGate() *unit {
	for _, outer := range u.path() {
		if outer.needsSlot() || outer.def.Group != nil && outer.claim != granted {
			return outer
		}
	}
	return nil
}

func (u *unit) needsSlot() bool {
	return u.def.MaxParallel > 0 && (u.def.Matrix > 0 || u.def.Dynamic) && !u.slot
}

// advanceClaims makes one change to the groups and slots, and reports whether there was one.
func (m *workflowModel) advanceClaims() bool {
	all := m.units()
	for _, u := range all {
		if (u.slot || u.claim != unclaimed) && !slices.ContainsFunc(u.all(), (*unit).isOpenJob) {
			u.slot, u.claim = false, unclaimed
		}
	}
	for _, l := range []level{levelProtected, levelRepository, levelFork} {
		for _, u := range all {
			blocks := func(other *unit) bool { return other.claim == granted && other.affects(u) }
			if u.claim == waiting && u.build.level == l && !slices.ContainsFunc(all, blocks) {
				u.claim = granted
				return true
			}
		}
	}
	for _, j := range all {
		if j.status != queued || j.nextGate() == nil || j.yieldsSlot() {
			continue
		}

		if j.comesTooLate(all) {
			j.nextGate().replace()
			return true
		}
		if j.nextGate().enter(all) {
			return true
		}
	}
	return false
}

// comesTooLate reports whether a job reaches a group with cancel-in-progress after it has passed there for a newer push.
// At GitHub, it would run.
func (u *unit) comesTooLate(all []*unit) bool {
	gate, b := u.nextGate(), u.build
	isPush := func(b *workflowBuild) bool { return b.reused == nil && !b.manual && b.event != onSchedule }
	if gate.needsSlot() || gate.claim != unclaimed || !gate.def.Group.Cancel || !isPush(b) {
		return false
	}

	return slices.ContainsFunc(all, func(same *unit) bool {
		newer := same.build
		isNewer := newer.id > b.id && isPush(newer) && newer.ref == b.ref && newer.event == b.event && newer.commit != b.commit
		return isNewer && newer.level >= b.level && same.entries == nil && same.name == u.name && same.status == passed
	})
}

// yieldsSlot reports whether another combination gets the slot for which a job waits. GitHub defines no order. In
// narwhal, a job that reads its needs is created last.
func (u *unit) yieldsSlot() bool {
	gate := u.nextGate()
	isLate := func(j *unit) bool {
		return slices.ContainsFunc(j.path()[len(gate.path()):], func(inner *unit) bool {
			return inner.def.Dynamic || inner.def.conditionReadsNeed()
		})
	}

	return gate.needsSlot() && isLate(u) && slices.ContainsFunc(gate.of.units, func(other *unit) bool {
		return other.needsSlot() && slices.ContainsFunc(other.all(), func(j *unit) bool { return j.status == queued && !isLate(j) })
	})
}

// group returns the name of the unit's concurrency group. Runs can share theirs.
func (u *unit) group() string {
	name := u.key
	if u.of == nil {
		name = "run" + u.def.Group.Name
	}
	if u.def.Group.PerRef {
		name += u.build.ref.name
	}
	if u.def.Group.PerEvent {
		name += u.build.event
	}
	return name
}

// affects reports whether u can delay or cancel other.
func (u *unit) affects(other *unit) bool {
	return u != other && u.group() == other.group() && u.build.level >= other.build.level
}

// replaces reports whether u cancels other, if other has reached their group first.
func (u *unit) replaces(other *unit, otherClaim claim) bool {
	works := func(j *unit) bool { return j.isOpenJob() && j.status != held && !j.stopping && !j.isCanceled() }
	isOtherRun := u.build == other.build && u.path()[0] != other.path()[0] // unlike at GitHub, it waits
	return u.affects(other) && !isOtherRun && (otherClaim == waiting || u.def.Group.Cancel) &&
		(!u.build.behind || other.build.behind) && slices.ContainsFunc(u.all(), works)
}

// enter takes a slot or joins a group, and reports whether anything has changed.
func (u *unit) enter(all []*unit) bool {
	if u.needsSlot() {
		u.slot = u.takenSlots() < u.def.MaxParallel
		return u.slot
	}
	if u.claim != unclaimed {
		return false
	}
	others := slices.DeleteFunc(slices.Clone(all), func(other *unit) bool { return other.claim == unclaimed })
	for _, newer := range others { // it would have had to wait if the newer one has to
		if newer.build.id > u.build.id && newer.replaces(u, newer.claim) {
			u.replace()
			return true
		}
	}
	for _, older := range others {
		if older.build.id <= u.build.id && u.replaces(older, older.claim) {
			older.replace()
		}
	}
	u.claim = waiting
	return true
}

// takenSlots counts the combinations of u's matrix that have a slot, and the earlier ones that await approval.
func (u *unit) takenSlots() (n int) {
	own := slices.Index(u.of.units, u)
	for i, other := range u.of.units {
		n += count(other.slot || i < own && slices.ContainsFunc(other.all(), func(j *unit) bool { return j.status == held }))
	}
	return n
}

// cancelAlone applies a user's cancellation of one job.
func (u *unit) cancelAlone() {
	u.canceledAlone = u.canceledAlone || !u.stopping
	u.stop()
	u.endSequence()
}

// endSequence stops the combinations behind a deployment that a user has canceled, once it has ended.
func (u *unit) endSequence() {
	if u.canceledAlone && u.status == canceled && u.def.Environment != "" && !u.isCanceled() {
		u.stopLaterCombinations()
	}
}

// stopLaterCombinations applies fail-fast to the combinations that wait behind a rejected or canceled job.
func (u *unit) stopLaterCombinations() {
	for _, outer := range u.path()[1:] {
		for _, later := range outer.of.units[slices.Index(outer.of.units, outer)+1:] {
			if later.needsSlot() && !outer.def.KeepGoing && !u.def.ContinueOnError {
				later.stop()
			}
		}
	}
}

func (u *unit) replace() {
	if u.entries != nil {
		u.cancel()
	}
	if u.entries == nil || u.claim != granted {
		u.stop()
	}
}
