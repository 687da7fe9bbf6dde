package sim

import (
	"time"

	"github.com/codepr/narwhal/fsm"
)

// chooseVersion sets the highest state version that all nodes support. Most runs use the current version. The other
// runs model a rolling upgrade: they start with an older version and switch to the current one at a random time.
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

// raiseVersion proposes the highest state version that all nodes support. It retries on failure.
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
