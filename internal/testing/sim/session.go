package sim

import (
	"errors"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/sched"
)

// session is the leader's side of one node's stream. It models sched's session around the real RegisterNode,
// UnstartedAttempts and AssignmentTracker.
type session struct {
	t          *term
	id         fsm.NodeID
	stream     *stream
	hello      *link.Hello
	tracker    *sched.AssignmentTracker
	registered bool
	closed     bool

	waiting   []*link.Up   // messages received before registration completed
	out       []*link.Down // heartbeat responses and acks to send
	sentSet   bool         // a set of assignments has been sent
	pumping   bool
	pumpAgain bool
}

func (m *member) handleUp(s *stream, up *link.Up) {
	switch sess := s.session; {
	case up.Hello != nil && m.leaderTerm != nil && sess == nil:
		kept := *up.Hello
		if m.w.opt.Bugs.KeptAttemptsUnknown {
			kept.Runs = nil
		}
		sess = &session{t: m.leaderTerm, id: up.Hello.Node.ID, stream: s, hello: up.Hello, tracker: sched.NewAssignmentTracker(&kept)}
		s.session = sess
		m.leaderTerm.openSessions = append(m.leaderTerm.openSessions, sess)
		sess.register()
	case sess == nil:
		s.closeLeader() // this member is not the leader
	case !sess.registered:
		sess.waiting = append(sess.waiting, up)
	default:
		sess.handle(up)
	}
}

func (s *session) state() *fsm.State { return s.t.m.voter.state }

// propose calls then once the commands are applied. If they fail, the session ends.
func (s *session) propose(commands []fsm.Command, then func()) {
	if len(commands) == 0 {
		then()
		return
	}
	s.t.m.propose(commands, func(results []fsm.Result, err error) {
		for _, r := range results {
			if err == nil && r.Err != nil && !errors.Is(r.Err, fsm.ErrStale) {
				err = r.Err
			}
		}
		switch {
		case s.closed:
		case err != nil:
			s.stream.closeLeader()
		default:
			then()
		}
	})
}

func (s *session) register() {
	s.propose(sched.RegisterNode(s.state(), s.hello), func() {
		if s.t.m.maybeKillAt("a node is registered, before its unstarted attempts are requeued") {
			return
		}
		var unstarted []fsm.Command
		if !s.t.m.w.opt.Bugs.UnstartedNotRequeued {
			unstarted = sched.UnstartedAttempts(s.state(), s.hello)
		}
		s.propose(unstarted, s.activate)
	})
}

func (s *session) activate() {
	s.t.m.w.logf("%s registers %s at index %d, running %v", s.t.m.id, s.id, s.state().Index(), s.hello.Runs)
	s.registered = true
	s.t.addSession(s)
	s.pump()
	for _, up := range s.waiting {
		s.handle(up)
	}
	s.waiting = nil
}

func (s *session) handle(up *link.Up) {
	m := s.t.m
	if up.Beat != nil {
		s.t.leases.Beat(s.id, up.Beat, m.leaseClock())
		s.t.diskFull[s.id] = up.Beat.Load.DiskFull
		s.t.wake()
		if s.t.pause.Tick(m.mono()) || m.w.opt.Bugs.FrozenLeaderResponds {
			s.queue(&link.Down{Beat: up.Beat.Seq, Silent: s.t.leases.Silent(m.leaseClock())})
		}
	}
	if len(up.Reports) == 0 {
		return
	}
	commands := make([]fsm.Command, len(up.Reports))
	for i, r := range up.Reports {
		if r.Outcome != nil {
			commands[i].FinishAttempt = &fsm.FinishAttempt{Ref: r.Ref, Outcome: *r.Outcome}
			continue
		}
		commands[i].StartAttempt = &fsm.StartAttempt{Ref: r.Ref}
	}
	if m.w.opt.Bugs.AckReportEarly {
		s.ack(up.Reports, make([]fsm.Result, len(up.Reports)))
	}
	s.proposeReports(commands, func(results []fsm.Result, err error) {
		switch {
		case s.closed || m.maybeKillAt("reports are applied, before the acknowledgement"):
		case err != nil:
			s.stream.closeLeader()
		case !m.w.opt.Bugs.AckReportEarly:
			s.ack(up.Reports, results)
		}
	})
}

// proposeReports proposes a batch of reports. Batches are proposed concurrently, so a later one can be applied
// first.
func (s *session) proposeReports(commands []fsm.Command, done func([]fsm.Result, error)) {
	m := s.t.m
	if m.w.chance(0.2) {
		m.after(m.w.between(0, 10*time.Millisecond), func() { m.propose(commands, done) })
		return
	}
	m.propose(commands, done)
}

func (s *session) ack(reports []link.Report, results []fsm.Result) {
	acks := make([]link.Ack, len(reports))
	for i, r := range results {
		acks[i] = link.Ack{ID: reports[i].ID, Stale: r.Err != nil}
		if r.Err != nil {
			s.t.m.w.result.Stale++
			s.t.m.w.check.rejected[reports[i].Ref] = true
			s.t.m.w.logf("%s rejects the report of %s on %s: %v", s.t.m.id, s.id, reports[i].Ref, r.Err)
		}
	}
	s.queue(&link.Down{Acks: acks})
}

func (s *session) queue(d *link.Down) {
	s.out = append(s.out, d)
	s.pump()
}

// pump is the session's send loop. It sometimes pauses between reading the state and gathering the responses, as the
// real goroutine can.
func (s *session) pump() {
	if !s.registered || s.closed {
		return
	}
	if s.pumping {
		s.pumpAgain = true
		return
	}
	s.pumping = true
	d := &link.Down{}
	d.Desired, s.pumpAgain = s.nextAssignments()
	if w := s.t.m.w; w.chance(0.1) {
		s.t.m.after(w.between(0, 20*time.Millisecond), func() { s.send(d) })
		return
	}
	s.send(d)
}

func (s *session) send(d *link.Down) {
	s.pumping = false
	if s.closed {
		return
	}
	for _, next := range s.out {
		if next.Beat > d.Beat {
			d.Beat, d.Silent = next.Beat, next.Silent
		}
		d.Acks = append(d.Acks, next.Acks...)
	}
	s.out = nil
	if d.Desired != nil || d.Beat != 0 || len(d.Acks) > 0 {
		s.stream.sendDown(d)
	}
	if s.pumpAgain {
		s.pump()
	}
}

// nextAssignments returns the assignments to send, minus anything that a planted bug omits.
func (s *session) nextAssignments() (next *link.Wanted, more bool) {
	w := s.t.m.w
	next, more = s.tracker.Next(s.state())
	if next == nil || s.sentSet && w.opt.Bugs.AssignmentsSentOnce {
		return nil, more
	}
	s.sentSet = true
	if more {
		w.result.SplitSets++
	}
	for i := range next.Attempts {
		if a := &next.Attempts[i]; a.Work != nil && w.opt.Bugs.WorkOncePerLeader && w.check.workAlreadySent(s.t, a.Ref) {
			a.Work = nil
		}
	}
	return next, more
}

func (s *session) ended() {
	s.closed = true
	s.t.removeSession(s)
}
