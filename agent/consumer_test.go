package agent

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/codepr/narwhal/fsm"
)

// batchLog is a fakeLog that accepts batches and records their sizes.
type batchLog struct {
	*fakeLog
	sizes []int
}

func (l *batchLog) ProposeBatch(ctx context.Context, commands []fsm.Command) (results []fsm.Result, err error) {
	for _, cmd := range commands {
		r, err := l.Propose(ctx, cmd)
		if err != nil {
			return nil, err
		}
		results = append(results, r)
	}
	l.sizes = append(l.sizes, len(commands))
	return results, nil
}

// fakeAcknowledger records the delivery tags that a consumer acknowledges or rejects.
type fakeAcknowledger struct {
	amqp.Acknowledger
	acked, rejected []uint64
}

func (a *fakeAcknowledger) Ack(tag uint64, _ bool) error { a.acked = append(a.acked, tag); return nil }
func (a *fakeAcknowledger) Reject(tag uint64, _ bool) error {
	a.rejected = append(a.rejected, tag)
	return nil
}

func deliveriesOf(t *testing.T, messages ...message) (batch []amqp.Delivery) {
	t.Helper()
	for i, m := range messages {
		body, err := m.encode()
		if err != nil {
			t.Fatal(err)
		}
		batch = append(batch, amqp.Delivery{DeliveryTag: uint64(i + 1), Body: body})
	}
	return batch
}

func commitMessage(n int) message { return message{Version: commitVersion, Commit: testCommit(n)} }

func TestConsumerBatches(t *testing.T) {
	raftLog := &batchLog{fakeLog: newFakeLog()}
	c := &Consumer{proposer: raftLog, superseded: raftLog.superseded, State: raftLog.current, log: discardLog()}
	otherHost := commitMessage(9)
	otherHost.Commit.CloneURL, otherHost.Commit.Unverified = "https://elsewhere.example/acme/api.v2.git", true
	// The deletion is superseded by a push in the same batch.
	deletion := message{Version: deletionVersion, Deleted: &Deletion{Repo: "acme/api.v2", Branch: "main", Head: sha(3)}}
	var ch fakeAcknowledger
	batch := deliveriesOf(t,
		commitMessage(1), message{}, commitMessage(2), otherHost, commitMessage(3), commitMessage(4), deletion, commitMessage(5))
	if err := c.processBatch(t.Context(), &ch, batch); err != nil {
		t.Fatal(err)
	}
	for i, cmd := range raftLog.commands {
		if cmd.AddBuild == nil || cmd.AddBuild.Commit.SHA != sha(i+1) {
			t.Errorf("command %d is %+v", i+1, cmd)
		}
	}
	if !slices.Equal(raftLog.sizes, []int{2, 2, 1}) || !slices.Equal(ch.acked, []uint64{3, 6, 7, 8}) ||
		!slices.Equal(ch.rejected, []uint64{2, 4}) {
		t.Errorf("batches of %v, acknowledged up to %v, rejected %v", raftLog.sizes, ch.acked, ch.rejected)
	}
}

func TestConsumerStopsAtAFailure(t *testing.T) {
	raftLog := newFakeLog()
	raftLog.setFault(func(cmd fsm.Command) error {
		return map[string]error{sha(1): ErrLate, sha(3): ErrNotLeader}[cmd.AddBuild.Commit.SHA]
	})
	c := &Consumer{proposer: raftLog, log: discardLog()}
	var ch fakeAcknowledger
	err := c.processBatch(t.Context(), &ch, deliveriesOf(t, commitMessage(1), commitMessage(2), commitMessage(3), commitMessage(4)))
	if !errors.Is(err, ErrNotLeader) || raftLog.builds() != 1 || !slices.Equal(ch.acked, []uint64{1, 2}) {
		t.Errorf("got %v with %d builds, acknowledged up to %v", err, raftLog.builds(), ch.acked)
	}
}

func TestMessagesAreValidated(t *testing.T) {
	for name, change := range map[string]func(*message){
		"previous": func(m *message) { m.Commit.Previous = "HEAD~1" },
		"delivery": func(m *message) { m.Commit.Delivery = strings.Repeat("x", maxDeliveryID+1) },
		"by":       func(m *message) { m.By = "a\nb" },
		"bundle": func(m *message) {
			m.Commit.CloneURL, m.Commit.Bundle, m.Commit.Holders = "", strings.Repeat("a", 64), []fsm.NodeID{"n1"}
		},
	} {
		m := commitMessage(1)
		change(&m)
		if _, err := decodeMessage(deliveriesOf(t, m)[0].Body); !errors.Is(err, ErrBadMessage) {
			t.Errorf("%s: got %v, want ErrBadMessage", name, err)
		}
	}
}

// testQueueOrder fills the queue before the consumer starts, so that it reads full batches.
func testQueueOrder(t *testing.T, url string) {
	f := newBrokerFixture(t, url, "order")
	const n = prefetch + 10
	for i := range n {
		f.publish(t, i+1)
	}
	raftLog := &batchLog{fakeLog: f.raftLog}
	f.consume(t, raftLog)
	f.raftLog.mustWaitFor(t, "all builds exist", func(s *fsm.State) bool { return s.BuildCount() == n })
	for b := range f.raftLog.current().Builds(0) {
		if b.Commit.SHA != sha(int(b.ID)) {
			t.Fatalf("build %d is of commit %s", b.ID, b.Commit.SHA)
		}
	}
}
