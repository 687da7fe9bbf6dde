package sim

import (
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/runner"
)

// nodeAttempt is an attempt in the memory of a node's process.
type nodeAttempt struct {
	ref       fsm.AttemptRef
	work      link.Work
	state     runner.State
	container *container // nil until it is started
	preparing bool
}

func (a *nodeAttempt) alive() bool { return a.state < runner.Ended }

func (a *nodeAttempt) exclusive() bool {
	return a.work.Spec != nil && a.work.Spec.OnNodeLoss == pipeline.NodeLossFail
}

type tombstone struct {
	ref   fsm.AttemptRef
	state runner.State
}

// sentBeat records when a heartbeat was sent, on the lease clock and in true virtual time.
type sentBeat struct {
	clock time.Time
	at    time.Duration
}

// nodeRunner is the in-memory state of a node's process. It models package runner around the real decision
// functions.
type nodeRunner struct {
	m          *member
	attempts   []*nodeAttempt
	tombstones []tombstone
	wanted     *link.Wanted
	works      map[fsm.AttemptRef]*link.Work

	stream     *stream
	backoff    time.Duration
	unacked    []link.Report
	lastID     uint64
	seq        uint64
	sent       map[uint64]sentBeat
	beatAt     time.Duration // when the last heartbeat was sent
	leaseUntil time.Time
	adoptUntil time.Time // adopted attempts may run without a lease until then
	writing    bool      // a step is waiting for a disk write
	stepAgain  bool
}

// newRunner restores a runner from the ledger.
func newRunner(m *member) *nodeRunner {
	r := &nodeRunner{m: m, backoff: 50 * time.Millisecond, sent: make(map[uint64]sentBeat)}
	for _, c := range m.disk.closed {
		r.tombstones = append(r.tombstones, tombstone{c.ref, c.state})
	}
	for _, e := range m.disk.entries {
		a := &nodeAttempt{ref: e.ref, work: e.work, state: runner.Alive}
		r.attempts = append(r.attempts, a)
		if e.outcome != nil {
			a.state = runner.Ended
			r.report(link.Report{Ref: e.ref, Outcome: e.outcome})
		}
	}
	return r
}

func (r *nodeRunner) begin() {
	r.adoptUntil = r.clock().Add(lease)
	for _, a := range slices.Clone(r.attempts) {
		if a.alive() {
			r.resume(a)
		}
	}
	r.watchLease()
	r.dial()
}

func (r *nodeRunner) clock() time.Time { return r.m.fenceClock() }

// fenceClock returns the time on the clock that the node's lease uses.
func (m *member) fenceClock() time.Time {
	if m.w.opt.Bugs.FenceByWallClock {
		return m.wall()
	}
	return m.mono()
}

func (r *nodeRunner) find(ref fsm.AttemptRef) *nodeAttempt {
	for _, a := range r.attempts {
		if a.ref == ref {
			return a
		}
	}
	return nil
}

// step performs the actions that Reconcile returns. It persists each attempt before starting it.
func (r *nodeRunner) step() {
	if r.wanted == nil {
		return
	}
	if r.writing {
		r.stepAgain = true
		return
	}
	var starts, refused []*nodeAttempt
	var disowned []fsm.AttemptRef
	want := *r.wanted
	if r.m.w.opt.Bugs.StaleAssignmentsTrusted {
		want.Index = 1 << 60
	}
	for _, act := range runner.Reconcile(r.attemptStates(), want) {
		switch a := r.find(act.Ref); act.Verb {
		case "start":
			a = &nodeAttempt{ref: act.Ref, work: *r.workOf(act.Ref), state: runner.Alive, preparing: true}
			if a.exclusive() && r.leaseUntil.Before(r.clock()) {
				continue // reconsidered when the lease is renewed
			}
			r.attempts = append(r.attempts, a)
			starts = append(starts, a)
		case "cancel":
			r.halt(a, runner.Canceling)
		case "abort":
			r.m.w.logf("%s aborts %s, assignments of index %d", r.m.id, a.ref, want.Index)
			if !r.m.w.opt.Bugs.SupersededRunsOn {
				r.halt(a, runner.Aborting)
			}
		case "refuse":
			a = &nodeAttempt{ref: act.Ref, state: runner.Ended}
			if w := r.workOf(act.Ref); w != nil {
				a.work = *w
			}
			r.attempts = append(r.attempts, a)
			refused = append(refused, a)
		case "disown":
			disowned = append(disowned, act.Ref)
		case "resync":
			if r.stream != nil && !r.m.w.opt.Bugs.NoResync {
				r.stream.closeNode()
			}
			return
		}
	}
	r.persistAndStart(starts, refused, disowned)
}

