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
	f := &brokerFixture{broker: Broker{URL: url, Prefix: prefix, Name: t.Name(), PublishTimeout: testTimeout}, raftLog: newFakeLog()}
	var err error
	if f.publisher, err = NewPublisher(f.broker, discardLog()); err != nil {
		t.Fatal(err)
	}
	conn, err := amqp.Dial(url)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	if f.ch, err = conn.Channel(); err != nil {
		t.Fatal(err)
	}
	if err := f.broker.topology().declare(f.ch); err != nil {
		t.Fatal(err)
	}
	runInBackground(t, f.publisher.Run)
	return f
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
		if _, err := f.publisher.Publish(t.Context(), testCommit(n), fmt.Sprint("delivery ", n)); err != nil {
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
	t.Run("relay", func(t *testing.T) { testRelay(t, url) })
	t.Run("relay reports a replaced queue", func(t *testing.T) { testRelayReportsReplacedQueue(t, url) })
	t.Run("relay keeps the order", func(t *testing.T) { testRelayKeepsOrder(t, url) })
	t.Run("relay yields to the leader", func(t *testing.T) { testRelayYields(t, url) })
	t.Run("poison", func(t *testing.T) { testPoison(t, url) })
	t.Run("one active consumer", func(t *testing.T) { testSingleActiveConsumer(t, url) })
	t.Run("cut link", func(t *testing.T) { testCutLink(t, url) })
	t.Run("events", func(t *testing.T) { testEvents(t, url) })
	t.Run("conflicting queue arguments", func(t *testing.T) { testConflictingQueueArguments(t, url) })
	t.Run("full queue", func(t *testing.T) { testFullQueue(t, url, server) })
	t.Run("restarts with commits in flight", func(t *testing.T) { testBrokerRestarts(t, url, server) })
}

// testFullQueue limits the queue's length with a policy. Commits are rejected while it is full and accepted once
// there is room. Every accepted commit is built.
func testFullQueue(t *testing.T, url string, server *rabbittest.Broker) {
	f := newBrokerFixture(t, url, "full")
	server.Control(t, "set_policy", "full", "^"+regexp.QuoteMeta(f.broker.topology().commits)+"$", `{"max-length":5,"overflow":"reject-publish"}`, "--apply-to", "queues")
	t.Cleanup(func() { server.Control(t, "clear_policy", "full") })
	var accepted []int
	rejected := -1
	for i := 0; rejected < 0 && i < 200; i++ { // a quorum queue enforces its limit with a delay
		switch _, err := f.publisher.Publish(t.Context(), testCommit(i), ""); {
		case err == nil:
			accepted = append(accepted, i)
		case errors.Is(err, ErrUnavailable):
			rejected = i
		default:
			t.Fatal(err)
		}
	}
	if rejected < 5 {
		t.Fatalf("queue of length 5 accepted %v and first rejected %d", accepted, rejected)
	}
	f.consume(t, f.raftLog)
	f.raftLog.mustWaitFor(t, "the accepted commits are built", func(s *fsm.State) bool {
		for _, i := range accepted {
			if !hasBuild(i)(s) {
				return false
			}
		}
		return true
	})
	if f.raftLog.has(rejected) {
		t.Errorf("rejected commit %d was built", rejected)
	}
	f.publish(t, rejected) // the forge retries
	f.raftLog.mustWaitFor(t, "the retried commit is built", hasBuild(rejected))
}

func testBrokerQueue(t *testing.T, url string) {
	f := newBrokerFixture(t, url, "conformance")
	f.consume(t, f.raftLog)
	names := f.broker.topology()
	f.publish(t, 0)
	f.publisher.broker.PublishTimeout = 15 * time.Second // 200 concurrent commits are slow on a busy host
	testQueue(t, f.publisher, f.raftLog, func(t *testing.T, down bool) {
		// Simulate an unavailable queue by removing its binding.
		err := f.ch.QueueUnbind(names.commits, "commit.#", names.ingest, nil)
		if !down {
			err = f.ch.QueueBind(names.commits, "commit.#", names.ingest, false, nil)
		}
		if err != nil {
			t.Fatal(err)
		}
	})
}

