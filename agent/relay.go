package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
)

const (
	relayInterval      = time.Second            // between inspections of a consumed queue; also ends an idle drain
	unconsumedInterval = 200 * time.Millisecond // the same for a queue without one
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
	queues  []watchedQueue // parallel to brokers

	mu     sync.Mutex
	status []BrokerStatus // parallel to brokers
}

// watchedQueue tells whether a broker's commit queue is unused: it has neither consumers nor messages.
type watchedQueue struct {
	wasUnused atomic.Bool      // at the last inspection
	inspect   chan chan<- bool // requests an inspection, whose result is sent to the given channel
}

// RelayConfig configures a Relay. All fields are required.
type RelayConfig struct {
	Publisher *Publisher // must not be running yet
	Leader    LeaderQueue
	// HasLeader reports whether this node knows of a leader. Without one, messages stay in the queue.
	HasLeader func() bool
	// Changed is called when a broker's Connected, Error or Alarm has changed. It must not block.
	Changed func()
	Log     *slog.Logger
}

// BrokerStatus is one node's view of a broker.
type BrokerStatus struct {
	Address   string `json:"address"` // host:port/vhost
	Connected bool   `json:"connected"`
	Error     string `json:"error,omitempty"` // why the last connection failed, unless connected
	Alarm     string `json:"alarm,omitempty"` // why it blocks publishers; known only for the broker in use
	Consumed  bool   `json:"consumed"`        // the commit queue has a consumer other than this Relay
}

// NewRelay returns a relay, which connects in Run.
func NewRelay(cfg RelayConfig) *Relay {
	r := &Relay{cfg: cfg, brokers: cfg.Publisher.broker.split()}
	r.queues = make([]watchedQueue, len(r.brokers))
	for i, b := range r.brokers {
		r.queues[i].inspect = make(chan chan<- bool)
		r.status = append(r.status, BrokerStatus{Address: brokerAddress(b.URL)})
	}
	cfg.Publisher.alarmChanged = &cfg.Changed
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

// mayBypassBroker reports whether there is a leader that does not consume from the publisher's broker, and no queued
// message that a new one would overtake. A push that is overtaken on its branch gets no build.
func (r *Relay) mayBypassBroker(ctx context.Context) bool {
	i, _ := r.brokerInUse()
	if i < 0 || !r.cfg.HasLeader() || !r.queues[i].wasUnused.Load() {
		return false
	}

	// Any node may have published since the last inspection.
	unused := make(chan bool, 1)
	select {
	case r.queues[i].inspect <- unused:
	case <-ctx.Done():
		return false
	}

	select {
	case isUnused := <-unused:
		return isUnused
	case <-ctx.Done():
		return false
	}
}

func (r *Relay) setStatus(i int, s BrokerStatus) {
	r.mu.Lock()
	old := r.status[i]
	s.Address = old.Address
	r.status[i] = s
	r.mu.Unlock()
	if old.Connected != s.Connected || (old.Error == "") != (s.Error == "") {
		r.cfg.Changed() // not for a new error text, which can differ at each attempt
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
	defer r.queues[i].wasUnused.Store(false)

	var stuck *message // the last message, if the leader could not store it
	var request chan<- bool
	declared := time.Now()
	for {
		q, err := ch.QueueDeclarePassive(r.cfg.Publisher.names.commits, true, false, false, false, nil)
		if err != nil {
			return fmt.Errorf("inspect the commit queue: %w", err)
		}

		// A queue that was replaced with other arguments keeps the leader from consuming. Only a declaration shows that.
		if q.Consumers == 0 && time.Since(declared) >= relayInterval {
			if err := r.cfg.Publisher.names.declare(ch); err != nil {
				return err
			}
			declared = time.Now()
		}

		isUnused := q.Consumers == 0 && q.Messages == 0
		r.queues[i].wasUnused.Store(isUnused)
		r.setStatus(i, BrokerStatus{Connected: true, Consumed: q.Consumers > 0})
		if request != nil {
			request <- isUnused
			request = nil
		}

		wait := unconsumedInterval
		switch {
		case q.Consumers > 0:
			wait, stuck = relayInterval, nil
		case q.Messages == 0 || !r.cfg.HasLeader():
		case stuck != nil && errors.Is(r.submit(ctx, stuck), ErrUnavailable):
			// Retrying with this copy spares the message in the queue, which has a delivery limit.
			wait = relayInterval
		default:
			if stuck, err = r.drain(ctx, conn); err != nil {
				return err
			}
		}

		select {
		case request = <-r.queues[i].inspect:
		case <-time.After(wait):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// drain sends the queue's messages to the leader, in order. It is the queue's only active consumer meanwhile, so it
// stops after one batch, or at the first message that the leader cannot store. It requeues and returns that message.
func (r *Relay) drain(ctx context.Context, conn *amqp.Connection) (stuck *message, err error) {
	ch, err := conn.Channel()
	if err != nil {
		return nil, fmt.Errorf("open channel: %w", err)
	}
	defer func() { _ = ch.Close() }() // requeues an unacknowledged message
	if err := ch.Qos(1, 0, false); err != nil {
		return nil, fmt.Errorf("set prefetch limit: %w", err)
	}
	deliveries, err := ch.Consume(r.cfg.Publisher.names.commits, "", false, false, false, false, nil)
	if err != nil {
		return nil, fmt.Errorf("consume %s: %w", r.cfg.Publisher.names.commits, err)
	}
	for range prefetch {
		select {
		case <-time.After(relayInterval):
			return nil, nil
		case d, ok := <-deliveries:
			if !ok {
				return nil, fmt.Errorf("the broker canceled the consumer: %w", amqp.ErrClosed)
			}
			if stuck, err := r.deliver(ctx, &d); stuck != nil || err != nil {
				return stuck, err
			}
		}
	}
	return nil, nil
}

// deliver sends one message to the leader and acknowledges it, or dead-letters it if it is invalid. If the leader is
// unavailable, it does neither and returns the message.
func (r *Relay) deliver(ctx context.Context, d *amqp.Delivery) (stuck *message, err error) {
	log := r.cfg.Log.With("message", oneLine(d.MessageId, 80))
	m, err := decodeMessage(d.Body)
	if err == nil {
		err = r.submit(ctx, &m)
	}
	switch {
	case errors.Is(err, ErrUnavailable):
		log.Warn("cannot relay a message from RabbitMQ to the leader; retrying", "error", err)
		return &m, nil
	case errors.Is(err, fsm.ErrRepoDisabled):
		log.Info("skipped a commit of a disabled repository from RabbitMQ", "repo", m.repo())
		return nil, d.Ack(false)
	case errors.Is(err, activity.ErrIgnored):
		log.Info("skipped an event from RabbitMQ", "repo", m.repo(), "reason", err)
		return nil, d.Ack(false)
	case err != nil:
		log.Error("dead-lettered a message from the commit queue", "queue", r.cfg.Publisher.names.dead, "error", err)
		return nil, d.Reject(false)
	}
	log.Info("relayed a message from RabbitMQ to the leader, which does not consume this queue", "repo", m.repo())
	return nil, d.Ack(false)
}

func (r *Relay) submit(ctx context.Context, m *message) error {
	ctx, cancel := context.WithTimeout(ctx, relayTimeout)
	defer cancel()
	_, err := r.cfg.Leader.submit(ctx, LeaderRequest{message: *m, FromBroker: true})
	return err
}
