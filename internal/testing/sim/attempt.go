package sim

import (
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/runner"
)

// run starts an attempt that has been written to the ledger.
func (r *nodeRunner) run(a *nodeAttempt) {
	w := r.m.w
	a.preparing = true
	if a.work.Kind == fsm.KindPlan {
		r.report(link.Report{Ref: a.ref, Started: true})
		check := w.remote.checkRef(&a.work)
		r.m.after(w.between(10*time.Millisecond, 900*time.Millisecond), func() {
			a.preparing = false
			if r.failStart(a) {
				return
			}

			o := w.planOutcome(a.work.Commit)
			if o.Cause != fsm.CauseCheckout {
				o.Ref = check
			}
			r.finish(a, o)
		})
		return
	}
	r.m.after(w.between(5*time.Millisecond, 600*time.Millisecond), func() { r.prepared(a) })
}

// prepared is called once a job's commit is checked out. For a job that must not run twice, it repeats until this
// incarnation has had a lease.
func (r *nodeRunner) prepared(a *nodeAttempt) {
	w := r.m.w
	switch {
	case a.state != runner.Alive: // stopped before its steps ran
		r.finish(a, fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseNodeLost})
	case a.exclusive() && r.leaseUntil.IsZero():
		r.m.after(50*time.Millisecond, func() { r.prepared(a) })
	case r.failStart(a):
	case w.chance(0.03):
		r.finish(a, fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseCheckout, Message: "no such host"})
	case w.chance(0.05):
		r.finish(a, fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseImagePull, Message: "registry returned 503"})
	default:
		r.launch(a)
	}
}

// launch starts the steps. It first records that they may have started, so that no later incarnation runs them
// again.
func (r *nodeRunner) launch(a *nodeAttempt) {
	first := func() { r.m.disk.begin(a.ref) }
	then := func() { a.container = r.m.startContainer(a.ref) }
	if r.m.w.opt.Bugs.StartBeforeRecord {
		first, then = then, first
	}
	first()
	if r.m.maybeKillAt("between a start and its ledger record") {
		return
	}
	r.m.after(r.m.w.between(50*time.Microsecond, 2*time.Millisecond), func() {
		then()
		a.preparing = false
		if a.state != runner.Alive {
			r.stop(a)
			return
		}
		r.report(link.Report{Ref: a.ref, Started: true})
		r.m.maybeKillAt("a container has started")
	})
}

func (m *member) startContainer(ref fsm.AttemptRef) *container {
	w := m.w
	c := &container{m: m, ref: ref}
	defer func() {
		if w.check.exclusive(ref.Job) {
			c.watchLease()
		}
	}()
	if w.hangs(ref) {
		m.disk.containers = append(m.disk.containers, c)
		w.check.started(c)
		return c
	}
	m.disk.containers = append(m.disk.containers, c)
	w.check.started(c)
	o := w.jobOutcome()
	d := w.between(50*time.Millisecond, 4*time.Second)
	if w.chance(0.4) {
		d = w.between(5*time.Second, 50*time.Second)
	}
	if w.longJobs && w.chance(0.7) {
		d = w.between(20*time.Second, 90*time.Second)
	}
	w.after(d, func() {
		// An orphaned container never exits by itself, so that the checks find it.
		if m.disk.find(ref) != nil {
			c.exit(o)
		}
	})
	return c
}

// exited is called when one of the host's containers has exited.
func (r *nodeRunner) exited(c *container) {
	if a := r.find(c.ref); a != nil && a.alive() && a.container == c {
		r.m.after(r.m.w.between(100*time.Microsecond, 3*time.Millisecond), func() { r.finish(a, c.outcome) })
	}
}

// finish persists the outcome and then reports it.
func (r *nodeRunner) finish(a *nodeAttempt, o fsm.Outcome) {
	if !a.alive() {
		return
	}
	result, report := runner.FinalOutcome(a.state, o)
	if !report {
		r.drop(a)
		return
	}
	if r.m.w.opt.Bugs.ReportBeforeDisk {
		r.m.w.check.nodeOutcomes[a.ref] = result
		r.m.disk.remove(r.m.disk.container(a.ref))
		r.report(link.Report{Ref: a.ref, Outcome: &result})
		a.state = runner.Ended
		return
	}
	if r.m.maybeKillAt("an attempt has ended, before it is persisted") {
		return
	}
	r.m.write(5*time.Millisecond, func() {
		if !a.alive() {
			return
		}
		if a.state == runner.Aborting {
			r.drop(a)
			return
		}
		r.m.disk.end(a.ref, result)
		r.m.disk.synced()
		r.m.w.check.nodeOutcomes[a.ref] = result
		if !r.m.w.opt.Bugs.NothingAdopted {
			r.m.disk.remove(r.m.disk.container(a.ref))
		}
		a.state = runner.Ended
		if r.m.maybeKillAt("an outcome is persisted, before it is reported") {
			return
		}
		r.report(link.Report{Ref: a.ref, Outcome: &result})
		r.step()
	})
}

// drop ends an attempt that has been superseded.
func (r *nodeRunner) drop(a *nodeAttempt) {
	r.unacked = slices.DeleteFunc(r.unacked, func(report link.Report) bool { return report.Ref == a.ref })
	r.m.disk.remove(r.m.disk.container(a.ref))
	a.state = runner.Dropped
	r.addTombstone(a, runner.Dropped)
	r.step()
}

// resume handles an attempt of an earlier incarnation. It adopts the attempt, starts it if it never started, or
// reports it as lost.
func (r *nodeRunner) resume(a *nodeAttempt) {
	w := r.m.w
	if a.work.Kind == fsm.KindPlan {
		r.run(a) // a plan job has no side effects
		return
	}
	a.preparing = true
	r.m.after(w.between(time.Millisecond, 400*time.Millisecond), func() {
		a.preparing = false
		r.adopt(a)
	})
}

func (r *nodeRunner) adopt(a *nodeAttempt) {
	c := r.m.disk.container(a.ref)
	lostOutcome := fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseNodeLost, Message: "it could not be adopted"}
	bugs := &r.m.w.opt.Bugs
	switch {
	case bugs.NothingAdopted:
		r.finish(a, lostOutcome)
	case !r.m.disk.find(a.ref).started:
		r.run(a)
	case bugs.StartedAgainAfterRestart && (c == nil || c.exited):
		r.run(a)
	case c == nil:
		r.finish(a, lostOutcome)
	case c.exited:
		a.container = c
		r.finish(a, c.outcome)
	case a.state == runner.Alive:
		a.container = c
		r.report(link.Report{Ref: a.ref, Started: true})
	default: // a stop was requested during adoption
		a.container = c
		r.stop(a)
	}
}
