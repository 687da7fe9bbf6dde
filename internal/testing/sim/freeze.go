package sim

import "time"

// freeze stops a member's process for a while, as SIGSTOP does. Its containers run on, its
// peers hear nothing, and when it goes on all that came meanwhile happens at once: timers
// that are long over, and messages.
func (m *member) freeze(d time.Duration) {
	if !m.up || m.frozen {
		return
	}
	m.w.logf("%s is frozen for %s", m.id, d)
	m.frozen = true
	m.w.after(d, m.thaw)
	m.w.electSoon()
}

func (m *member) thaw() {
	if !m.frozen {
		return
	}
	m.w.logf("%s is frozen no more", m.id)
	deferred := m.deferred
	m.frozen, m.deferred = false, nil
	for _, run := range deferred {
		m.w.after(m.w.between(0, time.Millisecond), run)
	}
}

// awake has something happen on a member: now, or when it is frozen no more.
func (m *member) whenRunning(run func()) {
	if m.frozen {
		m.deferred = append(m.deferred, run)
		return
	}
	run()
}

// answers reports whether a member's peers hear of it.
func (m *member) responsive() bool { return m.up && !m.frozen }
