package sim

import (
	"errors"
	"time"

	"github.com/codepr/narwhal/fsm"
)

var (
	errNotLeader = errors.New("not the leader")
	// errLeadershipLost means that the entry may or may not be committed.
	errLeadershipLost = errors.New("leadership lost while committing the entry")
)

// raft is the ground truth of the Raft log: the committed entries, the leader and its uncommitted entries. A deposed
// leader may not know yet that it was replaced.
type raft struct {
	term            uint64
	leader          *member       // nil while there is none
	elected         time.Duration // when the leader was elected
	log             [][]byte      // nil for the no-op entry that starts a term
	pending         []*proposal   // uncommitted, in order; kept until the next election if the leader dies
	electionPending bool          // an election is scheduled
}

type proposal struct {
	proposer *member
	gen      int
	data     []byte
	ready    time.Duration
	done     func([]fsm.Result, error)
}

// call is a ProposeAll that is waiting to be batched.
type call struct {
	commands [][]byte
	done     func([]fsm.Result, error)
}

// propose submits commands to the Raft log. Concurrent calls are batched into one entry.
func (m *member) propose(commands []fsm.Command, done func([]fsm.Result, error)) {
	c := call{done: done}
	for _, cmd := range commands {
		cmd.At = m.wall().UTC()
		data, err := fsm.EncodeCommand(cmd)
		if err != nil {
			m.w.fail("encode %+v: %v", cmd, err)
			return
		}
		c.commands = append(c.commands, data)
	}
	m.queue = append(m.queue, c)
	if len(m.queue) == 1 {
		m.after(m.w.between(100*time.Microsecond, time.Millisecond), m.flush)
	}
}

func (m *member) flush() {
	calls := m.queue
	m.queue = nil
	var all [][]byte
	for _, c := range calls {
		all = append(all, c.commands...)
	}
	data, err := fsm.JoinEntry(all)
	if err != nil {
		m.w.fail("join entry: %v", err)
		return
	}
	m.w.submit(m, data, func(results []fsm.Result, err error) {
		for _, c := range calls {
			if err != nil {
				c.done(nil, err)
				continue
			}
			c.done(results[:len(c.commands)], nil)
			results = results[len(c.commands):]
		}
	})
}

func (w *world) submit(m *member, data []byte, done func([]fsm.Result, error)) {
	if !m.claimsLeader {
		done(nil, errNotLeader)
		return
	}
	p := &proposal{proposer: m, gen: m.gen, data: data, done: done}
	if w.raft.leader != m { // deposed but unaware, so the entry is never committed
		m.after(w.between(10*time.Millisecond, staleMax), func() { done(nil, errLeadershipLost) })
		return
	}
	wait := m.disk.lag + w.between(time.Millisecond, 8*time.Millisecond)
	if w.chance(0.05) {
		wait += w.between(0, 200*time.Millisecond)
	}
	p.ready = w.now + wait
	w.raft.pending = append(w.raft.pending, p)
	w.after(wait, w.commitReady)
}

// commitReady commits the leader's pending entries that have reached a majority.
func (w *world) commitReady() {
	r := &w.raft
	for r.leader != nil && len(r.pending) > 0 && r.pending[0].ready <= w.now {
		p := r.pending[0]
		if p.proposer != r.leader || !w.quorum(r.leader) {
			w.after(w.between(50*time.Millisecond, 200*time.Millisecond), w.commitReady)
			return
		}
		r.pending = r.pending[1:]
		w.append(p)
		results := p.proposer.voter.advance(len(r.log))
		if w.failure != nil {
			return
		}
		if p.proposer.up && p.proposer.gen == p.gen {
			p.done(results, nil)
		}
		w.notifyFollowers()
		if p.proposer.leaderTerm != nil {
			p.proposer.leaderTerm.changed()
		}
	}
}

func (w *world) append(p *proposal) {
	w.raft.log = append(w.raft.log, p.data)
}

func (w *world) notifyFollowers() {
	for _, m := range w.members {
		if m.voter != nil && m != w.raft.leader {
			m.voter.followSoon()
		}
	}
}