func testPublishing(t *testing.T, url string) {
	f := newBrokerFixture(t, url, "publishing")
	names := f.broker.topology()
	f.publish(t, 1)
	d := f.consumeOne(t, names.commits)
	want := fmt.Sprintf(`{"v":1,"commit":{"repo":"acme/api.v2","clone_url":"https://github.com/acme/api.v2.git","sha":%q,"ref":"refs/heads/main","event":"push","message":"change it","author":"otter"},"delivery":"delivery 1"}`, sha(1))
	if string(d.Body) != want || d.MessageId != testCommit(1).Key() || d.DeliveryMode != amqp.Persistent ||
		d.RoutingKey != "commit.acme/api%2Ev2" {
		t.Errorf("message %s\nid %s mode %d key %s", d.Body, d.MessageId, d.DeliveryMode, d.RoutingKey)
	}
	// Older consumers reject this message because of its version.
	deletion := Deletion{Repo: "acme/api.v2", Branch: "old", Head: sha(1)}
	if err := f.publisher.Forget(t.Context(), deletion, "delivery 2"); err != nil {
		t.Fatal(err)
	}
	d = f.consumeOne(t, names.commits)
	want = fmt.Sprintf(`{"v":2,"deleted":{"repo":"acme/api.v2","branch":"old","head":%q},"delivery":"delivery 2"}`, sha(1))
	if string(d.Body) != want || d.MessageId != deletion.Key() || d.DeliveryMode != amqp.Persistent ||
		d.RoutingKey != "commit.acme/api%2Ev2" {
		t.Errorf("message %s\nid %s mode %d key %s", d.Body, d.MessageId, d.DeliveryMode, d.RoutingKey)
	}
	if err := f.ch.QueueUnbind(names.commits, "commit.#", names.ingest, nil); err != nil {
		t.Fatal(err)
	}
	// RabbitMQ confirms unroutable messages too; only the return reveals the failure.
	var wg sync.WaitGroup
	errs := make([]error, 50)
	for i := range errs {
		wg.Go(func() { _, errs[i] = f.publisher.Publish(t.Context(), testCommit(10+i), "") })
	}
	wg.Wait()
	for _, err := range errs {
		if !errors.Is(err, ErrUnroutable) || !errors.Is(err, ErrUnavailable) {
			t.Fatalf("publishing without a bound queue: %v", err)
		}
	}
}

func testAckAfterCommit(t *testing.T, url string) {
	f := newBrokerFixture(t, url, "after")
	proposed := make(chan struct{}, prefetch)
	slow := proposerFunc(func(ctx context.Context, _ fsm.Command) (fsm.Result, error) {
		proposed <- struct{}{}
		<-ctx.Done()
		return fsm.Result{}, ctx.Err()
	})
	stop := f.consume(t, slow)
	f.publish(t, 1)
	receive(t, proposed, "the commit is proposed")
	stop() // before the commit is in the log
	f.waitForDepth(t, f.broker.topology().commits, 1)
	f.consume(t, f.raftLog)
	f.raftLog.mustWaitFor(t, "the build exists", hasBuild(1))
	f.waitForDepth(t, f.broker.topology().commits, 0)
}

// testConsumerCrash stops the consumer when one commit is in the log but unacknowledged, and another is not in the
// log yet.
func testConsumerCrash(t *testing.T, url string) {
	f := newBrokerFixture(t, url, "crash")
	f.publish(t, 1, 2)
	committed := make(chan struct{}, prefetch)
	crashing := proposerFunc(func(ctx context.Context, cmd fsm.Command) (fsm.Result, error) {
		if cmd.AddBuild.Key == testCommit(1).Key() {
			if _, err := f.raftLog.Propose(ctx, cmd); err != nil {
				t.Error(err)
			}
			committed <- struct{}{}
		}
		<-ctx.Done()
		return fsm.Result{}, ctx.Err()
	})
	stop := f.consume(t, crashing)
	receive(t, committed, "the first commit is in the log")
	if got := f.raftLog.builds(); got != 1 {
		t.Fatalf("%d builds before the crash, want 1", got)
	}
	stop()
	f.waitForDepth(t, f.broker.topology().commits, 2)
	f.consume(t, f.raftLog)
	f.raftLog.mustWaitFor(t, "the second build exists", hasBuild(2))
	f.waitForDepth(t, f.broker.topology().commits, 0)
	if got := f.raftLog.builds(); got != 2 {
		t.Errorf("%d builds, want 2", got)
	}
}

