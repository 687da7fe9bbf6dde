package agent

import (
	"context"
	"errors"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/rabbittest"
)

func fallbackTo(raftLog *fakeLog, p *Publisher) FallbackQueue {
	return FallbackQueue{Broker: p, Leader: leaderQueueFor(raftLog), State: raftLog.current, Log: discardLog()}
}

// idlePublisher returns a publisher that never dials, so the test can act as its session.
func idlePublisher(t *testing.T, connected bool) *Publisher {
	t.Helper()
	p, err := NewPublisher(Broker{URL: "amqp://127.0.0.1:1/"}, discardLog())
	if err != nil {
		t.Fatal(err)
	}
	p.up.Store(connected)
	return p
}

func TestFallbackWithoutABroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		raftLog := newFakeLog()
		testRequests(t, fallbackTo(raftLog, idlePublisher(t, false)), raftLog)
	})
	// The slowest case is a connection that looks healthy but never confirms a message.
	for connected, want := range map[bool]time.Duration{false: 0, true: 2 * confirmTimeout} {
		synctest.Test(t, func(t *testing.T) {
			raftLog, start := newFakeLog(), time.Now()
			q := fallbackTo(raftLog, idlePublisher(t, connected))
			if r, err := q.Publish(t.Context(), testCommit(1), ""); err != nil || r.Build != 1 {
				t.Errorf("commit: %+v, %v", r, err)
			}
			if err := q.Forget(t.Context(), Deletion{Repo: "acme/api", Branch: "old"}, ""); err != nil || raftLog.applied() != 2 {
				t.Errorf("deletion: %v after %d commands", err, raftLog.applied())
			}
			if took := time.Since(start); took != want {
				t.Errorf("connected %v: took %s of virtual time, want %s", connected, took, want)
			}
		})
	}
}

func TestFallbackWithoutALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		raftLog := newFakeLog()
		propose(t, raftLog, addBuild(testCommit(1)))
		q := fallbackTo(raftLog, idlePublisher(t, true))
		q.Leader.Client = clientFunc(func(ctx context.Context, _ LeaderRequest) (LeaderResponse, error) {
			<-ctx.Done()
			return LeaderResponse{}, ctx.Err()
		})
		ctx, cancel := context.WithTimeout(t.Context(), enqueueTimeout)
		defer cancel()
		if _, err := q.Publish(ctx, testCommit(2), ""); !errors.Is(err, ErrUnavailable) {
			t.Errorf("no leader and no broker: got %v, want ErrUnavailable", err)
		}
		request := commitMessage(3)
		request.Commit.CloneURL, request.Commit.Unverified = "https://elsewhere.example/acme/api.v2.git", true
		time.AfterFunc(enqueueTimeout+2*confirmTimeout, func() { (<-q.Broker.requests).done <- nil })
		ctx, cancel = context.WithTimeout(t.Context(), enqueueTimeout)
		defer cancel()
		if _, err := q.submit(ctx, LeaderRequest{message: request}); !errors.Is(err, ErrUnavailable) ||
			strings.Contains(err.Error(), "publish") {
			t.Errorf("another host: got %v, want ErrUnavailable from the leader", err)
		}
		if _, err := q.Publish(t.Context(), testCommit(2), ""); err != nil {
			t.Errorf("with a slow broker: %v", err)
		}
	})
}

// commitWithOrdering returns a commit that sets all the fields used to order pushes.
func commitWithOrdering(n int) fsm.Commit {
	c := testCommit(n)
	c.Previous, c.Delivery, c.Reopened, c.Unverified = sha(n-1), "delivery-"+sha(n), true, true
	return c
}

func testRequestsViaBroker(t *testing.T, url string) {
	f := newBrokerFixture(t, url, "requests")
	c, err := NewConsumer(f.broker, f.raftLog, f.raftLog.superseded, discardLog())
	if err != nil {
		t.Fatal(err)
	}
	c.State = f.raftLog.current
	runInBackground(t, c.Run)
	q := fallbackTo(f.raftLog, f.publisher)
	toLeader := q.Leader.Client
	q.Leader.Client = clientFunc(func(ctx context.Context, request LeaderRequest) (LeaderResponse, error) {
		if !request.CheckOnly && request.Again == "" {
			return LeaderResponse{}, errDown // commits must pass through the broker
		}
		return toLeader.SubmitCommit(ctx, request)
	})
	testRequests(t, q, f.raftLog)
}

// testBlockedBroker raises the broker's disk alarm. The first message is already in flight when the broker blocks
// the connection, so it reaches both the broker and the Raft log.
func testBlockedBroker(t *testing.T, url string, server *rabbittest.Broker) {
	f := newBrokerFixture(t, url, "blocked")
	propose(t, f.raftLog, fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	f.consume(t, f.raftLog)
	f.publish(t, 1)
	f.raftLog.mustWaitFor(t, "the first build exists", hasBuild(1))
	server.Control(t, "eval", "rabbit_alarm:set_alarm({{resource_limit, disk, node()}, []}).")
	q := fallbackTo(f.raftLog, f.publisher)
	for n := 2; n <= 3; n++ {
		if receipt, err := q.Publish(t.Context(), commitWithOrdering(n), ""); err != nil || receipt.Build != fsm.BuildID(n) {
			t.Errorf("commit %d: %+v, %v", n, receipt, err)
		}
	}
	before := f.raftLog.applied()
	server.Control(t, "eval", "rabbit_alarm:clear_alarm({resource_limit, disk, node()}).")
	if _, err := f.publisher.Publish(t.Context(), commitWithOrdering(4), ""); err != nil {
		t.Fatal(err)
	}
	f.raftLog.mustWaitFor(t, "the last build exists", hasBuild(4))
	if duplicates := f.raftLog.applied() - before - 1; duplicates == 0 || f.raftLog.builds() != 4 {
		t.Errorf("got %d builds and %d duplicate messages, want 4 builds and at least one duplicate", f.raftLog.builds(), duplicates)
	}
	for n := 2; n <= 4; n++ {
		if b, _ := f.raftLog.current().BuildByKey(testCommit(n).Key()); !reflect.DeepEqual(b.Commit, commitWithOrdering(n)) {
			t.Errorf("stored %+v, want %+v", b.Commit, commitWithOrdering(n))
		}
	}
}
