package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/codepr/narwhal/internal/backoff"
)

const (
	relayInterval      = time.Second            // between inspections of a queue that has a consumer
	unconsumedInterval = 200 * time.Millisecond // the same for a queue without one, and the idle time that ends a drain
	relayTimeout       = 5 * time.Second        // for the leader to store one message
)

// Relay runs on every node that has a Publisher. It watches the commit queue of each broker. If a queue holds
// messages and has no consumer, because the leader has no broker or another one, Relay sends them to the leader.
//
// It asks the broker for the number of consumers instead of comparing URLs. Equal URLs can name different brokers,
// and a leader can be unable to reach its own.
type Relay struct {
	cfg     RelayConfig
	brokers []Broker

	mu     sync.Mutex
	status []BrokerStatus // parallel to brokers
}

// RelayConfig configures a Relay. All fields are required.
type RelayConfig struct {
	Publisher *Publisher // must not be running yet
	Leader    LeaderQueue
	// HasLeader reports whether this node knows of a leader. Without one, messages stay in the queue.
	HasLeader func() bool
	// Changed is called when a broker's Error or Alarm has changed. It must not block.
	Changed func()
	Log     *slog.Logger
}

// BrokerStatus is one node's view of a broker.
type BrokerStatus struct {
	Address   string // host:port/vhost
	Connected bool
	Error     string // why the last connection failed; empty if connected or still dialing for the first time
	Alarm     string // the broker's reason for blocking publishers; known only for the broker in use
	Consumed  bool   // the commit queue has a consumer other than this Relay
}

// NewRelay returns a relay, which connects in Run.
func NewRelay(cfg RelayConfig) *Relay {
	r := &Relay{cfg: cfg, brokers: cfg.Publisher.broker.split()}
	for _, b := range r.brokers {
		r.status = append(r.status, BrokerStatus{Address: brokerAddress(b.URL)})
	}
	cfg.Publisher.alarmChanged = cfg.Changed
	return r
}

// Run watches all brokers until ctx is done, and then returns nil.
func (r *Relay) Run(ctx context.Context) error {
	var watchers sync.WaitGroup
	for i, b := range r.brokers {
		watchers.Go(func() {
			watch := func(ctx context.Context, _ string, conn *amqp.Connection, ready func()) error {
				return r.watch(ctx, i, conn, ready)
			}
			b.runWithReconnect(ctx, "relay", r.cfg.Log, watch, func(err error) {
				r.setStatus(i, BrokerStatus{Error: oneLine(err.Error(), maxReason)})
			})
		})
	}
	watchers.Wait()
	return nil
}

// Status returns the status of each broker, in the order of their URLs.
func (r *Relay) Status() []BrokerStatus {
	r.mu.Lock()
	defer r.mu.Unlock()
	status := slices.Clone(r.status)
	if i, alarm := r.brokerInUse(); i >= 0 {
		status[i].Alarm = alarm
	}
	return status
}

// brokerInUse returns the index of the broker that the publisher is connected to, or -1, and its alarm.
func (r *Relay) brokerInUse() (index int, alarm string) {
	current := r.cfg.Publisher.current.Load()
	if current == nil {
		return -1, ""
	}
	return slices.IndexFunc(r.brokers, func(b Broker) bool { return b.URL == current.url }), current.alarm
}

// leaderIgnoresBroker reports whether there is a leader that does not consume from the publisher's broker.
func (r *Relay) leaderIgnoresBroker() bool {
	i, _ := r.brokerInUse()
	return i >= 0 && !r.Status()[i].Consumed && r.cfg.HasLeader()
}

func (r *Relay) setStatus(i int, s BrokerStatus) {
	r.mu.Lock()
	old := r.status[i]
	s.Address = old.Address
	r.status[i] = s
	r.mu.Unlock()
	if (old.Error == "") != (s.Error == "") { // the text of an error can differ at each attempt
		r.cfg.Changed()
	}
}

