package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/rabbittest"
)

// brokerFixture is one subtest's set of exchanges and queues on the shared broker.
type brokerFixture struct {
	broker    Broker
	publisher *Publisher
	raftLog   *fakeLog
	ch        *amqp.Channel // for the test's own operations
}

func newBrokerFixture(t *testing.T, url, prefix string) *brokerFixture {
	t.Helper()
	r := &brokerFixture{broker: Broker{URL: url, Prefix: prefix, Name: t.Name(), PublishTimeout: testTimeout}, raftLog: newFakeLog()}
	var err error
	if r.publisher, err = NewPublisher(r.broker, discardLog()); err != nil {
		t.Fatal(err)
	}
	conn, err := amqp.Dial(url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	if r.ch, err = conn.Channel(); err != nil {
		t.Fatal(err)
	}
	if err := r.broker.topology().declare(r.ch); err != nil {
		t.Fatal(err)
	}
	runInBackground(t, r.publisher.Run)
	return r
}

// consume starts a leader's consumer.
func (f *brokerFixture) consume(t *testing.T, proposer Proposer) (stop func()) {
	t.Helper()
	c, err := NewConsumer(f.broker, proposer, f.raftLog.superseded, discardLog())
	if err != nil {
		t.Fatal(err)
	}
	return runInBackground(t, c.Run)
}

func (f *brokerFixture) publish(t *testing.T, commits ...int) {
	t.Helper()
	for _, n := range commits {
		if _, err := f.publisher.Publish(t.Context(), someCommit(n), fmt.Sprint("delivery ", n)); err != nil {
			t.Fatal(err)
		}
	}
}

// waitForDepth waits until a queue has want ready messages.
func (f *brokerFixture) waitForDepth(t *testing.T, queue string, want int) {
	t.Helper()
	var got amqp.Queue
	var err error
	for end := time.Now().Add(testTimeout); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if got, err = f.ch.QueueDeclarePassive(queue, true, false, false, false, nil); err != nil {
			t.Fatal(err)
		}
		if got.Messages == want {
			return
		}
	}
	t.Fatalf("queue %s holds %d messages, want %d", queue, got.Messages, want)
}

// deadLetter removes and returns the only message in the dead-letter queue.
func (f *brokerFixture) deadLetter(t *testing.T) amqp.Delivery {
	t.Helper()
	name := f.broker.topology().dead
	f.waitForDepth(t, name, 1)
	d, ok, err := f.ch.Get(name, true)
	if err != nil || !ok {
		t.Fatalf("get: %v %v", ok, err)
	}
	return d
}

