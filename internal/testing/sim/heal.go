package sim

import "time"

// heal ends all faults. Destroyed hosts stay down.
func (w *world) heal() {
	w.logf("all faults are healed")
	w.healed = true
	w.cut = make(cuts)
	for _, m := range w.members {
		m.killPoint, m.wallOffset, m.disk.lag, m.lossRate, m.diskFull = "", 0, 0, 0, false
		m.thaw()
		if m.voter != nil {
			m.voter.lag = 0
		}
		m.start()
	}
	w.after(time.Second, w.undrain) // a frozen member may still have a drain request queued
	w.setClocks()
	w.electSoon()
}

func (w *world) undrain() {
	for n := range w.check.newest.Nodes() {
		if n.Drained {
			w.clients.drain(n.ID, false)
		}
	}
}

// setClocks corrects all wall clocks. If one was an hour ahead, it moves them all forward, because the state's time
// never goes back and a retry may be waiting for it.
func (w *world) setClocks() {
	ahead := max(0, w.check.newest.Now().Sub(startTime().Add(w.now)))
	for _, m := range w.members {
		m.wallOffset = max(m.wallOffset, ahead)
	}
}
