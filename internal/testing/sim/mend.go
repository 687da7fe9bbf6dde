package sim

import "time"

// mend ends every fault. What was destroyed stays so.
func (w *world) heal() {
	w.logf("all is mended")
	w.healed = true
	w.cut = make(cuts)
	for _, m := range w.members {
		m.killPoint, m.wallOff, m.disk.lag, m.lossy, m.full = "", 0, 0, 0, false
		m.thaw()
		if m.voter != nil {
			m.voter.slow = 0
		}
		m.start()
	}
	w.after(time.Second, w.undrain) // one that was frozen may have had a request left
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

// setClocks puts every wall clock right, and lets the hour pass by which one was
// ahead: the state's time never goes back, and a retry may wait for it.
func (w *world) setClocks() {
	ahead := max(0, w.check.newest.Now().Sub(epoch().Add(w.now)))
	for _, m := range w.members {
		m.wallOff = max(m.wallOff, ahead)
	}
}
