package outcomes

// This file has the reference for GitHub's rules of needs, status functions, matrices and calls. Unlike narwhal, it
// keeps a tree of calls, and evaluates each job when its needs have ended. It imports no code of narwhal.

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// The results in the needs context, from the weakest in a matrix to the strongest.
const (
	resultSkipped  = "skipped"
	resultSuccess  = "success"
	resultCanceled = "cancelled"
	resultFailure  = "failure"
)

// facts holds what a condition can read. need and flag are the result and the output of the job's first need.
type facts struct {
	success, failure, cancelled, flag bool
	need                              string
	anySkipped                        bool // among the direct and indirect needs
}

// eventConditions depend only on the event. Like every condition without a status function, they imply success().
var eventConditions = map[string]func(b *workflowBuild) bool{
	"github.event_name == 'push'":              func(b *workflowBuild) bool { return b.event == onPush },
	"github.event_name != 'merge_group'":       func(b *workflowBuild) bool { return b.event != onMergeGroup },
	"github.event_name != 'workflow_dispatch'": func(b *workflowBuild) bool { return b.event != onDispatch },
	"github.event_name != 'schedule'":          func(b *workflowBuild) bool { return b.event != onSchedule },
	"github.event.inputs.go != 'yes'":          func(b *workflowBuild) bool { return !b.input },
	"!github.event.schedule && !github.event.merge_group": func(b *workflowBuild) bool {
		return b.event != onSchedule && b.event != onMergeGroup
	},
}

var conditions = map[string]func(f facts) bool{
	"":                           func(f facts) bool { return f.success },
	"always()":                   func(facts) bool { return true },
	"failure()":                  func(f facts) bool { return f.failure },
	"cancelled()":                func(f facts) bool { return f.cancelled },
	"!cancelled()":               func(f facts) bool { return !f.cancelled },
	"!failure()":                 func(f facts) bool { return !f.failure },
	"success() || failure()":     func(f facts) bool { return f.success || f.failure },
	"!failure() && !cancelled()": func(f facts) bool { return !f.failure && !f.cancelled },

	"NEED.outputs.flag == 'true'":              func(f facts) bool { return f.success && f.flag },
	"always() && NEED.result == 'skipped'":     func(f facts) bool { return f.need == resultSkipped },
	"always() && NEED.result == 'cancelled'":   func(f facts) bool { return f.need == resultCanceled },
	"!cancelled() && NEED.result != 'failure'": func(f facts) bool { return !f.cancelled && f.need != resultFailure },

	"!cancelled() && !contains(needs.*.result, 'failure')": func(f facts) bool { return !f.cancelled && !f.failure },
	"always() && contains(needs.*.result, 'skipped')":      func(f facts) bool { return f.anySkipped },
}

var (
	conditionTexts      = slices.Sorted(maps.Keys(conditions))[1:]
	eventConditionTexts = slices.Sorted(maps.Keys(eventConditions))
)

// buildEvent describes the event that started a build. A retry has the same event.
type buildEvent struct {
	event    string
	ref      ref
	commit   *commit
	level    level
	workflow string // the only one that a schedule or a dispatch starts
	manual   bool   // a user has started it
	input    bool
}

type workflowBuild struct {
	buildEvent
	id       int
	behind   bool // it retries a commit that is no longer the head
	canceled bool
	runs     []*unit
	reused   map[string]*unit // the jobs whose results a retry keeps, by name
}

// entry is a key of "jobs" in a run or a call.
type entry struct {
	def   *workflowJob
	in    *unit
	needs []*entry
	units []*unit // of its matrix, once its condition has held
	ended string  // its result, if it has ended without units

	notRun  bool // it is not run here
	refused bool // it needs such a job
}

// unit is a run, or one combination of an entry. It is a job if it has no entries.
type unit struct {
	name    string
	key     string // of its group
	def     *workflowJob
	build   *workflowBuild
	of      *entry // nil for a run
	entries []*entry

	canceled bool // cancelled() is true in it
	claim    claim
	slot     bool // it counts towards max-parallel

	status   status
	stopping bool
	lost     bool // it has lost a node
	rejected bool
	outputs  map[string]string
	endedAt  int

	canceledAlone bool // a user has canceled the job, and not its run
}

