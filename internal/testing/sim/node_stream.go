package sim

import (
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/runner"
	"github.com/codepr/narwhal/sched"
)

// dial opens a stream to the presumed leader.
func (r *nodeRunner) dial() {
	w, m := r.m.w, r.m
	l := m.presumedLeader()
	if r.stream != nil {
		return
	}
	if l == nil || !w.connected(m, l) {
		r.redial()
		return
	}
	s := &stream{w: w, node: m, leader: l, nodeGen: m.gen, leaderGen: l.gen}
	w.streams = append(w.openStreams(), s)
	r.stream, r.wanted, r.works = s, nil, make(map[fsm.AttemptRef]*link.Work)
	clear(r.sent)
	hello := &link.Hello{DiskFull: m.diskFull, Problem: m.problem, Node: fsm.Node{ID: m.id, Name: string(m.id), Incarnation: uint64(m.gen),
		Capacity: m.capacity, Executor: "docker", Version: "sim"}}
	for _, a := range r.attempts {
		hello.Runs = append(hello.Runs, a.ref)
	}
	s.sendUp(&link.Up{Hello: hello}) // in its own message, because the leader handles it first
	s.sendUp(&link.Up{Beat: r.beat()})
	if !w.opt.Bugs.NotResentOnNewStream {
		r.sendReports(r.unacked)
	}
	m.after(beatInterval, func() { r.sendHeartbeats(s) })
	m.maybeKillAt("a hello is sent")
}

// presumedLeader returns the leader as far as the member knows. That is sometimes a deposed leader.
func (m *member) presumedLeader() *member {
	w := m.w
	if w.chance(0.5) {
		for _, o := range w.members {
			if o.up && o.claimsLeader && o != w.raft.leader {
				return o
			}
		}
	}
	return w.raft.leader
}

func (r *nodeRunner) redial() {
	r.m.after(r.m.w.between(r.backoff/2, r.backoff), r.dial)
	r.backoff = min(2*r.backoff, 2*time.Second)
}

func (r *nodeRunner) streamEnded(s *stream) {
	if r.stream == s {
		r.stream = nil
		r.redial()
	}
}

// announceLeader makes the nodes discover the new leader after a delay.
func (w *world) announceLeader(l *member) {
	for _, m := range w.members {
		if m.node == nil {
			continue
		}
		m.after(w.between(10*time.Millisecond, 400*time.Millisecond), func() {
			if s := m.node.stream; s != nil && s.leader != l && w.raft.leader == l && w.connected(m, l) {
				s.closeNode()
			}
		})
	}
}

func (r *nodeRunner) beat() *link.Beat {
	r.seq++
	r.sent[r.seq], r.beatAt = sentBeat{r.clock(), r.m.w.now}, r.m.w.now
	return &link.Beat{Seq: r.seq, Load: link.Load{DiskFull: r.m.diskFull, Problem: r.m.problem}}
}

// sendHeartbeats sends heartbeats on a stream, and closes it if the leader stops responding.
func (r *nodeRunner) sendHeartbeats(s *stream) {
	if r.stream != s {
		return
	}
	if len(r.sent) >= 4 {
		s.closeNode()
		return
	}
	s.sendUp(&link.Up{Beat: r.beat()})
	r.m.after(beatInterval, func() { r.sendHeartbeats(s) })
}

func (r *nodeRunner) report(report link.Report) {
	r.m.w.check.reportCreated(r.m, report)
	r.lastID++
	report.ID = r.lastID
	r.unacked = append(r.unacked, report)
	r.sendReports([]link.Report{report})
}

func (r *nodeRunner) sendReports(reports []link.Report) {
	if r.stream == nil || len(reports) == 0 {
		return
	}
	r.stream.sendUp(&link.Up{Reports: slices.Clone(reports)})
	if r.m.w.opt.Bugs.ClosedWhenSent {
		for _, report := range slices.Clone(reports) {
			r.acknowledged(link.Ack{ID: report.ID})
		}
	}
}

// handleDown handles a message from the leader, in the same order as package runner.
func (r *nodeRunner) handleDown(s *stream, d *link.Down) {
	if r.stream != s {
		return
	}
	r.backoff = 50 * time.Millisecond
	if d.Beat > 0 {
		r.m.lastSilence = sched.SilenceReport{At: r.m.leaseClock(), Silent: d.Silent}
	}
	if beat, ok := r.sent[d.Beat]; ok {
		r.m.w.check.renewed(s, beat.at)
		at := beat.clock
		if r.m.w.opt.Bugs.LeaseFromResponse {
			at = r.clock()
		}
		r.leaseUntil = at.Add(lease)
		r.m.disk.lease = r.leaseUntil
		for seq := range r.sent {
			if seq <= d.Beat {
				delete(r.sent, seq)
			}
		}
		r.step() // attempts that were waiting for a lease can start
	}
	for _, ack := range d.Acks {
		r.acknowledged(ack)
	}
	if d.Desired != nil {
		r.setWanted(*d.Desired)
	}
}

func (r *nodeRunner) setWanted(w link.Wanted) {
	if r.wanted != nil && w.Index < r.wanted.Index {
		return
	}
	works := make(map[fsm.AttemptRef]*link.Work)
	w.Attempts = slices.Clone(w.Attempts)
	for i := range w.Attempts {
		a := &w.Attempts[i]
		if a.Work == nil {
			a.Work = r.works[a.Ref]
		}
		if a.Work != nil && r.find(a.Ref) == nil {
			works[a.Ref] = a.Work
		}
	}
	r.wanted, r.works = &w, works
	r.step()
}

func (r *nodeRunner) acknowledged(ack link.Ack) {
	at := slices.IndexFunc(r.unacked, func(report link.Report) bool { return report.ID == ack.ID })
	if at < 0 {
		return
	}
	report := r.unacked[at]
	r.unacked = slices.Delete(r.unacked, at, at+1)
	a := r.find(report.Ref)
	switch {
	case a == nil:
	case a.state == runner.Ended && ack.Stale:
		r.unacked = slices.DeleteFunc(r.unacked, func(o link.Report) bool { return o.Ref == a.ref })
		r.addTombstone(a, runner.Dropped)
	case a.state == runner.Ended && report.Outcome != nil:
		r.addTombstone(a, runner.Closed)
	case ack.Stale && a.alive():
		r.halt(a, runner.Aborting)
	}
}