// consumeOne consumes one message. RabbitMQ does not support basic.get on a queue with a single active consumer.
func (f *brokerFixture) consumeOne(t *testing.T, queue string) amqp.Delivery {
	t.Helper()
	deliveries, err := f.ch.Consume(queue, "take", true, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	select {
	case d := <-deliveries:
		if err := f.ch.Cancel("take", false); err != nil {
			t.Fatal(err)
		}
		return d
	case <-time.After(testTimeout):
		t.Fatalf("queue %s is empty", queue)
		return amqp.Delivery{}
	}
}

func TestRabbitMQ(t *testing.T) {
	url, server := rabbittest.Start(t)
	t.Run("conformance", func(t *testing.T) { testBrokerQueue(t, url) })
	t.Run("publishing", func(t *testing.T) { testPublishing(t, url) })
	t.Run("acknowledges only after commit", func(t *testing.T) { testAckAfterCommit(t, url) })
	t.Run("redelivers after a consumer crash", func(t *testing.T) { testConsumerCrash(t, url) })
	t.Run("requeues after losing leadership", func(t *testing.T) { testNotLeader(t, url) })
	t.Run("order", func(t *testing.T) { testQueueOrder(t, url) })
	t.Run("requests", func(t *testing.T) { testRequestsViaBroker(t, url) })
	t.Run("a blocked broker", func(t *testing.T) { testBlockedBroker(t, url, server) })
	t.Run("poison", func(t *testing.T) { testPoison(t, url) })
	t.Run("one active consumer", func(t *testing.T) { testSingleActiveConsumer(t, url) })
	t.Run("events", func(t *testing.T) { testEvents(t, url) })
	t.Run("conflicting queue arguments", func(t *testing.T) { testConflictingQueueArguments(t, url) })
	t.Run("full queue", func(t *testing.T) { testFullQueue(t, url, server) })
	t.Run("restarts with commits in flight", func(t *testing.T) { testBrokerRestarts(t, url, server) })
}

// testFullQueue limits the queue's length with a policy. Commits are rejected while it is full and accepted once
// there is room. Every accepted commit is built.
func testFullQueue(t *testing.T, url string, server *rabbittest.Broker) {
	r := newBrokerFixture(t, url, "full")
	server.Control(t, "set_policy", "full", "^"+regexp.QuoteMeta(r.broker.topology().commits)+"$", `{"max-length":5,"overflow":"reject-publish"}`, "--apply-to", "queues")
	t.Cleanup(func() { server.Control(t, "clear_policy", "full") })
	var accepted []int
	refused := -1
	for i := 0; refused < 0 && i < 200; i++ { // a quorum queue enforces its limit with a delay
		switch _, err := r.publisher.Publish(t.Context(), someCommit(i), ""); {
		case err == nil:
			accepted = append(accepted, i)
		case errors.Is(err, ErrUnavailable):
			refused = i
		default:
			t.Fatal(err)
		}
	}
	if refused < 5 {
		t.Fatalf("queue of length 5 accepted %v and first rejected %d", accepted, refused)
	}
	r.consume(t, r.raftLog)
	r.raftLog.mustWaitFor(t, "the accepted commits are built", func(s *fsm.State) bool {
		for _, i := range accepted {
			if !hasBuild(i)(s) {
				return false
			}
		}
		return true
	})
	if r.raftLog.has(refused) {
		t.Errorf("rejected commit %d was built", refused)
	}
	r.publish(t, refused) // the forge retries
	r.raftLog.mustWaitFor(t, "the retried commit is built", hasBuild(refused))
}

func testBrokerQueue(t *testing.T, url string) {
	r := newBrokerFixture(t, url, "conformance")
	r.consume(t, r.raftLog)
	names := r.broker.topology()
	r.publish(t, 0)
	r.publisher.broker.PublishTimeout = 15 * time.Second // 200 concurrent commits are slow on a busy host
	testQueue(t, r.publisher, r.raftLog, func(t *testing.T, down bool) {
		// Simulate an unavailable queue by removing its binding.
		bind := r.ch.QueueUnbind(names.commits, "commit.#", names.ingest, nil)
		if !down {
			bind = r.ch.QueueBind(names.commits, "commit.#", names.ingest, false, nil)
		}
		if bind != nil {
			t.Fatal(bind)
		}
	})
}

func testPublishing(t *testing.T, url string) {
	r := newBrokerFixture(t, url, "publishing")
	names := r.broker.topology()
	r.publish(t, 1)
	d := r.consumeOne(t, names.commits)
	want := fmt.Sprintf(`{"v":1,"commit":{"repo":"acme/api.v2","clone_url":"https://github.com/acme/api.v2.git","sha":%q,"ref":"refs/heads/main","event":"push","message":"change it","author":"otter"},"delivery":"delivery 1"}`, sha(1))
	if string(d.Body) != want || d.MessageId != someCommit(1).Key() || d.DeliveryMode != amqp.Persistent ||
		d.RoutingKey != "commit.acme/api%2Ev2" {
		t.Errorf("message %s\nid %s mode %d key %s", d.Body, d.MessageId, d.DeliveryMode, d.RoutingKey)
	}
	// Older consumers reject this message because of its version.
	gone := Deletion{Repo: "acme/api.v2", Branch: "old", Head: sha(1)}
	if err := r.publisher.Forget(t.Context(), gone, "delivery 2"); err != nil {
		t.Fatal(err)
	}
	d = r.consumeOne(t, names.commits)
	want = fmt.Sprintf(`{"v":2,"deleted":{"repo":"acme/api.v2","branch":"old","head":%q},"delivery":"delivery 2"}`, sha(1))
	if string(d.Body) != want || d.MessageId != gone.Key() || d.DeliveryMode != amqp.Persistent ||
		d.RoutingKey != "commit.acme/api%2Ev2" {
		t.Errorf("message %s\nid %s mode %d key %s", d.Body, d.MessageId, d.DeliveryMode, d.RoutingKey)
	}
	if err := r.ch.QueueUnbind(names.commits, "commit.#", names.ingest, nil); err != nil {
		t.Fatal(err)
	}
	// RabbitMQ confirms unroutable messages too; only the return reveals the failure.
	var wg sync.WaitGroup
	errs := make([]error, 50)
	for i := range errs {
		wg.Go(func() { _, errs[i] = r.publisher.Publish(t.Context(), someCommit(10+i), "") })
	}
	wg.Wait()
	for _, err := range errs {
		if !errors.Is(err, ErrUnroutable) || !errors.Is(err, ErrUnavailable) {
			t.Fatalf("publishing without a bound queue: %v", err)
		}
	}
}

func testAckAfterCommit(t *testing.T, url string) {
	r := newBrokerFixture(t, url, "after")
	proposed := make(chan struct{}, prefetch)
	slow := proposerFunc(func(ctx context.Context, _ fsm.Command) (fsm.Result, error) {
		proposed <- struct{}{}
		<-ctx.Done()
		return fsm.Result{}, ctx.Err()
	})
	stop := r.consume(t, slow)
	r.publish(t, 1)
	receive(t, proposed, "the commit is proposed")
	stop() // before the commit is in the log
	r.waitForDepth(t, r.broker.topology().commits, 1)
	r.consume(t, r.raftLog)
	r.raftLog.mustWaitFor(t, "the build exists", hasBuild(1))
	r.waitForDepth(t, r.broker.topology().commits, 0)
}

// testConsumerCrash stops the consumer when one commit is in the log but unacknowledged, and another is not in the
// log yet.
func testConsumerCrash(t *testing.T, url string) {
	r := newBrokerFixture(t, url, "crash")
	r.publish(t, 1, 2)
	held := make(chan struct{}, prefetch)
	crashing := proposerFunc(func(ctx context.Context, cmd fsm.Command) (fsm.Result, error) {
		if cmd.AddBuild.Key == someCommit(1).Key() {
			if _, err := r.raftLog.Propose(ctx, cmd); err != nil {
				t.Error(err)
			}
			held <- struct{}{}
		}
		<-ctx.Done()
		return fsm.Result{}, ctx.Err()
	})
	stop := r.consume(t, crashing)
	receive(t, held, "the first commit is in the log")
	if got := r.raftLog.builds(); got != 1 {
		t.Fatalf("%d builds before the crash, want 1", got)
	}
	stop()
	r.waitForDepth(t, r.broker.topology().commits, 2)
	r.consume(t, r.raftLog)
	r.raftLog.mustWaitFor(t, "the second build exists", hasBuild(2))
	r.waitForDepth(t, r.broker.topology().commits, 0)
	if got := r.raftLog.builds(); got != 2 {
		t.Errorf("%d builds, want 2", got)
	}
}

func testNotLeader(t *testing.T, url string) {
	r := newBrokerFixture(t, url, "notleader")
	r.publish(t, 1, 2, 3)
	refused := make(chan struct{}, 100)
	r.raftLog.setFault(func(cmd fsm.Command) error {
		if cmd.AddBuild.Key == someCommit(2).Key() {
			select {
			case refused <- struct{}{}:
			default:
			}
			return fmt.Errorf("propose: %w", ErrNotLeader)
		}
		return nil
	})
	stop := r.consume(t, r.raftLog)
	receive(t, refused, "the proposal fails")
	receive(t, refused, "the redelivered proposal fails in the next session")
	stop()
	if r.raftLog.has(2) {
		t.Error("a commit whose proposal failed was built")
	}
	r.raftLog.setFault(nil)
	r.consume(t, r.raftLog)
	r.raftLog.mustWaitFor(t, "all builds exist", func(s *fsm.State) bool { return s.BuildCount() == 3 })
	r.waitForDepth(t, r.broker.topology().commits, 0)
}

func testPoison(t *testing.T, url string) {
	r := newBrokerFixture(t, url, "poison")
	names := r.broker.topology()
	evil := someCommit(9)
	evil.Ref = "--upload-pack=id"
	hostile, err := (&message{Version: commitVersion, Commit: evil}).encode()
	if err != nil {
		t.Fatal(err)
	}
	var failures failureCounter
	consumer, err := NewConsumer(r.broker, r.raftLog, r.raftLog.superseded, slog.New(&failures))
	if err != nil {
		t.Fatal(err)
	}
	runInBackground(t, consumer.Run)
	for i, body := range []string{`{`, `{"v":2,"commit":{}}`, `{"v":3,"commit":{}}`, `{"v":2,"deleted":{"repo":"a/b","branch":"../x"}}`, `{"v":1,"commit":{"repo":"a/b"}}`, string(hostile), "\x00\xff"} {
		r.publish(t, 100+i)
		err := r.ch.Publish(names.ingest, "commit.x", true, false, amqp.Publishing{Body: []byte(body), DeliveryMode: amqp.Persistent})
		if err != nil {
			t.Fatal(err)
		}
		d := r.deadLetter(t)
		deaths, _ := d.Headers["x-death"].([]any)
		if string(d.Body) != body || len(deaths) != 1 || deaths[0].(amqp.Table)["reason"] != "rejected" {
			t.Errorf("dead letter %q with %v, want %q rejected", d.Body, d.Headers, body)
		}
		r.raftLog.mustWaitFor(t, "the commit before the poison is built", hasBuild(100+i))
	}
	// The message is alone in its batch, so there is nothing to acknowledge.
	if err := r.ch.Publish(names.ingest, "commit.x", true, false,
		amqp.Publishing{Body: []byte("alone"), DeliveryMode: amqp.Persistent}); err != nil {
		t.Fatal(err)
	}
	if d := r.deadLetter(t); string(d.Body) != "alone" {
		t.Errorf("dead letter %q", d.Body)
	}
	r.publish(t, 200)
	r.raftLog.mustWaitFor(t, "the commit after the poison is built", hasBuild(200))
	if n := failures.Load(); n != 0 {
		t.Errorf("poison messages caused %d connection failures", n)
	}
	t.Run("rejected by the state machine", func(t *testing.T) {
		r.raftLog.setFault(func(cmd fsm.Command) error {
			if cmd.AddBuild.Key == someCommit(7).Key() {
				return fmt.Errorf("%w: planted", fsm.ErrInvalid)
			}
			return nil
		})
		r.publish(t, 7, 8)
		if d := r.deadLetter(t); d.MessageId != someCommit(7).Key() {
			t.Errorf("dead letter %s", d.Body)
		}
		r.raftLog.mustWaitFor(t, "the next commit is built", hasBuild(8))
	})
	t.Run("transient errors are not dead-lettered", func(t *testing.T) {
		left := 3
		r.raftLog.setFault(func(fsm.Command) error {
			if left--; left >= 0 {
				return errDown
			}
			return nil
		})
		r.publish(t, 20)
		r.raftLog.mustWaitFor(t, "the commit is built", hasBuild(20))
		r.waitForDepth(t, names.dead, 0)
	})
}

// failureCounter is a log handler that counts connection failures.
type failureCounter struct {
	slog.Handler
	atomic.Int32
}

func (b *failureCounter) Enabled(context.Context, slog.Level) bool { return true }
func (b *failureCounter) WithAttrs([]slog.Attr) slog.Handler       { return b }

func (b *failureCounter) Handle(_ context.Context, r slog.Record) error {
	if strings.Contains(r.Message, "connection failed") {
		b.Add(1)
	}
	return nil
}

func testSingleActiveConsumer(t *testing.T, url string) {
	r := newBrokerFixture(t, url, "active")
	other := newFakeLog()
	stopFirst := r.consume(t, r.raftLog)
	r.publish(t, 1)
	r.raftLog.mustWaitFor(t, "the first consumer is active", hasBuild(1))
	r.consume(t, other)
	for n := 2; n < 30; n++ {
		r.publish(t, n)
	}
	r.raftLog.mustWaitFor(t, "the first consumer has all commits", func(s *fsm.State) bool { return s.BuildCount() == 29 })
	if n := other.builds(); n != 0 {
		t.Errorf("the second consumer got %d commits while the first was active", n)
	}
	stopFirst()
	r.publish(t, 30)
	other.mustWaitFor(t, "the second consumer takes over", hasBuild(30))
}

func testEvents(t *testing.T, url string) {
	r := newBrokerFixture(t, url, "events")
	names := r.broker.topology()
	q, err := r.ch.QueueDeclare("", false, true, true, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"build.acme/api%2Ev2.*", "job.#", "node.*.metrics"} {
		if err := r.ch.QueueBind(q.Name, key, names.events, false, nil); err != nil {
			t.Fatal(err)
		}
	}
	got, err := r.ch.Consume(q.Name, "", true, true, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	propose(t, r.raftLog, fsm.Command{SetSinks: &fsm.SetSinks{Events: true}})
	r.consume(t, r.raftLog)
	events := &Events{
		Cluster: "c1", Series: "c1-2", Publisher: r.publisher, Outbox: r.raftLog, Proposer: r.raftLog, Log: discardLog(),
		MetricInterval: 50 * time.Millisecond,
		Metrics: func() []NodeMetrics {
			return []NodeMetrics{{Node: "n1", Name: "host.lan", CPU: 0.5, Memory: 1 << 30, Running: 2}}
		},
	}
	runInBackground(t, events.Run)
	const builds = 300 // more than a window
	for n := range builds {
		r.publish(t, n)
	}
	r.raftLog.mustWaitFor(t, "the outbox is empty", func(s *fsm.State) bool {
		waiting, dropped := s.OutboxLen()
		return s.BuildCount() == builds && waiting == 0 && dropped == 0
	})
	var seq uint64
	metrics := 0
	for seq < 2*builds || metrics == 0 { // two "queued" events per build: the build and its plan job
		select {
		case d := <-got:
			if d.Type == "metrics" {
				metrics++
				checkMetrics(t, d)
				continue
			}
			seq++
			checkEvent(t, d, seq)
		case <-time.After(testTimeout):
			t.Fatalf("got %d events and %d metrics", seq, metrics)
		}
	}
}

func checkEvent(t *testing.T, d amqp.Delivery, seq uint64) {
	t.Helper()
	var e struct {
		Version int    `json:"v"`
		Cluster string `json:"cluster"`
		Seq     uint64 `json:"seq"`
		Kind    string `json:"kind"`
		Status  string `json:"status"`
	}
	if err := json.Unmarshal(d.Body, &e); err != nil {
		t.Fatal(err)
	}
	if e.Version != 1 || e.Cluster != "c1" || e.Seq != seq || d.MessageId != fmt.Sprint("c1-2-", seq) ||
		d.RoutingKey != e.Kind+".acme/api%2Ev2."+e.Status || d.DeliveryMode != amqp.Persistent {
		t.Fatalf("event %d: %s %s %s", seq, d.RoutingKey, d.MessageId, d.Body)
	}
}

func checkMetrics(t *testing.T, d amqp.Delivery) {
	t.Helper()
	var m struct {
		Cluster string `json:"cluster"`
		NodeMetrics
	}
	if err := json.Unmarshal(d.Body, &m); err != nil || m.Running != 2 || m.CPU != 0.5 || m.Cluster != "c1" ||
		d.RoutingKey != "node.host%2Elan.metrics" {
		t.Fatalf("metrics %s %s: %v", d.RoutingKey, d.Body, err)
	}
}

func testConflictingQueueArguments(t *testing.T, url string) {
	broker := Broker{URL: url, Prefix: "args", PublishTimeout: 500 * time.Millisecond}
	conn, err := amqp.Dial(url)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	ch, err := conn.Channel()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ch.QueueDeclare("args.commits.v1", true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	p, err := NewPublisher(broker, discardLog())
	if err != nil {
		t.Fatal(err)
	}
	runInBackground(t, p.Run)
	if _, err := p.Publish(t.Context(), someCommit(1), ""); !errors.Is(err, ErrUnavailable) || p.Connected() {
		t.Errorf("got %v, connected %v", err, p.Connected())
	}
}

func receive(t *testing.T, ch <-chan struct{}, what string) {
	t.Helper()
	select {
	case <-ch:
	case <-time.After(testTimeout):
		t.Fatalf("waiting until %s", what)
	}
}

type proposerFunc func(context.Context, fsm.Command) (fsm.Result, error)

func (f proposerFunc) Propose(ctx context.Context, cmd fsm.Command) (fsm.Result, error) {
	return f(ctx, cmd)
}

func propose(t *testing.T, p Proposer, cmd fsm.Command) {
	t.Helper()
	cmd.At = time.Now()
	if result, err := p.Propose(t.Context(), cmd); err != nil || result.Err != nil {
		t.Fatalf("propose: %v %v", err, result.Err)
	}
}