// watch inspects the commit queue of broker i, and drains it when necessary, until the connection fails.
func (r *Relay) watch(ctx context.Context, i int, conn *amqp.Connection, ready func()) error {
	ch, err := conn.Channel()
	if err != nil {
		return fmt.Errorf("open channel: %w", err)
	}
	if err := r.cfg.Publisher.names.declare(ch); err != nil {
		return err
	}
	ready()
	for {
		q, err := r.inspect(ch)
		if err != nil {
			return err
		}
		r.setStatus(i, BrokerStatus{Connected: true, Consumed: q.Consumers > 0})
		wait := relayInterval
		if q.Consumers == 0 {
			wait = unconsumedInterval
			if q.Messages > 0 && r.cfg.HasLeader() {
				if err := r.drain(ctx, conn); err != nil {
					return err
				}
			}
		}
		if !backoff.Sleep(ctx, wait/2+rand.N(wait)) { // jitter keeps two relays from always starting together
			return ctx.Err()
		}
	}
}

func (r *Relay) inspect(ch *amqp.Channel) (amqp.Queue, error) {
	name := r.cfg.Publisher.names.commits
	q, err := ch.QueueDeclarePassive(name, true, false, false, false, nil)
	if err != nil {
		return q, fmt.Errorf("inspect queue %s: %w", name, err)
	}
	return q, nil
}

// drain sends the queue's messages to the leader, in order. It returns when the queue is empty or another consumer is
// waiting for its turn.
func (r *Relay) drain(ctx context.Context, conn *amqp.Connection) error {
	ch, err := conn.Channel()
	if err != nil {
		return fmt.Errorf("open channel: %w", err)
	}
	defer func() { _ = ch.Close() }() // requeues an unacknowledged message
	if err := ch.Qos(1, 0, false); err != nil {
		return fmt.Errorf("set prefetch limit: %w", err)
	}
	deliveries, err := ch.Consume(r.cfg.Publisher.names.commits, "", false, false, false, false, nil)
	if err != nil {
		return fmt.Errorf("consume %s: %w", r.cfg.Publisher.names.commits, err)
	}
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(unconsumedInterval):
			return nil
		case d, ok := <-deliveries:
			if !ok {
				return fmt.Errorf("the broker canceled the consumer: %w", amqp.ErrClosed)
			}
			if yield, err := r.deliver(ctx, ch, &d); yield || err != nil {
				return err
			}
		}
	}
}

// deliver sends one message to the leader. If that fails, it keeps the message and retries, because each return to
// the queue counts towards the delivery limit. yield is true if another consumer is waiting.
func (r *Relay) deliver(ctx context.Context, ch *amqp.Channel, d *amqp.Delivery) (yield bool, err error) {
	for {
		settled, err := r.submit(ctx, d)
		if err != nil {
			return false, fmt.Errorf("settle message: %w", err)
		}
		q, err := r.inspect(ch)
		if yield = q.Consumers > 1; settled || yield || err != nil {
			return yield, err
		}
		if !backoff.Sleep(ctx, relayInterval) {
			return false, ctx.Err()
		}
	}
}

// submit makes one attempt of deliver. settled is true if the message was acknowledged or dead-lettered.
func (r *Relay) submit(ctx context.Context, d *amqp.Delivery) (settled bool, err error) {
	log := r.cfg.Log.With("message", oneLine(d.MessageId, 80))
	m, err := decodeMessage(d.Body)
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, relayTimeout)
		defer cancel()
		_, err = r.cfg.Leader.submit(ctx, LeaderRequest{message: m})
	}
	switch {
	case errors.Is(err, ErrUnavailable):
		log.Warn("cannot relay a message from RabbitMQ to the leader; retrying", "error", err)
		return false, nil
	case err != nil:
		log.Error("dead-lettered a message from the commit queue", "queue", r.cfg.Publisher.names.dead, "error", err)
		return true, d.Reject(false)
	}
	log.Info("relayed a message from RabbitMQ to the leader, which does not consume this queue", "repo", m.repo())
	return true, d.Ack(false)
}
