package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

const (
	eventVersion       = 1
	eventWindow        = 256 // maximum number of unconfirmed events
	metricInterval     = 10 * time.Second
	retryDelay         = time.Second
	maxEventRetryDelay = 30 * time.Second // between attempts to publish an event
)

// Outbox is the replicated list of transitions that have not been published yet.
type Outbox interface {
	// Wait blocks until there are transitions with a Seq greater than after, and returns them in order. If ctx is
	// done first, it returns ctx's error.
	Wait(ctx context.Context, after uint64) ([]fsm.Transition, error)
}

// NodeMetrics is a node's current load.
type NodeMetrics struct {
	Node    fsm.NodeID `json:"node"`
	Name    string     `json:"name"`
	CPU     float64    `json:"cpu"`     // fraction of all cores in use, 0 to 1
	Memory  int64      `json:"memory"`  // bytes in use
	Running int        `json:"running"` // jobs
	At      time.Time  `json:"at"`
}

// Events publishes events to the RabbitMQ topic exchange <prefix>.events. It runs only on the leader. The routing
// keys are build.<repo>.<status>, job.<repo>.<status> and node.<name>.metrics. Dots and wildcards in names are
// percent-encoded (%2E). Events are delivered at least once, in Seq order. Consumers can detect duplicates by the
// MessageId, <series>-<seq>.
type Events struct {
	Cluster   string
	Series    string // namespace of Seq; see cluster.Identity
	Publisher *Publisher
	Outbox    Outbox
	Proposer  Proposer
	// Tests returns an attempt's test report, or nil if it has none or was pruned. If Tests is nil, events carry
	// only the test counts.
	Tests func(job fsm.JobID, attempt int) *fsm.TestReport
	// Metrics returns the load of every node. If it is nil, no metrics are published.
	Metrics func() []NodeMetrics
	// MetricInterval is how often metrics are published. Default: 10 s.
	MetricInterval time.Duration
	Log            *slog.Logger
}

// event is the message body for a transition.
type event struct {
	Version int    `json:"v"`
	Cluster string `json:"cluster"`
	fsm.Transition
	Report *fsm.TestReport `json:"test_report,omitempty"`
}

// Run publishes until ctx is done, and then returns nil. It returns an error only if the outbox fails.
func (e *Events) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	confirmed := make(chan uint64, 1)
	g.Go(func() error { return e.publishLoop(ctx, confirmed) })
	g.Go(func() error { return e.ackLoop(ctx, confirmed) })
	if e.Metrics != nil {
		g.Go(func() error { return e.metricLoop(ctx) })
	}
	err := g.Wait()
	if ctx.Err() != nil && (err == nil || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)) {
		return nil
	}
	return err
}

func (e *Events) publishLoop(ctx context.Context, confirmed chan uint64) error {
	var after uint64
	delays := backoff.Exponential{First: retryDelay, Max: maxEventRetryDelay}
	for {
		transitions, err := e.Outbox.Wait(ctx, after)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			return fmt.Errorf("wait for the outbox: %w", err)
		}
		for len(transitions) > 0 {
			window := transitions[:min(len(transitions), eventWindow)]
			n, err := e.publish(ctx, window)
			if n > 0 {
				after = window[n-1].Seq
				transitions = transitions[n:]
				sendLatest(confirmed, after)
				delays.Reset()
			}
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if err != nil {
				e.Log.Warn("cannot publish events to RabbitMQ; retrying", "from_seq", after+1, "error", err)
			}
			// Back off, because if one bound queue is full, each retry duplicates the event in the others.
			if err != nil && n == 0 && !delays.Wait(ctx) {
				return ctx.Err()
			}
		}
	}
}

// publish sends a window of events and returns the length of the confirmed prefix.
func (e *Events) publish(ctx context.Context, window []fsm.Transition) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, e.Publisher.broker.PublishTimeout)
	defer cancel()
	var sent []*request
	var sendErr error
	for i := range window {
		req, err := e.request(&window[i])
		if err == nil {
			err = e.Publisher.send(ctx, req)
		}
		if err != nil {
			sendErr = err
			break
		}
		sent = append(sent, req)
	}
	for n, req := range sent {
		if err := req.wait(ctx); err != nil {
			return n, err
		}
	}
	return len(sent), sendErr
}