func (u *unit) parent() *unit {
	if u.of == nil {
		return nil
	}
	return u.of.in
}

// path returns the units from the run to u.
func (u *unit) path() []*unit {
	if u == nil {
		return nil
	}
	return append(u.parent().path(), u)
}

func (u *unit) isCanceled() bool { return u != nil && (u.canceled || u.parent().isCanceled()) }

// all returns u and the units in it.
func (u *unit) all() []*unit {
	all := []*unit{u}
	for _, e := range u.entries {
		for _, inner := range e.units {
			all = append(all, inner.all()...)
		}
	}
	return all
}

func (u *unit) isOpenJob() bool { return u.status == held || u.status == queued || u.status == running }

// result returns "" until the unit has ended.
func (u *unit) result() string {
	switch {
	case u.entries != nil:
		return mergedResult(u.entries, (*entry).result)
	case u.isOpenJob():
		return ""
	case u.status == canceled && !u.rejected:
		return resultCanceled
	case u.status == passed, u.def.ContinueOnError && !u.rejected:
		return resultSuccess
	}
	return resultFailure
}

func (e *entry) result() string { return cmp.Or(e.ended, mergedResult(e.units, (*unit).result)) }

func mergedResult[T any](parts []T, resultOf func(T) string) (merged string) {
	order := []string{resultSkipped, resultSuccess, resultCanceled, resultFailure}
	for _, part := range parts {
		result := resultOf(part)
		if result == "" {
			return ""
		}
		if slices.Index(order, result) > slices.Index(order, merged) {
			merged = result
		}
	}
	return merged
}

// output returns the value that the last job to end has set. A call has only the flag of its first entry.
func (e *entry) output(name string) (value string) {
	last := 0
	for _, u := range e.units {
		jobs := []*unit{u}
		if u.entries != nil && name == "flag" {
			jobs = u.entries[0].units
		}
		for _, j := range jobs {
			if j.outputs[name] != "" && j.endedAt >= last {
				value, last = j.outputs[name], j.endedAt
			}
		}
	}
	return value
}

// anyAncestor reports whether one of the entry's direct or indirect needs matches.
func (e *entry) anyAncestor(match func(*entry) bool) bool {
	return slices.ContainsFunc(e.needs, func(need *entry) bool { return match(need) || need.anyAncestor(match) })
}

// holds evaluates the entry's condition.
func (e *entry) holds(cancelled bool) bool {
	f := facts{cancelled: cancelled || e.anyAncestor(func(a *entry) bool { return a.result() == resultCanceled })}
	f.anySkipped = e.anyAncestor(func(a *entry) bool { return a.result() == resultSkipped })
	f.success = !cancelled && !e.anyAncestor(func(a *entry) bool { return a.result() != resultSuccess })
	f.failure = e.anyAncestor(func(a *entry) bool { return a.result() == resultFailure })
	if len(e.needs) > 0 {
		f.need, f.flag = e.needs[0].result(), e.needs[0].output("flag") == "true"
	}
	if eventConditions[e.def.If] != nil {
		return f.success && !e.neverRuns()
	}
	return conditions[e.def.If](f)
}

// declare gives a run or a call its entries.
func (u *unit) declare(jobs []workflowJob) {
	byName := make(map[string]*entry)
	for i := range jobs {
		e := &entry{def: &jobs[i], in: u}
		for _, name := range e.def.Needs {
			e.needs = append(e.needs, byName[name])
		}
		byName[e.def.Name], u.entries = e, append(u.entries, e)
	}
}

// neverRuns reports whether the entry is skipped from the start, so that a cancellation does not change its result.
func (e *entry) neverRuns() bool {
	holds := eventConditions[e.def.If]
	return holds != nil && !holds(e.in.build)
}