// quorum reports whether m is connected to a majority of the voters.
func (w *world) quorum(m *member) bool {
	if !m.responsive() {
		return false
	}
	n, voters := 0, 0
	for _, o := range w.members {
		if o.voter == nil {
			continue
		}
		voters++
		if o.responsive() && w.connected(m, o) {
			n++
		}
	}
	return n > voters/2
}

func (r *raft) memberDown(m *member) {
	if r.leader == m {
		r.leader = nil
	}
	m.w.electSoon()
}

func (w *world) electSoon() {
	if !w.raft.electionPending {
		w.raft.electionPending = true
		w.after(w.between(500*time.Millisecond, 1500*time.Millisecond), w.elect)
	}
}

func (w *world) elect() {
	w.raft.electionPending = false
	if l := w.raft.leader; l != nil && w.quorum(l) {
		return
	}
	w.changeLeader()
}

// changeLeader elects a different leader. A prefix of the old leader's pending entries is committed, although the
// old leader never learns that.
func (w *world) changeLeader() {
	old := w.raft.leader
	var candidates []*member
	for _, m := range w.members {
		if m.voter != nil && m != old && w.quorum(m) {
			candidates = append(candidates, m)
		}
	}
	if len(candidates) == 0 {
		if old != nil && !w.quorum(old) {
			w.raft.leader = nil
			w.notifyDeposed(old)
		}
		if w.raft.leader == nil {
			w.electSoon()
		}
		return
	}
	next := candidates[w.rng.IntN(len(candidates))]
	for _, p := range w.raft.pending[:w.rng.IntN(len(w.raft.pending)+1)] {
		w.logf("entry %d of %s survives its term", len(w.raft.log)+1, p.proposer.id)
		w.append(p)
	}
	w.notifyDeposed(old)
	w.raft.term++
	w.raft.leader, w.raft.elected, w.raft.pending = next, w.now, nil
	w.raft.log = append(w.raft.log, nil)
	if next.claimsLeader { // it led an earlier term and has not stepped down yet
		next.stepDown()
	}
	next.claimsLeader = true
	w.logf("%s is elected, term %d", next.id, w.raft.term)
	w.notifyFollowers()
	w.barrier(next, w.raft.term)
	w.announceLeader(next)
	w.after(w.between(0, 50*time.Millisecond), w.clients.readBackAll)
}

// notifyDeposed makes the old leader step down after a delay, and fails its pending proposals.
func (w *world) notifyDeposed(old *member) {
	waiting := w.raft.pending
	w.raft.pending = nil
	if old == nil || !old.up {
		return
	}
	limit := staleMax
	if w.opt.Bugs.NeverStepsDown {
		limit = 40 * time.Second
	}
	if w.chance(0.5) {
		limit = w.between(0, limit)
	}
	old.after(limit, func() {
		if w.raft.leader != old {
			old.stepDown()
		}
		for _, p := range waiting {
			if p.proposer == old && p.gen == old.gen {
				p.done(nil, errLeadershipLost)
			}
		}
	})
}

// barrier opens the term once the new leader has applied all earlier entries.
func (w *world) barrier(m *member, term uint64) {
	stillLeader := func() bool { return w.raft.leader == m && w.raft.term == term && m.claimsLeader }
	if w.opt.Bugs.NoBarrier {
		m.openTerm()
		m.after(w.between(50*time.Millisecond, 600*time.Millisecond), func() {
			if stillLeader() {
				m.voter.advance(len(w.raft.log))
			}
		})
		return
	}
	m.after(w.between(2*time.Millisecond, 40*time.Millisecond), func() {
		switch {
		case !stillLeader():
		case !w.quorum(m):
			w.barrier(m, term)
		default:
			m.voter.advance(len(w.raft.log))
			if !m.maybeKillAt("elected, before the first round") {
				m.openTerm()
			}
		}
	})
}

func (m *member) stepDown() {
	m.w.logf("%s steps down", m.id)
	m.claimsLeader = false
	if t := m.leaderTerm; t != nil {
		m.leaderTerm = nil
		t.close()
	}
}