// workOf returns an attempt's Work from the latest assignments, or nil.
func (r *nodeRunner) workOf(ref fsm.AttemptRef) *link.Work {
	for _, a := range r.wanted.Attempts {
		if a.Ref == ref {
			return a.Work
		}
	}
	return nil
}

// persistAndStart writes new attempts to the ledger, and starts them only after that.
func (r *nodeRunner) persistAndStart(starts, refused []*nodeAttempt, disowned []fsm.AttemptRef) {
	canceled := fsm.Outcome{Status: fsm.Canceled, Cause: fsm.CauseCanceled, Message: "canceled before it was started"}
	lostOutcome := fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseNodeLost, Message: "its result was discarded"}
	for _, ref := range disowned {
		for i := range r.tombstones {
			if r.tombstones[i].ref == ref {
				r.tombstones[i].state = runner.Closed
			}
		}
		r.report(link.Report{Ref: ref, Outcome: &lostOutcome})
	}
	if len(starts)+len(refused) == 0 {
		return
	}
	r.writing = true
	if r.m.w.opt.Bugs.StartBeforeLedger {
		for _, a := range starts {
			r.run(a)
		}
	}
	latency := 5 * time.Millisecond
	if r.m.w.opt.Bugs.StartBeforeLedger {
		latency = 2 * time.Second
	}
	r.m.write(latency, func() {
		r.m.disk.synced()
		for _, a := range append(slices.Clone(starts), refused...) {
			r.m.disk.entries = append(r.m.disk.entries, &entry{ref: a.ref, work: a.work})
		}
		for _, a := range refused {
			r.m.disk.end(a.ref, canceled)
			r.m.w.check.nodeOutcomes[a.ref] = canceled
			r.report(link.Report{Ref: a.ref, Outcome: &canceled})
		}
		if len(starts) > 0 && r.m.maybeKillAt("attempts are persisted, before they start") {
			return
		}
		if !r.m.w.opt.Bugs.StartBeforeLedger {
			for _, a := range starts {
				r.run(a)
			}
		}
		r.writing = false
		if r.stepAgain {
			r.stepAgain = false
			r.step()
		}
	})
}

func (r *nodeRunner) attemptStates() map[fsm.AttemptRef]runner.State {
	have := make(map[fsm.AttemptRef]runner.State)
	if !r.m.w.opt.Bugs.NoTombstones {
		for _, t := range r.tombstones {
			have[t.ref] = t.state
		}
	}
	for _, a := range r.attempts {
		have[a.ref] = a.state
	}
	return have
}

func (r *nodeRunner) addTombstone(a *nodeAttempt, s runner.State) {
	r.attempts = slices.DeleteFunc(r.attempts, func(o *nodeAttempt) bool { return o == a })
	r.tombstones = append(r.tombstones, tombstone{a.ref, s})
	r.m.disk.close(a.ref, s)
}

// halt moves an attempt to a stopping state. An attempt that is being prepared or adopted notices when that step is
// done.
func (r *nodeRunner) halt(a *nodeAttempt, to runner.State) {
	if !a.alive() || a.state >= to {
		return
	}
	a.state = to
	if !a.preparing {
		r.stop(a)
	}
}

// stop stops an attempt's container within the grace period for its state.
func (r *nodeRunner) stop(a *nodeAttempt) {
	c := a.container
	if c == nil {
		return
	}
	delay := grace
	if a.state == runner.Fencing {
		delay = fenceGrace
	}
	if r.m.w.chance(0.4) { // the other containers ignore SIGTERM
		delay = r.m.w.between(0, delay)
	}
	r.m.after(delay, func() { c.exit(fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseFailure, Message: "killed"}) })
}

// watchLease stops exclusive attempts when the lease expires.
func (r *nodeRunner) watchLease() {
	left := max(r.leaseUntil.Sub(r.clock()), r.adoptUntil.Sub(r.clock()))
	if left > 0 {
		r.m.after(min(left, lease)+time.Microsecond, r.watchLease)
		return
	}
	if !r.m.w.opt.Bugs.NoSelfFence {
		for _, a := range r.attempts {
			if a.exclusive() && a.alive() && a.state < runner.Fencing {
				r.m.w.result.Fenced++
				r.m.w.check.fenced[a.ref] = true
				r.m.w.logf("%s fences %s", r.m.id, a.ref)
				r.halt(a, runner.Fencing)
			}
		}
	}
	r.m.after(100*time.Millisecond, r.watchLease)
}
