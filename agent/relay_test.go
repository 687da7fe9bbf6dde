package agent

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/rabbittest"
)

// follower is the RabbitMQ side of a node that is not the leader.
type follower struct {
	queue     FallbackQueue
	hasLeader atomic.Bool
	changes   atomic.Int32
}

func startFollower(t *testing.T, broker Broker, leader *fakeLog) *follower {
	t.Helper()
	p, err := NewPublisher(broker, discardLog())
	if err != nil {
		t.Fatal(err)
	}
	f := &follower{queue: fallbackTo(leader, p)}
	f.queue.Relay = NewRelay(RelayConfig{
		Publisher: p, Leader: f.queue.Leader, HasLeader: f.hasLeader.Load, Changed: func() { f.changes.Add(1) },
		Log: discardLog(),
	})
	runInBackground(t, p.Run)
	runInBackground(t, f.queue.Relay.Run)
	f.await(t, "connections", func(s []BrokerStatus) bool { return s[0].Connected && p.Connected() })
	return f
}

func (f *follower) await(t *testing.T, description string, cond func([]BrokerStatus) bool) {
	t.Helper()
	for end := time.Now().Add(testTimeout); !cond(f.queue.Relay.Status()); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timed out waiting for %s: %+v", description, f.queue.Relay.Status())
		}
	}
}

// testRelay has a leader that does not consume the queue, in which commits are already waiting.
func testRelay(t *testing.T, url string) {
	f := newBrokerFixture(t, url, "relay")
	f.publish(t, 1, 2)
	junk := amqp.Publishing{Body: []byte("junk")}
	if err := f.ch.PublishWithContext(t.Context(), f.broker.topology().ingest, commitKey, false, false, junk); err != nil {
		t.Fatal(err)
	}
	f.publish(t, 3)
	node := startFollower(t, f.broker, f.raftLog)
	f.waitForDepth(t, f.broker.topology().commits, 4) // untouched while there is no leader
	node.hasLeader.Store(true)
	f.raftLog.mustWaitFor(t, "the queued commits are built", hasBuild(3))
	for n := 1; n <= 3; n++ {
		if b, ok := f.raftLog.current().BuildByKey(testCommit(n).Key()); !ok || b.ID != fsm.BuildID(n) {
			t.Errorf("commit %d has build %+v", n, b)
		}
	}
	if d := f.deadLetter(t); string(d.Body) != "junk" {
		t.Errorf("dead-lettered %q", d.Body)
	}
	node.await(t, "the end of the drain", func([]BrokerStatus) bool { return node.queue.Relay.queues[0].wasUnused.Load() })
	if receipt, err := node.queue.Publish(t.Context(), testCommit(4), ""); err != nil || receipt.Build != 4 {
		t.Errorf("a new commit got %+v, %v; want the leader to store it before the response", receipt, err)
	}
	f.consume(t, f.raftLog)
	node.await(t, "the leader's consumer", func(s []BrokerStatus) bool { return s[0].Consumed })
	if _, err := node.queue.Publish(t.Context(), testCommit(5), ""); err != nil || node.queue.Relay.mayBypassBroker(t.Context()) {
		t.Errorf("error %v; want the commit to go through the broker", err)
	}
	f.raftLog.mustWaitFor(t, "the last commit is built", hasBuild(5))
}

