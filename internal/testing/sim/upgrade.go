package sim

import (
	"time"

	"github.com/codepr/narwhal/fsm"
)

// chooseVersion draws the state version that all nodes support, usually the current one. In the other runs, some
// nodes start on an older release, and the last of them is upgraded during the run.
func (w *world) chooseVersion() {
	w.version = fsm.StateVersion
	if w.chance(0.7) {
		return
	}
	w.version = 1 + uint(w.rng.IntN(fsm.StateVersion-1))
	w.after(w.between(0, w.opt.Faults), func() {
		w.logf("the last node is upgraded")
		w.version = fsm.StateVersion
		if l := w.raft.leader; l != nil && l.leaderTerm != nil {
			l.leaderTerm.raiseVersion()
		}
	})
}

// raiseVersion raises the state version to the one that all nodes support.
func (t *term) raiseVersion() {
	if t.closed || t.m.voter.state.Version() >= t.m.w.version {
		return
	}
	raise := fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: t.m.w.version}}
	t.m.propose([]fsm.Command{raise}, func(_ []fsm.Result, err error) {
		if err != nil {
			t.m.after(100*time.Millisecond, t.raiseVersion)
		}
	})
}
