package sched

import (
	"context"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/link"
)

// This file keeps exclusive jobs from running twice when nodes have different timeouts. The leader tells each node
// the length of its lease, and records an upper bound in the replicated state for the next leader.

// grants is the state that Leases needs to limit the leases that it grants.
type grants struct {
	stepDown time.Duration // Config.StepDown
	unknown  time.Duration // Config.UnknownLease
	bound    time.Duration // a lower limit on the state's LeaseBound; 0 if none is recorded
	// unboundedUntil is the start of this term if earlier leaders recorded no bound. Until then, each node may have
	// used its own timeout.
	unboundedUntil time.Time
}

// inheritGrants accounts for the leases that earlier leaders may have granted until now.
func (l *Leases) inheritGrants(s *fsm.State, stepDown, unknown time.Duration, now time.Time) {
	l.grants = grants{stepDown: stepDown, unknown: unknown, bound: s.LeaseBound()}
	if l.bound == 0 {
		l.unboundedUntil = now
	}
	for id, n := range l.nodes {
		n.stoppedBy = now.Add(l.bound)
		if l.bound == 0 && slices.ContainsFunc(slices.Collect(s.Placed(id)), (*fsm.Job).Exclusive) {
			n.stoppedBy = now.Add(unknown)
		}
	}
}

// earlierGrants returns when the leases that a node got before its hello have all expired.
func (l *Leases) earlierGrants(h *link.Hello) time.Time {
	old, ok := l.nodes[h.Node.ID]
	if !ok || old.incarnation != h.Node.Incarnation && len(h.Runs) == 0 {
		return time.Time{} // a new process starts no exclusive job until it has a new lease
	}
	return latest(old.stoppedBy, l.unboundedUntil.Add(h.Lost))
}

// stopTime returns how long after an acknowledged heartbeat a node may still run an exclusive job. The node sends
// SIGTERM after 80% of the granted timeout and then waits for its own grace period. Another 10% is a safety margin.
func (l *Leases) stopTime(n *lease) time.Duration {
	if n.ownLost == 0 { // an earlier release, which ignores the grant
		return max(l.lost, l.unknown)
	}
	return max(l.lost, l.lost*9/10+n.fenceGrace)
}

// grant returns the loss timeout from which a node must derive its lease. It is the leader's own, unless the next
// leader would not know to wait that long.
//
// ok is false if the recorded bound has no room for the node's grace period. The heartbeat must then get no response
// until a higher bound is recorded. The node keeps its current lease, which a shorter grant would replace.
func (l *Leases) grant(id fsm.NodeID) (lost time.Duration, ok bool) {
	n, known := l.nodes[id]
	switch covered := l.bound - l.stepDown; {
	case !known:
		return l.lost, true
	case l.bound == 0:
		return min(l.lost, n.ownLost), true
	case covered >= l.stopTime(n):
		return l.lost, true
	default:
		lost = min(l.lost, covered)
		return lost, lost > 0 && lost*9/10+n.fenceGrace <= covered
	}
}

// wantedBound returns the lease bound that the state should hold. If recheck is not zero, the bound can be lowered
// at that time.
func (l *Leases) wantedBound(now time.Time) (bound time.Duration, recheck time.Time) {
	longest, stoppedBy := l.lost, now
	for _, n := range l.nodes {
		if n.connected {
			longest = max(longest, l.stopTime(n))
		}
		stoppedBy = latest(stoppedBy, n.stoppedBy)
	}
	bound = longest + l.stepDown
	if outstanding := stoppedBy.Sub(now); outstanding > bound {
		return max(l.bound, outstanding), stoppedBy.Add(-bound)
	}
	return bound, time.Time{}
}

// recordLeaseBound keeps the state's lease bound up to date until ctx is done.
func (d *Dispatcher) recordLeaseBound(ctx context.Context, t *term) {
	for ctx.Err() == nil {
		state, stateChanged := d.cfg.States.Watch()
		fleetChanged := t.fleetChanged()
		var due <-chan time.Time
		if state.Version() >= stateversion.Repos {
			now := d.cfg.Now()
			stateChanged = nil // only this loop changes the bound
			recheck, ok := d.updateLeaseBound(ctx, t, now)
			if !ok {
				backoff.Sleep(ctx, rejectBackoff)
				continue
			}
			if !recheck.IsZero() {
				due = time.After(recheck.Sub(now))
			}
		}
		select {
		case <-stateChanged:
		case <-fleetChanged:
		case <-due:
		case <-ctx.Done():
		}
	}
}

// updateLeaseBound proposes the wanted bound, unless the state has it. ok is false if the proposal failed.
func (d *Dispatcher) updateLeaseBound(ctx context.Context, t *term, now time.Time) (recheck time.Time, ok bool) {
	t.mu.Lock()
	want, recheck := t.leases.wantedBound(now)
	t.leases.bound = min(t.leases.bound, want) // a lower bound can take effect before the proposal returns
	t.mu.Unlock()
	if state, _ := d.cfg.States.Watch(); state.LeaseBound() != want {
		results, err := d.cfg.Proposer.ProposeAll(ctx, []fsm.Command{{SetLeaseBound: &fsm.SetLeaseBound{Bound: want}}})
		if err == nil {
			err = results[0].Err
		}
		if err != nil {
			d.cfg.Log.Debug("cannot record the lease bound", "error", err)
			return recheck, false
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.leases.bound = want
	return recheck, true
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