// testRelayReportsReplacedQueue gives a queue other arguments, with which no leader can start to consume.
func testRelayReportsReplacedQueue(t *testing.T, url string) {
	f := newBrokerFixture(t, url, "relay-replaced")
	node := startFollower(t, f.broker, f.raftLog)
	stop := f.consume(t, f.raftLog)
	node.await(t, "the leader's consumer", func(s []BrokerStatus) bool { return s[0].Consumed })

	name := f.broker.topology().dead
	if _, err := f.ch.QueueDelete(name, false, false, false); err != nil {
		t.Fatal(err)
	}
	if _, err := f.ch.QueueDeclare(name, true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	stop()

	node.await(t, "the broker's error", func(s []BrokerStatus) bool { return strings.Contains(s[0].Error, "PRECONDITION_FAILED") })
}

// testRelayKeepsOrder sends a commit to a follower just after another node has queued one, as happens in a failover.
func testRelayKeepsOrder(t *testing.T, url string) {
	f := newBrokerFixture(t, url, "relay-order")
	node := startFollower(t, f.broker, f.raftLog)
	node.hasLeader.Store(true)

	for n := 1; n <= 5; n += 2 {
		f.publish(t, n)
		if _, err := node.queue.Publish(t.Context(), testCommit(n+1), ""); err != nil {
			t.Fatal(err)
		}
	}

	for n := 1; n <= 6; n++ {
		f.raftLog.mustWaitFor(t, "the commit is built", hasBuild(n))
		if b, _ := f.raftLog.current().BuildByKey(testCommit(n).Key()); b.ID != fsm.BuildID(n) {
			t.Errorf("commit %d has build %d", n, b.ID)
		}
	}
}

// unreachableLeader is a LeaderClient that always fails.
type unreachableLeader struct{ called chan struct{} }

func (l unreachableLeader) SubmitCommit(context.Context, LeaderRequest) (LeaderResponse, error) {
	select {
	case l.called <- struct{}{}:
	default:
	}
	return LeaderResponse{}, errors.New("no route to the leader")
}

// testRelayYields checks that a relay that cannot reach the leader neither uses up the delivery limit
// nor blocks the leader's own consumer.
func testRelayYields(t *testing.T, url string) {
	f := newBrokerFixture(t, url, "yield")
	f.publish(t, 1, 2)
	p, err := NewPublisher(f.broker, discardLog())
	if err != nil {
		t.Fatal(err)
	}
	leader := unreachableLeader{make(chan struct{}, 1)}
	runInBackground(t, NewRelay(RelayConfig{
		Publisher: p, Leader: LeaderQueue{Client: leader}, HasLeader: func() bool { return true }, Changed: func() {},
		Log: discardLog(),
	}).Run)
	for range 3 {
		select {
		case <-leader.called:
		case <-time.After(testTimeout):
			t.Fatal("the relay does not retry")
		}
	}
	commits := f.broker.topology().commits
	f.waitForDepth(t, commits, 2)
	deliveries, err := f.ch.Consume(commits, "", false, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	if count := (<-deliveries).Headers["x-delivery-count"]; count != int64(1) {
		t.Errorf("the first message was returned %v times, want 1", count)
	}
	if err := f.ch.Close(); err != nil {
		t.Fatal(err)
	}
	f.consume(t, f.raftLog)
	f.raftLog.mustWaitFor(t, "both commits are built", func(s *fsm.State) bool { return hasBuild(1)(s) && hasBuild(2)(s) })
}

// TestBrokerFailover uses two independent brokers.
func TestBrokerFailover(t *testing.T) {
	firstURL, first := rabbittest.Start(t)
	secondURL, second := rabbittest.Start(t)
	f := &brokerFixture{broker: Broker{URL: firstURL + "," + secondURL, PublishTimeout: testTimeout}, raftLog: newFakeLog()}
	node := startFollower(t, f.broker, f.raftLog)
	f.publisher = node.queue.Broker
	f.consume(t, f.raftLog)
	f.publish(t, 1)
	f.raftLog.mustWaitFor(t, "the first build exists", hasBuild(1))

	first.Kill(t)
	node.await(t, "the failover", func(s []BrokerStatus) bool {
		i, _ := node.queue.Relay.brokerInUse()
		return i == 1 && s[0].Error != "" && s[1].Connected && node.changes.Load() > 0
	})
	f.publish(t, 2)
	f.raftLog.mustWaitFor(t, "the second build exists", hasBuild(2))

	for _, alarm := range []struct{ resource, set, clear string }{
		{"memory", "set_vm_memory_high_watermark 0", "set_vm_memory_high_watermark 0.9"},
		{"disk", "set_disk_free_limit 100000GB", "set_disk_free_limit 1MB"},
	} {
		changes := node.changes.Load()
		second.Control(t, strings.Fields(alarm.set)...)
		node.await(t, "the alarm, on an idle connection", func(s []BrokerStatus) bool {
			return strings.Contains(s[1].Alarm, alarm.resource) && node.changes.Load() > changes
		})
		second.Control(t, strings.Fields(alarm.clear)...)
		node.await(t, "the end of the alarm", func(s []BrokerStatus) bool { return s[1].Alarm == "" })
	}
}

func TestBrokerURLs(t *testing.T) {
	for text, want := range map[string][]string{
		"amqp://u:a,b@one/":                     {"one:5672"},
		"amqp://u:p@one:1/ci,amqps://u:p@two":   {"one:1/ci", "two:5671"},
		"amqp://one/, amqp://two/\namqp://one/": {"one:5672", "two:5672"},
		"amqp://[::1]:5/":                       {"[::1]:5"},
		"amqp://u:hunter2@one:1,two:2/":         nil,
		"amqp://one/ http://u:hunter2@two":      nil,
		"amqp://u:12/hunter2@one/":              nil,
		" ":                                     nil,
	} {
		b := Broker{URL: text}
		switch err := b.Validate(); {
		case want == nil && (err == nil || strings.Contains(err.Error(), "hunter2")):
			t.Errorf("%q: error %v, want one without the password", text, err)
		case want != nil && (err != nil || !slices.Equal(b.Addresses(), want)):
			t.Errorf("%q: addresses %q, error %v; want %q", text, b.Addresses(), err, want)
		}
	}
}
