package agent

import (
	"fmt"

	amqp "github.com/rabbitmq/amqp091-go"
)

// deliveryLimit is the number of deliveries after which the broker dead-letters a message. It is generous because
// each leader failure uses up one. Messages that narwhal finds invalid are dead-lettered immediately.
const deliveryLimit = 20

// topology holds the names of narwhal's exchanges and queues.
//
//	ingest ──commit.#──▶ commits.v1 ──rejected, or 20 deliveries──▶ dlx ──▶ commits.dead.v1
//	events: topic exchange; consumers declare their own queues
//
// A queue can't be redeclared with different arguments, so queue names carry a version. Increment it when the
// arguments change.
type topology struct {
	ingest, commits, dlx, dead, events string
}

const commitKey = "commit"

func (b Broker) topology() topology {
	return topology{
		ingest:  b.Prefix + ".ingest",
		commits: b.Prefix + ".commits.v1",
		dlx:     b.Prefix + ".dlx",
		dead:    b.Prefix + ".commits.dead.v1",
		events:  b.Prefix + ".events",
	}
}

// declare creates any missing exchanges, queues and bindings. It is idempotent.
func (t topology) declare(ch *amqp.Channel) error {
	exchanges := []struct{ name, kind string }{
		{t.ingest, amqp.ExchangeTopic}, {t.dlx, amqp.ExchangeFanout}, {t.events, amqp.ExchangeTopic},
	}
	for _, e := range exchanges {
		if err := ch.ExchangeDeclare(e.name, e.kind, true, false, false, false, nil); err != nil {
			return fmt.Errorf("declare exchange %s: %w", e.name, err)
		}
	}
	queues := []struct {
		name, exchange, key string
		args                amqp.Table
	}{
		{t.dead, t.dlx, "#", amqp.Table{amqp.QueueTypeArg: amqp.QueueTypeQuorum}},
		{t.commits, t.ingest, commitKey + ".#", amqp.Table{
			amqp.QueueTypeArg:          amqp.QueueTypeQuorum,
			"x-delivery-limit":         int32(deliveryLimit),
			"x-dead-letter-exchange":   t.dlx,
			"x-dead-letter-strategy":   "at-least-once", // requires reject-publish
			"x-overflow":               "reject-publish",
			"x-single-active-consumer": true,
		}},
	}
	for _, q := range queues {
		if _, err := ch.QueueDeclare(q.name, true, false, false, false, q.args); err != nil {
			return fmt.Errorf("declare queue %s: %w", q.name, err)
		}
		if err := ch.QueueBind(q.name, q.key, q.exchange, false, nil); err != nil {
			return fmt.Errorf("bind queue %s: %w", q.name, err)
		}
	}
	return nil
}