func (e *Events) request(t *fsm.Transition) (*request, error) {
	payload := event{Version: eventVersion, Cluster: e.Cluster, Transition: *t}
	if t.Tests != nil && t.Job != nil && e.Tests != nil {
		payload.Report = e.Tests(*t.Job, t.N)
	}
	body, err := json.Marshal(payload)
	if err != nil {
		return nil, fmt.Errorf("encode event %d: %w", t.Seq, err)
	}
	key := t.Kind + "." + escapeKey(t.Repo) + "." + string(t.Status)
	return newRequest(e.Publisher.names.events, key, false, amqp.Publishing{
		DeliveryMode: amqp.Persistent, MessageId: e.Series + "-" + strconv.FormatUint(t.Seq, 10), Type: t.Kind, AppId: "narwhal",
		ContentType: "application/json", Timestamp: t.At, Body: body,
	}), nil
}

// sendLatest sends seq on a channel of capacity one, replacing any unread value.
func sendLatest(ch chan uint64, seq uint64) {
	select {
	case <-ch:
	default:
	}
	ch <- seq // does not block, because there is only one sender
}

// ackLoop removes confirmed events from the outbox. It has one proposal in flight at a time, which covers all events
// confirmed during the previous one.
func (e *Events) ackLoop(ctx context.Context, confirmed <-chan uint64) error {
	var seq uint64
	var retry <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case seq = <-confirmed:
		case <-retry:
		}
		retry = nil
		_, err := e.Proposer.Propose(ctx, fsm.Command{At: time.Now().UTC(), AckEvents: &fsm.AckEvents{Seq: seq}})
		if err != nil && ctx.Err() == nil {
			// At worst, the next leader publishes the events again.
			e.Log.Warn("cannot acknowledge events; retrying", "seq", seq, "error", err)
			retry = time.After(retryDelay)
		}
	}
}

// metricLoop publishes metrics periodically. It does not retry, because the next round replaces them.
func (e *Events) metricLoop(ctx context.Context) error {
	interval := e.MetricInterval
	if interval == 0 {
		interval = metricInterval
	}
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
		if !e.Publisher.Connected() {
			continue
		}
		if err := e.publishMetrics(ctx); err != nil && ctx.Err() == nil {
			e.Log.Warn("cannot publish node metrics", "error", err)
		}
	}
}

func (e *Events) publishMetrics(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, e.Publisher.broker.PublishTimeout)
	defer cancel()
	var sent []*request
	for _, m := range e.Metrics() {
		body, err := json.Marshal(struct {
			Version int    `json:"v"`
			Cluster string `json:"cluster"`
			NodeMetrics
		}{eventVersion, e.Cluster, m})
		if err != nil {
			return fmt.Errorf("encode metrics of node %s: %w", m.Name, err)
		}
		req := newRequest(e.Publisher.names.events, "node."+escapeKey(m.Name)+".metrics", false, amqp.Publishing{
			DeliveryMode: amqp.Transient, Type: "metrics", AppId: "narwhal", ContentType: "application/json",
			Timestamp: m.At, Body: body,
		})
		if err := e.Publisher.send(ctx, req); err != nil {
			return err
		}
		sent = append(sent, req)
	}
	for _, req := range sent {
		if err := req.wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// escapeKey escapes a name for use as one word of a routing key. It truncates long names to keep the key within
// AMQP's limit of 255 bytes.
func escapeKey(name string) string {
	const maxLen = 200
	var b strings.Builder
	for i := range len(name) {
		c := name[i]
		if c <= ' ' || c >= 0x7f || strings.IndexByte(".*#%", c) >= 0 {
			fmt.Fprintf(&b, "%%%02X", c)
		} else {
			b.WriteByte(c)
		}
		if b.Len() > maxLen-3 {
			break
		}
	}
	return b.String()
}