func testNotLeader(t *testing.T, url string) {
	f := newBrokerFixture(t, url, "notleader")
	f.publish(t, 1, 2, 3)
	proposalFailed := make(chan struct{}, 100)
	f.raftLog.setFault(func(cmd fsm.Command) error {
		if cmd.AddBuild.Key == testCommit(2).Key() {
			select {
			case proposalFailed <- struct{}{}:
			default:
			}
			return fmt.Errorf("propose: %w", ErrNotLeader)
		}
		return nil
	})
	stop := f.consume(t, f.raftLog)
	receive(t, proposalFailed, "the proposal fails")
	receive(t, proposalFailed, "the redelivered proposal fails in the next session")
	stop()
	if f.raftLog.has(2) {
		t.Error("a commit whose proposal failed was built")
	}
	f.raftLog.setFault(nil)
	f.consume(t, f.raftLog)
	f.raftLog.mustWaitFor(t, "all builds exist", func(s *fsm.State) bool { return s.BuildCount() == 3 })
	f.waitForDepth(t, f.broker.topology().commits, 0)
}

func testPoison(t *testing.T, url string) {
	f := newBrokerFixture(t, url, "poison")
	names := f.broker.topology()
	invalid := testCommit(9)
	invalid.Ref = "--upload-pack=id"
	hostile, err := (&message{Version: commitVersion, Commit: invalid}).encode()
	if err != nil {
		t.Fatal(err)
	}
	var failures failureCounter
	consumer, err := NewConsumer(f.broker, f.raftLog, f.raftLog.superseded, slog.New(&failures))
	if err != nil {
		t.Fatal(err)
	}
	runInBackground(t, consumer.Run)
	for i, body := range []string{`{`, `{"v":2,"commit":{}}`, `{"v":3,"commit":{}}`, `{"v":2,"deleted":{"repo":"a/b","branch":"../x"}}`, `{"v":1,"commit":{"repo":"a/b"}}`, string(hostile), "\x00\xff"} {
		f.publish(t, 100+i)
		err := f.ch.Publish(names.ingest, "commit.x", true, false, amqp.Publishing{Body: []byte(body), DeliveryMode: amqp.Persistent})
		if err != nil {
			t.Fatal(err)
		}
		d := f.deadLetter(t)
		deaths, _ := d.Headers["x-death"].([]any)
		if string(d.Body) != body || len(deaths) != 1 || deaths[0].(amqp.Table)["reason"] != "rejected" {
			t.Errorf("dead letter %q with %v, want %q rejected", d.Body, d.Headers, body)
		}
		f.raftLog.mustWaitFor(t, "the commit before the poison message is built", hasBuild(100+i))
	}
	// The message is alone in its batch, so there is nothing to acknowledge.
	if err := f.ch.Publish(names.ingest, "commit.x", true, false,
		amqp.Publishing{Body: []byte("alone"), DeliveryMode: amqp.Persistent}); err != nil {
		t.Fatal(err)
	}
	if d := f.deadLetter(t); string(d.Body) != "alone" {
		t.Errorf("dead letter %q", d.Body)
	}
	f.publish(t, 200)
	f.raftLog.mustWaitFor(t, "the commit after the poison message is built", hasBuild(200))
	if n := failures.Load(); n != 0 {
		t.Errorf("poison messages caused %d connection failures", n)
	}
	t.Run("rejected by the state machine", func(t *testing.T) {
		f.raftLog.setFault(func(cmd fsm.Command) error {
			if cmd.AddBuild.Key == testCommit(7).Key() {
				return fmt.Errorf("%w: planted", fsm.ErrInvalid)
			}
			return nil
		})
		f.publish(t, 7, 8)
		if d := f.deadLetter(t); d.MessageId != testCommit(7).Key() {
			t.Errorf("dead letter %s", d.Body)
		}
		f.raftLog.mustWaitFor(t, "the next commit is built", hasBuild(8))
	})
	t.Run("transient errors are not dead-lettered", func(t *testing.T) {
		failuresLeft := 3
		f.raftLog.setFault(func(fsm.Command) error {
			if failuresLeft--; failuresLeft >= 0 {
				return errDown
			}
			return nil
		})
		f.publish(t, 20)
		f.raftLog.mustWaitFor(t, "the commit is built", hasBuild(20))
		f.waitForDepth(t, names.dead, 0)
	})
}

