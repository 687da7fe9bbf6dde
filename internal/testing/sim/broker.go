package sim

import (
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// broker is the model of RabbitMQ's commit queue: what it has confirmed it keeps until a
// leader's consumer acknowledges it, and what one has not acknowledged goes to the next. One
// consumer is active at a time. The broker's own failures are between publish and confirm:
// there the forge sends again, as it does to nodes.
type broker struct {
	w      *world
	queue  []*message
	active *term // whose consumer it is; nil for none
}

type message struct {
	d        *delivery
	consumer *term // who has it, and has not acknowledged it
}

// publish confirms a commit. From then on it must be built.
func (b *broker) publish(d *delivery) {
	b.w.clients.deliveries = append(b.w.clients.deliveries, d)
	d.confirmed = true
	b.queue = append(b.queue, &message{d: d})
	if len(b.queue) == 1 {
		b.serve()
	}
}

// serve gives what waits to the active consumer, and looks again while there is anything.
func (b *broker) serve() {
	if len(b.queue) == 0 {
		return
	}
	if b.active != nil && !b.active.consumes() {
		for _, m := range b.queue {
			m.consumer = nil
		}
		b.active = nil
	}
	for _, m := range b.w.members {
		if b.active == nil && m.lead != nil {
			b.active = m.lead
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

func (t *term) consumes() bool { return !t.closed && t.m.lead == t }

// take is the leader's consumer: it acknowledges what the log holds.
func (b *broker) consume(t *term, m *message) {
	if !t.consumes() {
		return
	}
	if b.w.opt.Bugs.AckToBrokerEarly {
		b.acknowledged(m)
	}
	t.m.propose([]fsm.Command{{AddBuild: &fsm.AddBuild{Key: m.d.key, Commit: m.d.commit}}}, func(results []fsm.Result, err error) {
		switch {
		case !t.consumes() || m.consumer != t:
		case err != nil:
			m.consumer = nil
		case t.m.point("a commit is applied, before the broker hears of it"):
		default:
			b.w.clients.accepted(m.d, results[0])
			b.acknowledged(m)
		}
	})
}

func (b *broker) acknowledged(m *message) {
	b.queue = slices.DeleteFunc(b.queue, func(o *message) bool { return o == m })
}
