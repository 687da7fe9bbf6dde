package sim

import (
	"time"

	"github.com/codepr/narwhal/fsm"
)

// chooseVersion draws the state version that all nodes can apply: mostly this one's. In
// the other runs some are of an older release, and the last of them is upgraded on the way.
func (w *world) chooseVersion() {
	w.version = fsm.StateVersion
	if w.chance(0.7) {
		return
	}
	w.version = 1 + uint(w.rng.IntN(fsm.StateVersion-1))
	w.after(w.between(0, w.opt.Faults), func() {
		w.logf("the last node is upgraded")
		w.version = fsm.StateVersion
		if l := w.raft.leader; l != nil && l.lead != nil {
			l.lead.raiseVersion()
		}
	})
}

// raiseVersion has the state do what all nodes can by now.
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