// failureCounter is a log handler that counts connection failures.
type failureCounter struct {
	slog.Handler
	atomic.Int32
}

func (c *failureCounter) Enabled(context.Context, slog.Level) bool { return true }
func (c *failureCounter) WithAttrs([]slog.Attr) slog.Handler       { return c }

func (c *failureCounter) Handle(_ context.Context, r slog.Record) error {
	if strings.Contains(r.Message, "connection failed") {
		c.Add(1)
	}
	return nil
}

func testSingleActiveConsumer(t *testing.T, url string) {
	f := newBrokerFixture(t, url, "active")
	other := newFakeLog()
	stopFirst := f.consume(t, f.raftLog)
	f.publish(t, 1)
	f.raftLog.mustWaitFor(t, "the first consumer is active", hasBuild(1))
	f.consume(t, other)
	for n := 2; n < 30; n++ {
		f.publish(t, n)
	}
	f.raftLog.mustWaitFor(t, "the first consumer has all commits", func(s *fsm.State) bool { return s.BuildCount() == 29 })
	if n := other.builds(); n != 0 {
		t.Errorf("the second consumer got %d commits while the first was active", n)
	}
	stopFirst()
	f.publish(t, 30)
	other.mustWaitFor(t, "the second consumer takes over", hasBuild(30))
}

func testEvents(t *testing.T, url string) {
	f := newBrokerFixture(t, url, "events")
	names := f.broker.topology()
	q, err := f.ch.QueueDeclare("", false, true, true, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"build.acme/api%2Ev2.*", "job.#", "node.*.metrics"} {
		if err := f.ch.QueueBind(q.Name, key, names.events, false, nil); err != nil {
			t.Fatal(err)
		}
	}
	got, err := f.ch.Consume(q.Name, "", true, true, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	propose(t, f.raftLog, fsm.Command{SetSinks: &fsm.SetSinks{Events: true}})
	f.consume(t, f.raftLog)
	events := &Events{
		Cluster: "c1", Series: "c1-2", Publisher: f.publisher, Outbox: f.raftLog, Proposer: f.raftLog, Log: discardLog(),
		MetricInterval: 50 * time.Millisecond,
		Metrics: func() []NodeMetrics {
			return []NodeMetrics{{Node: "n1", Name: "host.lan", CPU: 0.5, Memory: 1 << 30, Running: 2}}
		},
	}
	runInBackground(t, events.Run)
	const builds = 300 // more than eventWindow
	for n := range builds {
		f.publish(t, n)
	}
	f.raftLog.mustWaitFor(t, "the outbox is empty", func(s *fsm.State) bool {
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
	if _, err := p.Publish(t.Context(), testCommit(1), ""); !errors.Is(err, ErrUnavailable) || p.Connected() {
		t.Errorf("got %v, connected %v", err, p.Connected())
	}
}

func receive(t *testing.T, ch <-chan struct{}, description string) {
	t.Helper()
	select {
	case <-ch:
	case <-time.After(testTimeout):
		t.Fatalf("waiting until %s", description)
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
