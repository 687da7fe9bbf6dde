package sim

import (
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// broker models the RabbitMQ commit queue. It keeps a confirmed message until a leader's consumer acknowledges it,
// and redelivers unacknowledged messages to the next consumer. Only one consumer is active at a time. Failures of
// the broker itself are not modeled: they happen between publish and confirm, where the forge retries as it does for
// nodes.
type broker struct {
	w      *world
	queue  []*message
	active *term // the term of the active consumer, or nil
}

type message struct {
	d        *delivery
	consumer *term // the term that holds it unacknowledged, or nil
}

// publish confirms a commit. From then on, the commit must be built.
func (b *broker) publish(d *delivery) {
	b.w.clients.deliveries = append(b.w.clients.deliveries, d)
	d.confirmed = true
	b.queue = append(b.queue, &message{d: d})
	if len(b.queue) == 1 {
		b.serve()
	}
}

// serve delivers queued messages to the active consumer, and polls again while the queue is not empty.
func (b *broker) serve() {
	if len(b.queue) == 0 {
		return
	}
	if b.active != nil && !b.active.isCurrent() {
		for _, m := range b.queue {
			m.consumer = nil
		}
		b.active = nil
	}
	for _, m := range b.w.members {
		if b.active == nil && m.leaderTerm != nil {
			b.active = m.leaderTerm
		}
	}
	for _, m := range b.queue {
		if t := b.active; t != nil && m.consumer == nil {
			m.consumer = t
			t.m.after(b.w.between(100*time.Microsecond, 5*time.Millisecond), func() { b.consume(t, m) })
		}
	}
	b.w.after(b.w.between(50*time.Millisecond, 500*time.Millisecond), b.serve)
}

func (t *term) isCurrent() bool { return !t.closed && t.m.leaderTerm == t }

// consume is the leader's consumer. It acknowledges a message once its command is committed.
func (b *broker) consume(t *term, m *message) {
	if !t.isCurrent() {
		return
	}
	if b.w.opt.Bugs.AckToBrokerEarly {
		b.acknowledged(m)
	}
	t.m.propose([]fsm.Command{{AddBuild: &fsm.AddBuild{Key: m.d.key, Commit: m.d.commit}}}, func(results []fsm.Result, err error) {
		switch {
		case !t.isCurrent() || m.consumer != t:
		case err != nil:
			m.consumer = nil
		case t.m.maybeKillAt("a commit is applied, before the broker acknowledgement"):
		default:
			b.w.clients.accepted(m.d, results[0])
			b.acknowledged(m)
		}
	})
}

func (b *broker) acknowledged(m *message) {
	b.queue = slices.DeleteFunc(b.queue, func(o *message) bool { return o == m })
}
