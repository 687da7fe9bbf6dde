package runner

import (
	"context"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

// loop reconciles whenever it is woken. The attempts that it starts run under attemptCtx, which outlives ctx.
func (r *Runner) loop(ctx, attemptCtx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.wakeup:
		}
		if err := r.step(attemptCtx); err != nil {
			return err
		}
	}
}

// step performs the actions that reconcile returns. It writes all new records with one fsync, and only then starts
// attempts and queues reports.
func (r *Runner) step(attemptCtx context.Context) error {
	var effects stepEffects
	r.mu.Lock()
	if r.wanted != nil && !r.closing {
		works := map[fsm.AttemptRef]*link.Work{}
		for _, a := range r.wanted.Attempts {
			works[a.Ref] = a.Work
		}
		for _, act := range reconcile(r.localStates(), *r.wanted) {
			r.applyAction(attemptCtx, &effects, act, works[act.ref])
		}
	}
	r.updateDecisions()
	r.mu.Unlock()
	if len(effects.records) > 0 {
		if err := r.ledger.append(effects.records...); err != nil {
			return err
		}
	}
	for _, report := range effects.reports {
		r.outbox.put(report)
	}
	if len(effects.starts) > 0 {
		r.retained.reclaimMemory(r.memoryInUse(), r.cfg.Node.Capacity.Memory)
	}
	for _, a := range effects.starts {
		r.attemptWG.Go(func() { r.runAttempt(a, false) })
	}
	return nil
}

// stepEffects collects the side effects of one step.
type stepEffects struct {
	records []record
	reports []link.Report
	starts  []*attempt
}

// applyAction applies one action to the in-memory state and adds its side effects to effects. From then on, a hello
// message lists the attempt.
func (r *Runner) applyAction(attemptCtx context.Context, effects *stepEffects, act action, work *link.Work) {
	a := r.attempts[act.ref]
	switch act.verb {
	case start:
		a = newAttempt(act.ref, *work)
		if a.exclusive() && r.lease.remaining(time.Now()) <= 0 {
			return // reconciled again when the lease is renewed
		}
		a.fenceGrace = r.cfg.FenceGrace
		a.initContexts(r.withAccess(attemptCtx, a))
		r.attempts[act.ref] = a
		effects.records = append(effects.records, record{Accepted: &acceptedRecord{
			Ref: a.ref, Work: a.work, Boot: r.cfg.Boot, FenceGrace: a.fenceGrace,
		}})
		effects.starts = append(effects.starts, a)
	case cancel:
		a.requestStop(canceling, r.cfg.Grace)
	case abort:
		r.log.Info("attempt superseded; stopping it", "attempt", act.ref.String())
		a.requestStop(aborting, r.cfg.Grace)
	case refuse:
		a = newAttempt(act.ref, link.Work{})
		if work != nil {
			a.work = *work
		}
		a.state = ended
		close(a.done)
		r.attempts[act.ref] = a
		o := fsm.Outcome{Status: fsm.Canceled, Cause: fsm.CauseCanceled, Message: "canceled before it was started"}
		o.Unstarted = true
		effects.records = append(effects.records, record{Accepted: &acceptedRecord{Ref: a.ref, Work: a.work}},
			record{Ended: &endedRecord{Ref: a.ref, Outcome: o}})
		effects.reports = append(effects.reports, link.Report{Ref: a.ref, Outcome: &o})
	case reportLost:
		r.markReported(act.ref)
		effects.reports = append(effects.reports, link.Report{Ref: act.ref, Outcome: &fsm.Outcome{Status: fsm.Errored,
			Cause: fsm.CauseNodeLost, Message: "the node stopped the attempt as superseded and discarded its result"}})
	case resync:
		r.log.Warn("received an assignment without its job description; reconnecting", "attempt", act.ref.String())
		select {
		case r.resync <- struct{}{}:
		default:
		}
	}
}

// localStates returns the input of reconcile: the states of all open attempts, and the tombstones of the assigned
// jobs.
func (r *Runner) localStates() map[fsm.AttemptRef]state {
	states := make(map[fsm.AttemptRef]state, len(r.attempts))
	for _, a := range r.wanted.Attempts {
		for _, t := range r.tombstones[a.Ref.Job] {
			states[t.ref] = t.state
		}
	}
	for ref, a := range r.attempts {
		states[ref] = a.state
	}
	return states
}

// addTombstone replaces an open attempt with a tombstone.
func (r *Runner) addTombstone(ref fsm.AttemptRef, s state) {
	delete(r.attempts, ref)
	r.tombstones[ref.Job] = append(r.tombstones[ref.Job], tombstone{ref, s})
	r.tombstoneOrder = append(r.tombstoneOrder, ref.Job)
	if len(r.tombstoneOrder) > maxClosed {
		oldest := r.tombstoneOrder[0]
		r.tombstoneOrder = r.tombstoneOrder[1:]
		if r.tombstones[oldest] = r.tombstones[oldest][1:]; len(r.tombstones[oldest]) == 0 {
			delete(r.tombstones, oldest)
		}
	}
}

// markReported changes the tombstone of a dropped attempt to closed, so that its loss is reported only once.
func (r *Runner) markReported(ref fsm.AttemptRef) {
	tombstones := r.tombstones[ref.Job]
	if i := slices.IndexFunc(tombstones, func(t tombstone) bool { return t.ref == ref }); i >= 0 {
		tombstones[i].state = closed
	}
}

func sortedRefs(attempts map[fsm.AttemptRef]*attempt) []fsm.AttemptRef {
	states := make(map[fsm.AttemptRef]state, len(attempts))
	for ref, a := range attempts {
		states[ref] = a.state
	}
	return sortedByJob(states)
}
