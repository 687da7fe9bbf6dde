package sim

import (
	"slices"
	"time"

	"github.com/codepr/narwhal/link"
)

// cuts counts the active partitions of each directed link.
type cuts map[[2]*member]int

// reaches reports whether messages from a arrive at b.
func (w *world) reaches(a, b *member) bool { return a == b || w.cut[[2]*member{a, b}] == 0 }

// connected reports whether a and b can communicate. TCP needs both directions.
func (w *world) connected(a, b *member) bool { return w.reaches(a, b) && w.reaches(b, a) }

// stallTimeout is how long a blocked connection survives.
const stallTimeout = 15 * time.Second

// stream is one connection from a node to its leader.
type stream struct {
	w            *world
	node, leader *member
	up, down     pipe
	session      *session // the leader's side
	nodeGen      int
	leaderGen    int
	nodeClosed   bool
	leaderClosed bool
	broken       bool // nothing is delivered any more
}

// pipe is one direction of a stream. It delivers in order, and blocks while the link is cut.
type pipe struct {
	queue   []any // *link.Up, *link.Down, or eof
	busy    bool
	blocked time.Duration // when it became blocked, or 0
}

type eof struct{}

func (s *stream) nodeAlive() bool {
	return s.node.up && s.node.gen == s.nodeGen && !s.nodeClosed
}

func (s *stream) leaderAlive() bool {
	return s.leader.up && s.leader.gen == s.leaderGen && !s.leaderClosed
}

func (s *stream) sendUp(msg any) {
	if !s.nodeClosed {
		s.push(&s.up, msg, s.node, s.leader, s.deliverUp)
	}
}

func (s *stream) sendDown(msg any) {
	if !s.leaderClosed {
		s.push(&s.down, msg, s.leader, s.node, s.deliverDown)
	}
}

func (s *stream) push(p *pipe, msg any, from, to *member, handle func(any)) {
	p.queue = append(p.queue, msg)
	if !p.busy {
		p.busy = true
		s.w.after(s.delay(), func() { s.deliver(p, from, to, handle) })
	}
}

// maxMessageDelay is the longest delay of a message between connected nodes.
const maxMessageDelay = 1700 * time.Millisecond

func (s *stream) delay() time.Duration {
	if s.node == s.leader {
		return 10 * time.Microsecond
	}
	if lossy := max(s.node.lossRate, s.leader.lossRate); lossy > 0 && s.w.chance(lossy) { // one or more retransmissions
		return s.w.between(200*time.Millisecond, 1600*time.Millisecond)
	}
	if s.w.chance(0.02) {
		return s.w.between(0, 300*time.Millisecond)
	}
	return s.w.between(50*time.Microsecond, 3*time.Millisecond)
}

func (s *stream) deliver(p *pipe, from, to *member, handle func(any)) {
	if s.broken {
		return
	}
	if to.frozen {
		to.whenRunning(func() { s.deliver(p, from, to, handle) })
		return
	}
	if !s.w.reaches(from, to) {
		if p.blocked == 0 {
			p.blocked = s.w.now
		}
		if s.w.now-p.blocked > stallTimeout {
			s.abort()
			return
		}
		s.w.after(s.w.between(100*time.Millisecond, 700*time.Millisecond), func() { s.deliver(p, from, to, handle) })
		return
	}
	p.blocked = 0
	msg := p.queue[0]
	p.queue = p.queue[1:]
	handle(msg)
	if len(p.queue) > 0 {
		s.w.after(s.delay()/4, func() { s.deliver(p, from, to, handle) })
		return
	}
	p.busy = false
}

func (s *stream) deliverUp(msg any) {
	if !s.leaderAlive() {
		return
	}
	up, ok := msg.(*link.Up)
	if !ok {
		s.closeLeader()
		return
	}
	s.leader.handleUp(s, up)
}

func (s *stream) deliverDown(msg any) {
	if !s.nodeAlive() {
		return
	}
	down, ok := msg.(*link.Down)
	if !ok {
		s.closeNode()
		return
	}
	s.node.node.handleDown(s, down)
}

// closeNode closes the node's side. The leader notices when the EOF is delivered.
func (s *stream) closeNode() {
	if s.nodeClosed {
		return
	}
	s.sendUp(eof{})
	s.nodeClosed = true
	if s.node.up && s.node.gen == s.nodeGen {
		s.node.node.streamEnded(s)
	}
}

func (s *stream) closeLeader() {
	if s.leaderClosed {
		return
	}
	s.sendDown(eof{})
	s.leaderClosed = true
	if s.session != nil && s.leader.up && s.leader.gen == s.leaderGen {
		s.session.ended()
	}
}

// abort breaks the connection. Messages in flight are lost, and each side notices after its own delay.
func (s *stream) abort() {
	s.broken = true
	s.w.after(s.w.between(0, 500*time.Millisecond), func() { s.node.whenRunning(s.closeNode) })
	s.w.after(s.w.between(0, 500*time.Millisecond), func() { s.leader.whenRunning(s.closeLeader) })
}

// breakStreams drops the undelivered messages of a host that has lost power.
func (w *world) breakStreams(m *member) {
	for _, s := range w.streams {
		if s.node == m || s.leader == m {
			s.broken = true
		}
	}
}

// dropStreams closes the streams of a member whose process has ended. Its peers notice after the given delay.
func (w *world) dropStreams(m *member, after time.Duration) {
	for _, s := range w.streams {
		if s.nodeClosed && s.leaderClosed {
			continue
		}
		switch {
		case s.node == m && s.leader == m:
			s.nodeClosed, s.leaderClosed = true, true
		case s.node == m:
			s.nodeClosed = true
			w.after(after, func() { s.leader.whenRunning(s.closeLeader) })
		case s.leader == m:
			s.leaderClosed = true
			w.after(after, func() { s.node.whenRunning(s.closeNode) })
		}
	}
}

// cutOff blocks messages from a to b for d. If the leader loses its majority, another is elected.
func (w *world) cutOff(a, b *member, d time.Duration) {
	k := [2]*member{a, b}
	links := w.cut // heal replaces the map
	links[k]++
	w.after(d, func() { links[k]-- })
	w.electSoon()
}

// openStreams returns the streams that at least one side still has open.
func (w *world) openStreams() []*stream {
	return slices.DeleteFunc(w.streams, func(s *stream) bool { return s.nodeClosed && s.leaderClosed })
}
