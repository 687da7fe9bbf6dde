package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/fsm"
)

// Publisher is a node's single publishing connection to RabbitMQ. It is safe for concurrent use. While the broker is
// down, calls block until they time out.
type Publisher struct {
	broker   Broker
	names    topology
	log      *slog.Logger
	requests chan *request // read by the current session, if any
	up       atomic.Bool

	current      atomic.Pointer[publisherConn] // nil while disconnected
	alarmChanged *func()                       // may be nil; a pointer keeps Publisher comparable
}

// publisherConn describes a Publisher's connection.
type publisherConn struct {
	url   string
	alarm string // the reason why the broker blocks publishers; empty if it does not
}

// RabbitMQ reports an alarm only to connections that publish. An idle publisher therefore sends an empty message at
// intervals, with a routing key that no queue is bound to.
const (
	probeInterval = 5 * time.Second
	probeKey      = "probe"
)

var _ Queue = (*Publisher)(nil)

// NewPublisher returns a publisher, which connects in Run.
func NewPublisher(broker Broker, log *slog.Logger) (*Publisher, error) {
	if err := broker.Validate(); err != nil {
		return nil, err
	}
	broker = broker.withDefaults()
	return &Publisher{
		broker: broker, names: broker.topology(), log: log, requests: make(chan *request),
	}, nil
}

// Run maintains the connection until ctx is done, and then returns nil. Messages that are still unconfirmed fail
// with ErrUnavailable.
func (p *Publisher) Run(ctx context.Context) error {
	p.broker.runWithReconnect(ctx, rolePublish, p.log, p.session, nil)
	return nil
}

// Connected reports whether the broker is connected and not blocking publishers.
func (p *Publisher) Connected() bool { return p.up.Load() }

// Publish implements Queue. It returns nil once the broker has routed and confirmed the commit.
func (p *Publisher) Publish(ctx context.Context, c fsm.Commit, delivery string) (Receipt, error) {
	return Receipt{}, p.publishMessage(ctx, new(newMessage(c, delivery)))
}

// Forget implements Queue, with the same guarantee as Publish.
func (p *Publisher) Forget(ctx context.Context, d Deletion, delivery string) error {
	return p.publishMessage(ctx, &message{Version: deletionVersion, Deleted: &d, Delivery: delivery})
}

func (p *Publisher) publishMessage(ctx context.Context, m *message) error {
	body, err := m.encode()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, p.broker.PublishTimeout)
	defer cancel()
	req := newRequest(p.names.ingest, commitKey+"."+escapeKey(m.repo()), true, amqp.Publishing{
		DeliveryMode: amqp.Persistent, MessageId: m.key(), Type: m.kind(), AppId: "narwhal",
		ContentType: "application/json", Timestamp: time.Now(), Body: body,
	})
	if err := p.do(ctx, req); err != nil {
		return fmt.Errorf("publish %s %s: %w", m.kind(), m.key(), err)
	}
	return nil
}

// request is one message to publish.
type request struct {
	exchange, key string
	mandatory     bool // fail if no queue receives it
	publishing    amqp.Publishing
	done          chan error // buffered, because the caller may have timed out
	returned      string     // why the broker returned it; used only by the session
}

func newRequest(exchange, key string, mandatory bool, publishing amqp.Publishing) *request {
	return &request{exchange: exchange, key: key, mandatory: mandatory, publishing: publishing, done: make(chan error, 1)}
}

func (p *Publisher) do(ctx context.Context, req *request) error {
	if err := p.send(ctx, req); err != nil {
		return err
	}
	return req.wait(ctx)
}

// send passes req to the session. Messages are written in the order of the calls.
func (p *Publisher) send(ctx context.Context, req *request) error {
	select {
	case p.requests <- req:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: not connected to RabbitMQ: %w", ErrUnavailable, ctx.Err())
	}
}

// wait returns nil once the broker has confirmed req.
func (r *request) wait(ctx context.Context) error {
	select {
	case err := <-r.done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("%w: no confirmation from RabbitMQ: %w", ErrUnavailable, ctx.Err())
	}
}

// unconfirmed holds the messages that the broker has not confirmed, by delivery tag.
type unconfirmed struct {
	mu    sync.Mutex
	byTag map[uint64]*request
}

func (u *unconfirmed) add(tag uint64, r *request) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.byTag[tag] = r
}

// markReturned records that the broker returned a message. Two messages for the same commit are indistinguishable
// and are routed identically, so both are marked.
func (u *unconfirmed) markReturned(ret amqp.Return) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, r := range u.byTag {
		if r.publishing.MessageId == ret.MessageId && r.key == ret.RoutingKey {
			r.returned = ret.ReplyText
		}
	}
}

