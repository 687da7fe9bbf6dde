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

func fallbackTo(log *fakeLog, p *Publisher) FallbackQueue {
	return FallbackQueue{Broker: p, Leader: leaderQueueFor(log), State: log.current, Log: discardLog()}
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
		log := newFakeLog()
		testRequests(t, fallbackTo(log, idlePublisher(t, false)), log)
	})
	// A connection that looks healthy and confirms nothing is the slowest case.
	for connected, want := range map[bool]time.Duration{false: 0, true: 2 * confirmTimeout} {
		synctest.Test(t, func(t *testing.T) {
			log, start := newFakeLog(), time.Now()
			q := fallbackTo(log, idlePublisher(t, connected))
			if r, err := q.Publish(t.Context(), someCommit(1), ""); err != nil || r.Build != 1 {
				t.Errorf("commit: %+v, %v", r, err)
			}
			if err := q.Forget(t.Context(), Deletion{Repo: "acme/api", Branch: "old"}, ""); err != nil || log.applied() != 2 {
				t.Errorf("deletion: %v after %d commands", err, log.applied())
			}
			if took := time.Since(start); took != want {
				t.Errorf("connected %v: took %s of virtual time, want %s", connected, took, want)
			}
		})
	}
}

func TestFallbackWithoutALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := newFakeLog()
		propose(t, log, addBuild(someCommit(1)))
		q := fallbackTo(log, idlePublisher(t, true))
		q.Leader.Client = clientFunc(func(ctx context.Context, _ LeaderRequest) (LeaderResponse, error) {
			<-ctx.Done()
			return LeaderResponse{}, ctx.Err()
		})
		ctx, cancel := context.WithTimeout(t.Context(), enqueueTimeout)
		defer cancel()
		if _, err := q.Publish(ctx, someCommit(2), ""); !errors.Is(err, ErrUnavailable) {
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
		if _, err := q.Publish(t.Context(), someCommit(2), ""); err != nil {
			t.Errorf("with a slow broker: %v", err)
		}
	})
}

// historyCommit returns a commit with all the fields that order pushes.
func historyCommit(n int) fsm.Commit {
	c := someCommit(n)
	c.Previous, c.Delivery, c.Reopened, c.Unverified = sha(n-1), "delivery-"+sha(n), true, true
	return c
}

func testRequestsViaBroker(t *testing.T, url string) {
	r := newBrokerFixture(t, url, "requests")
	c, err := NewConsumer(r.broker, r.raftLog, r.raftLog.superseded, discardLog())
	if err != nil {
		t.Fatal(err)
	}
	c.State = r.raftLog.current
	runInBackground(t, c.Run)
	q := fallbackTo(r.raftLog, r.publisher)
	toLeader := q.Leader.Client
	q.Leader.Client = clientFunc(func(ctx context.Context, request LeaderRequest) (LeaderResponse, error) {
		if !request.CheckOnly && request.Again == "" {
			return LeaderResponse{}, errDown // commits must pass through the broker
		}
		return toLeader.SubmitCommit(ctx, request)
	})
	testRequests(t, q, r.raftLog)
}

// testBlockedBroker raises the broker's disk alarm. The first message is already on its way
// when the broker blocks the connection, so it reaches both the broker and the log.
func testBlockedBroker(t *testing.T, url string, server *rabbittest.Broker) {
	r := newBrokerFixture(t, url, "blocked")
	propose(t, r.raftLog, fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	r.consume(t, r.raftLog)
	r.publish(t, 1)
	r.raftLog.mustWaitFor(t, "the first build exists", hasBuild(1))
	server.Control(t, "eval", "rabbit_alarm:set_alarm({{resource_limit, disk, node()}, []}).")
	q := fallbackTo(r.raftLog, r.publisher)
	for n := 2; n <= 3; n++ {
		if receipt, err := q.Publish(t.Context(), historyCommit(n), ""); err != nil || receipt.Build != fsm.BuildID(n) {
			t.Errorf("commit %d: %+v, %v", n, receipt, err)
		}
	}
	before := r.raftLog.applied()
	server.Control(t, "eval", "rabbit_alarm:clear_alarm({resource_limit, disk, node()}).")
	if _, err := r.publisher.Publish(t.Context(), historyCommit(4), ""); err != nil {
		t.Fatal(err)
	}
	r.raftLog.mustWaitFor(t, "the last build exists", hasBuild(4))
	if copies := r.raftLog.applied() - before - 1; copies == 0 || r.raftLog.builds() != 4 {
		t.Errorf("%d builds after %d second copies, want 4 builds and a second copy", r.raftLog.builds(), copies)
	}
	for n := 2; n <= 4; n++ {
		if b, _ := r.raftLog.current().BuildByKey(someCommit(n).Key()); !reflect.DeepEqual(b.Commit, historyCommit(n)) {
			t.Errorf("stored %+v, want %+v", b.Commit, historyCommit(n))
		}
	}
}
