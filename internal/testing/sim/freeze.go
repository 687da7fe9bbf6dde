package sim

import "time"

// freeze suspends a member's process for d, as SIGSTOP does. Its containers keep running, and its peers get no
// messages from it. When it resumes, all expired timers and queued messages fire at once.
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
	m.w.logf("%s resumes", m.id)
	deferred := m.deferred
	m.frozen, m.deferred = false, nil
	for _, run := range deferred {
		m.w.after(m.w.between(0, time.Millisecond), run)
	}
}

// whenRunning calls run now, or when the member resumes if it is frozen.
func (m *member) whenRunning(run func()) {
	if m.frozen {
		m.deferred = append(m.deferred, run)
		return
	}
	run()
}

// responsive reports whether the member's process is running and not frozen.
func (m *member) responsive() bool { return m.up && !m.frozen }