func (u *unconfirmed) confirm(c amqp.Confirmation) {
	u.mu.Lock()
	defer u.mu.Unlock()
	r, ok := u.byTag[c.DeliveryTag]
	if !ok {
		return
	}
	delete(u.byTag, c.DeliveryTag)
	switch {
	case !c.Ack:
		r.done <- fmt.Errorf("%w: RabbitMQ rejected the message (is the queue full?)", ErrUnavailable)
	case r.returned != "":
		r.done <- fmt.Errorf("%w: %w: %s", ErrUnavailable, ErrUnroutable, r.returned)
	default:
		r.done <- nil
	}
}

func (u *unconfirmed) fail(err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for tag, r := range u.byTag {
		delete(u.byTag, tag)
		r.done <- err
	}
}

var errConnectionLost = errors.New("connection lost before RabbitMQ confirmed")

// session publishes over one connection until it fails.
func (p *Publisher) session(ctx context.Context, url string, conn *amqp.Connection, ready func()) error {
	ch, err := conn.Channel()
	if err != nil {
		return fmt.Errorf("open channel: %w", err)
	}
	if err := p.names.declare(ch); err != nil {
		return err
	}
	if err := ch.Confirm(false); err != nil {
		return fmt.Errorf("enable publisher confirms: %w", err)
	}
	confirms := ch.NotifyPublish(make(chan amqp.Confirmation, 1024))
	returns := ch.NotifyReturn(make(chan amqp.Return, 64))
	blocked := conn.NotifyBlocked(make(chan amqp.Blocking, 4))
	closed := ch.NotifyClose(make(chan *amqp.Error, errorBuffer))
	waiting := &unconfirmed{byTag: make(map[uint64]*request)}
	ready()
	p.setConn(&publisherConn{url: url})
	defer p.setConn(nil)

	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		// confirmLoop returns when the channel closes, and the error then stops writeLoop.
		p.confirmLoop(confirms, returns, blocked, waiting)
		return errConnectionLost
	})
	g.Go(func() error { return p.writeLoop(ctx, ch, waiting) })
	err = g.Wait()
	if cause, ok := <-closed; ok && cause != nil {
		err = cause
	}
	waiting.fail(fmt.Errorf("%w: %w", ErrUnavailable, errConnectionLost))
	return err
}

// setConn records the state of the connection, which is nil if there is none.
func (p *Publisher) setConn(c *publisherConn) {
	old := p.current.Swap(c)
	p.up.Store(c != nil && c.alarm == "")
	if old != nil && old.alarm != "" || c != nil && c.alarm != "" {
		if p.alarmChanged != nil {
			(*p.alarmChanged)()
		}
	}
}

// writeLoop publishes requests until ctx is done. It is the only publisher on ch, so the next delivery tag is
// predictable.
func (p *Publisher) writeLoop(ctx context.Context, ch *amqp.Channel, waiting *unconfirmed) error {
	for {
		var req *request
		select {
		case <-ctx.Done():
			_ = ch.Close() // stops confirmLoop; fails if the connection is already closed
			return ctx.Err()
		case req = <-p.requests:
		case <-time.After(probeInterval):
			if !p.Connected() {
				continue
			}
			req = newRequest(p.names.ingest, probeKey, false, amqp.Publishing{AppId: "narwhal"})
		}
		waiting.add(ch.GetNextPublishSeqNo(), req)
		if err := ch.PublishWithContext(ctx, req.exchange, req.key, req.mandatory, false, req.publishing); err != nil {
			_ = ch.Close()
			return fmt.Errorf("publish: %w", err)
		}
	}
}

// confirmLoop dispatches the broker's notifications until the channel closes. It must not block on anything else,
// because that would stall the AMQP client's reader.
func (p *Publisher) confirmLoop(confirms <-chan amqp.Confirmation, returns <-chan amqp.Return, blocked <-chan amqp.Blocking, waiting *unconfirmed) {
	for {
		select {
		case c, ok := <-confirms:
			if !ok {
				return
			}
			// The broker returns an unroutable message before confirming it, so handle pending returns first.
			drainReturns(returns, waiting)
			waiting.confirm(c)
		case r, ok := <-returns:
			if !ok {
				returns = nil
				continue
			}
			waiting.markReturned(r)
		case b, ok := <-blocked:
			if !ok {
				blocked = nil
				continue
			}
			next := &publisherConn{url: p.current.Load().url}
			if b.Active {
				next.alarm = cmp.Or(oneLine(b.Reason, maxReason), "no reason given")
			}
			p.setConn(next)
			p.log.Warn("RabbitMQ memory or disk alarm changed", "blocks_publishers", b.Active, "reason", b.Reason)
		}
	}
}

func drainReturns(returns <-chan amqp.Return, waiting *unconfirmed) {
	for {
		select {
		case r, ok := <-returns:
			if !ok {
				return
			}
			waiting.markReturned(r)
		default:
			return
		}
	}
}
