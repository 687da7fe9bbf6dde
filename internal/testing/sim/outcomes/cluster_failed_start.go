package outcomes

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/failedstart"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// This file lets attempts fail before their jobs run. The models know nothing of it, because it must change no result.

var failedStart = fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseNodeLost, FailedStart: failedstart.Unknown}

// failSomeStarts is a value of cluster.failStart.
func (c *cluster) failSomeStarts(a *attempt) bool {
	id := a.ref.Job
	if a.ref.N > 1 || (uint32(id.Build)+id.Seq)%7 != 0 || c.state.Version() < stateversion.SafeDefaults {
		return false
	}

	c.report(a, failedStart)
	return true
}

// failStartOfFork ends a fork's first attempts. A fork chooses what its jobs need, so its failures must not count
// against a host, which the owner's builds use too.
func (w *world) failStartOfFork(a *attempt) bool {
	forkers := []actor{reader, forker, stranger}
	i := slices.IndexFunc(forkers, func(name actor) bool { return a.work.Commit.Ref == w.pullRef(name) })
	if i < 0 || a.ref.N > 1 || !a.work.FromFork() || w.isOnWorker(a) {
		return false
	}

	w.report(a, failedStart)
	for n := range w.state.Nodes() {
		if n.Paused != nil || len(n.FailedStarts) > 0 {
			health := target{name: fmt.Sprint("the health of node ", n.ID), repo: appRepo, level: levelProtected}
			w.reach(health, mark{by: forkers[i], via: viaCode})
		}
	}
	return true
}
