package sim

import "time"

// heal ends all faults. Destroyed hosts stay down.
func (w *world) heal() {
	w.logf("all faults are healed")
	w.healed = true
	w.outageUntil = 0
	w.cut = make(cuts)
	for _, m := range w.members {
		m.killPoint, m.wallOffset, m.disk.lag, m.lossRate, m.diskFull = "", 0, 0, 0, false
		m.problem = ""
		m.thaw()
		if m.voter != nil {
			m.voter.lag = 0
		}
		m.start()
	}
	w.after(time.Second, w.undrain) // a frozen member may still have a drain request queued
	w.electSoon()
}

func (w *world) undrain() {
	for n := range w.check.newest.Nodes() {
		if n.Drained {
			w.clients.drain(n.ID, false)
		}
	}
}