// evaluate starts or ends an entry whose needs have ended, and reports whether it did.
func (e *entry) evaluate() bool {
	if e.ended != "" || e.units != nil || e.anyAncestor(func(a *entry) bool { return a.result() == "" }) {
		return false
	}

	cancelled := e.in.isCanceled()
	runs := e.holds(cancelled) && !(cancelled && e.def.Environment == production) // a canceled run asks for no approval
	switch {
	case runs && e.def.isLeftOut():
		e.notRun = true
		e.ended = resultSuccess
	case e.isRefused(runs || e.def.Dynamic && e.holds(cancelled)): // the environment of a dynamic job is not known yet
		e.refused = true
		e.ended = resultFailure
	case runs:
		e.expand()
	case cancelled && !e.neverRuns():
		e.ended = resultCanceled
	default:
		e.ended = resultSkipped
	}
	return true
}

func (e *entry) expand() {
	size := e.def.Matrix
	if e.def.Dynamic {
		size = len(cmp.Or(e.needs[0].output("list"), "[1]")) / len("1, ")
	}
	for i := range max(size, 1) {
		u := &unit{name: e.in.name + "/" + e.def.Name, key: e.in.key + "-" + e.def.Name, def: e.def, build: e.in.build, of: e}
		if size > 0 {
			u.name += fmt.Sprintf(" (%d)", i+1)
		}
		e.units = append(e.units, u)
		u.declare(e.def.Jobs)
		if u.entries == nil {
			u.release()
		}
	}
	for _, u := range e.units {
		u.failFast()
	}
}

// release gives a job its first status.
func (u *unit) release() {
	b, env := u.build, u.def.Environment
	switch old := b.reused[u.name]; {
	case old != nil:
		u.status, u.outputs, u.endedAt = old.status, old.outputs, old.endedAt
	case env != "" && b.level == levelFork, env == production && b.level != levelProtected:
		u.status = errored
	case env == production:
		u.status = held
	default:
		u.status = queued
	}
}

// failFast stops the other combinations of each matrix around a job that has failed.
func (u *unit) failFast() {
	if u.entries != nil || u.result() != resultFailure || u.rejected {
		return
	}
	for _, outer := range u.path()[1:] {
		for _, sibling := range outer.of.units {
			if sibling != outer && !outer.def.KeepGoing {
				sibling.stop()
			}
		}
	}
}

// stop ends everything in a unit, whatever its conditions are.
func (u *unit) stop() {
	for _, inner := range u.all() {
		if inner.status == running {
			inner.stopping = true
		} else if inner.isOpenJob() {
			inner.status = canceled
		}
		for _, e := range inner.entries {
			if e.units == nil && e.ended == "" && !e.neverRuns() {
				e.ended = resultCanceled
			}
		}
	}
}

// cancel cancels a run or a call. Its open jobs continue if their conditions still hold, unless it has not started.
func (u *unit) cancel() {
	if u.result() != "" || u.isCanceled() {
		return
	}
	u.canceled = true
	if u.def.Group != nil && u.claim != granted {
		u.stop()
	}
	for _, inner := range u.all() {
		if inner.status == held || inner.isOpenJob() && !inner.of.holds(true) {
			inner.stop()
		}
	}
}

// reusable reports whether a retry of the failed jobs keeps a job's result: it and all before it have succeeded or
// were skipped, before any cancellation.
func (u *unit) reusable() bool {
	for _, outer := range u.path()[1:] {
		if outer.of.anyAncestor(func(a *entry) bool { return !a.clean() }) {
			return false
		}
	}
	return u.result() == resultSuccess && !u.canceled
}

func (e *entry) clean() bool {
	dirty := func(u *unit) bool { return u.entries == nil && u.canceled }
	return (e.result() == resultSuccess || e.result() == resultSkipped) &&
		!slices.ContainsFunc(e.units, func(u *unit) bool { return slices.ContainsFunc(u.all(), dirty) })
}

// secrets returns the names of the stored secrets that a job gets.
func (u *unit) secrets() (names []string) {
	if u.def.Secrets == "" || u.build.level == levelFork {
		return nil
	}
	names = []string{"TOKEN"}
	if u.build.level == levelProtected {
		names = append(names, "MAIN_KEY")
	}
	if u.def.Environment == production { // a call must pass these too
		names = append(names, "ENV_KEY")
	}
	for call := u.parent(); call.of != nil; call = call.parent() {
		if call.def.Secrets == "" {
			names = nil
		} else if call.def.Secrets == namedSecrets {
			names = names[:min(len(names), 1)]
		}
	}
	slices.Sort(names)
	return names
}
