package sim

import (
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/sched"
)

// term is a leader's in-memory state. It models sched.Dispatcher around the real leases and decisions.
type term struct {
	m            *member
	began        time.Time // on the lease clock
	leases       *sched.Leases
	pause        *sched.PauseDetector
	calendar     *sched.Calendar
	timeouts     *sched.TimeoutTracker
	evictions    *sched.Evictions
	diskFull     map[fsm.NodeID]bool // nodes that last reported a full disk
	sessions     []*session          // the newest registered session of each node
	openSessions []*session          // all open sessions
	closed       bool

	deciding bool // a round is scheduled
	inFlight bool // a round's commands are being committed
	timer    int
}

func (m *member) openTerm() {
	if m.leaderTerm != nil {
		return
	}
	known := m.voter.state
	if m.w.opt.Bugs.LeasesNotRearmed {
		known = fsm.New()
	}
	t := &term{
		m: m, began: m.leaseClock(), pause: sched.NewPauseDetector(m.mono()), calendar: sched.NewCalendar(),
		timeouts: sched.NewTimeoutTracker(), evictions: sched.NewEvictions(), diskFull: make(map[fsm.NodeID]bool),
	}
	t.leases = sched.NewLeases(known, suspect, lost, t.began)
	t.leases.SetRestartGrace(restart)
	t.leases.Inherit(m.lastSilence, t.began)
	m.leaderTerm = t
	m.w.logf("%s dispatches from index %d", m.id, m.voter.state.Index())
	t.raiseVersion()
	t.tickPauseDetector()
	t.probeHosts()
	t.wake()
}

// probeHosts models Dispatcher.probeHosts. A host that is up refuses connections while narwhal is down.
func (t *term) probeHosts() {
	if t.closed {
		return
	}
	for _, id := range t.leases.ToProbe(t.m.leaseClock()) {
		for _, o := range t.m.w.members {
			if o.id != id || o.poweredOff || !t.m.w.connected(t.m, o) {
				continue
			}
			t.leases.ObserveProbe(id, !o.up, t.m.leaseClock())
			if !o.up {
				t.m.w.result.RestartProbes++
			}
		}
	}
	t.m.after(lost/8, t.probeHosts)
}

// tickPauseDetector ticks the PauseDetector until the term ends.
func (t *term) tickPauseDetector() {
	if !t.closed {
		t.pause.Tick(t.m.mono())
		t.m.after(sched.PauseTickInterval, t.tickPauseDetector)
	}
}

// leaseClock returns the time on the clock that leases use.
func (m *member) leaseClock() time.Time {
	if m.w.opt.Bugs.LeasesByWallClock {
		return m.wall()
	}
	return m.mono()
}

// changed is called for each new state on the leader.
func (t *term) changed() {
	t.wake()
	for _, s := range t.openSessions {
		s.pump()
	}
}

func (t *term) wake() {
	if t.closed || t.deciding {
		return
	}
	t.deciding = true
	t.m.after(t.m.w.between(20*time.Microsecond, time.Millisecond), t.decide)
}

// decide runs one iteration of the Dispatcher's loop.
func (t *term) decide() {
	t.deciding = false
	if t.closed || t.inFlight {
		return
	}
	m, w := t.m, t.m.w
	state := m.voter.state
	lostAttempts := t.lostAttempts(state)
	overdue, nextTimeout := t.overdue(state)
	move, nextDrain := t.evictions.Due(state, m.wall(), t.drainClock())
	obs := sched.Observations{Fleet: t.fleet(state), Lost: lostAttempts, Overdue: overdue, Move: move, Departed: w.departed}
	commands, due := sched.Decide(state, obs, t.calendar, m.wall())
	if len(commands) == 0 {
		t.sleep(due, nextTimeout, nextDrain)
		return
	}
	w.check.decided(m, state, commands)
	t.inFlight = true
	m.propose(commands, func([]fsm.Result, error) {
		t.inFlight = false
		t.wake()
	})
	if m.raftLeader() && m.maybeKillAt("a round is submitted") {
		return
	}
}

func (t *term) lostAttempts(state *fsm.State) []fsm.LoseAttempt {
	now := t.m.leaseClock()
	attempts := t.leases.Lost(state, now)
	if now.Sub(t.began) < lost {
		t.m.w.result.InheritedLosses += len(attempts)
	}
	if t.m.w.opt.Bugs.LostAsNeverStarted {
		for i := range attempts {
			attempts[i].NeverStarted = true
		}
	}
	return attempts
}

func (t *term) overdue(state *fsm.State) ([]fsm.Command, time.Time) {
	bugs := &t.m.w.opt.Bugs
	clock := t.m.leaseClock()
	if bugs.TimeoutsByWallClock {
		clock = t.m.wall()
	}
	overdue, next := t.timeouts.Overdue(state, clock)
	if bugs.NoTimeouts {
		return nil, time.Time{}
	}
	return overdue, next
}

// drainClock returns the time on the clock that drain deadlines use.
func (t *term) drainClock() time.Time {
	if t.m.w.opt.Bugs.DrainsByWallClock {
		return t.m.wall()
	}
	return t.m.mono()
}

func (m *member) raftLeader() bool { return m.w.raft.leader == m }

func (t *term) fleet(state *fsm.State) sched.Fleet {
	f := t.leases.Fleet(t.m.leaseClock())
	if t.m.w.opt.Bugs.AssignWithoutHello {
		for n := range state.Nodes() {
			f[n.ID] = sched.Presence{Incarnation: n.Incarnation, Connected: true}
		}
	}
	if t.m.w.opt.Bugs.FullNodesChosen {
		for id, p := range f {
			p.Full = false
			f[id] = p
		}
	}
	return f
}

// sleep schedules the next round for the earliest of: the next lease expiry, the timeout and drain deadlines (on the
// lease clock), and due (on the wall clock).
func (t *term) sleep(due time.Time, deadlines ...time.Time) {
	now := t.m.leaseClock()
	wait := time.Minute
	for _, next := range append(deadlines, t.leases.Next(now)) {
		if !next.IsZero() {
			wait = min(wait, next.Sub(now))
		}
	}
	if !due.IsZero() {
		wait = min(wait, due.Sub(t.m.wall()))
	}
	t.timer++
	id := t.timer
	t.m.after(wait, func() {
		if t.timer == id {
			t.wake()
		}
	})
}

// close ends the term and its sessions.
func (t *term) close() {
	t.closed = true
	for _, s := range slices.Clone(t.openSessions) {
		s.stream.closeLeader()
	}
}

// addSession makes s the current session of its node and ends the previous one.
func (t *term) addSession(s *session) {
	for _, old := range slices.Clone(t.sessions) {
		if old.id == s.id {
			t.sessions = slices.DeleteFunc(t.sessions, func(o *session) bool { return o == old })
			old.stream.closeLeader()
		}
	}
	t.sessions = append(t.sessions, s)
	t.leases.Hello(s.hello, t.m.leaseClock())
	t.diskFull[s.id] = s.hello.DiskFull
	t.wake()
}

func (t *term) removeSession(s *session) {
	t.openSessions = slices.DeleteFunc(t.openSessions, func(o *session) bool { return o == s })
	if !slices.Contains(t.sessions, s) {
		return
	}
	t.sessions = slices.DeleteFunc(t.sessions, func(o *session) bool { return o == s })
	t.leases.Disconnected(s.id)
	t.wake()
}
