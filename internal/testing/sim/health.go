package sim

import (
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/failedstart"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// This file has the hosts that are alive but broken, and the outages of the git server. Neither may end a job.

const (
	brokenEngine = "its engine is broken"
	serverDown   = "the git server is down"
)

func (w *world) knowsFailedStarts() bool {
	return w.check.newest.Version() >= stateversion.SafeDefaults
}

func (w *world) faultBrokenHost(m *member) {
	if w.knowsFailedStarts() {
		w.logf("%s is broken", m.id)
		m.problem = brokenEngine
		w.after(w.faultDuration(), func() { m.problem = "" })
	}
}

func (w *world) faultOutage(*member) {
	if w.knowsFailedStarts() {
		w.logf(serverDown)
		w.outageUntil = w.now + w.faultDuration()
	}
}

// failStart ends an attempt if one of these faults keeps it from starting, and reports whether it has.
func (r *nodeRunner) failStart(a *nodeAttempt) bool {
	switch w := r.m.w; {
	case r.m.problem != "":
		r.finish(a, fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseEngine, FailedStart: failedstart.Host, Message: brokenEngine})
	case w.now < w.outageUntil:
		r.finish(a, fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseCheckout, FailedStart: failedstart.Remote, Message: serverDown})
	default:
		return false
	}
	return true
}

func (c *check) checkFailedStarts(b *fsm.Build) {
	for j := range c.newest.Jobs(b.ID) {
		if j.Message == brokenEngine || j.Message == serverDown {
			c.w.fail("job %s has ended after %d attempts, because %s", j.ID, len(j.Attempts), j.Message)
		}
	}
}
