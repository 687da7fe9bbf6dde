package sched

import (
	"errors"
	"io"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

// When leadership ends, all streams end and new ones are rejected.
func TestStreamsEndWithLeadership(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		n := f.dial(hello("n1", 1))
		n.waitAssignments(0)
		f.endLeadership()
		if err := <-n.ended; !errors.Is(err, link.ErrNotLeader) {
			t.Errorf("the stream ended with %v", err)
		}
		if _, err := f.d.Why(fsm.JobID{Build: 1}); !errors.Is(err, link.ErrNotLeader) {
			t.Errorf("Why returned %v, want ErrNotLeader", err)
		}
		rejected := f.open("n2")
		if err := <-rejected.ended; !errors.Is(err, link.ErrNotLeader) {
			t.Errorf("a new stream ended with %v, want ErrNotLeader", err)
		}
	})
}

// dialStalled connects a node that reads nothing, so that the leader's Send to it blocks.
func (f *fixture) dialStalled(id string) *fakeNode {
	f.t.Helper()
	n := f.dial(hello(id, 1))
	for _, sha := range []string{"aaaa", "bbbb", "cccc"} {
		synctest.Wait() // so that each push causes a separate message
		f.push(sha)
	}
	synctest.Wait()
	return n
}

// A node that does not read must not delay the end of leadership. Otherwise this node could never lead again.
func TestLeadershipEndsWhileSending(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		n := f.dialStalled("n1")
		f.endLeadership()
		if err := n.waitEnd(); !errors.Is(err, link.ErrNotLeader) {
			t.Errorf("the stream ended with %v", err)
		}
	})
}

// A node's blocked stream does not delay its next stream.
func TestStuckStreamIsReplaced(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		old := f.dialStalled("n1")
		fresh := f.dial(hello("n1", 1))
		fresh.waitAssignments(3)
		if err := old.waitEnd(); !errors.Is(err, errReplaced) {
			t.Errorf("the old stream ended with %v", err)
		}
	})
}

// A blocked stream ends as soon as it breaks.
func TestStuckStreamBreaks(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		n := f.dialStalled("n1")
		n.Close()
		if err := n.waitEnd(); !errors.Is(err, io.EOF) {
			t.Errorf("the stream ended with %v", err)
		}
	})
}

// A node that never sends a hello does not delay the end of leadership.
func TestLeadershipEndsBeforeHello(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		n := f.open("n1")
		synctest.Wait()
		f.endLeadership()
		if err := n.waitEnd(); !errors.Is(err, link.ErrNotLeader) {
			t.Errorf("the stream ended with %v", err)
		}
	})
}

// detachedStream stays open until the test closes it, even after its handler has returned.
type detachedStream struct{ up chan *link.Up }

func (f detachedStream) Send(*link.Down) error { return nil }

func (f detachedStream) Recv() (*link.Up, error) {
	up, ok := <-f.up
	if !ok {
		return nil, io.EOF
	}
	return up, nil
}

// Messages that arrive after leadership has ended are ignored, because another node may be the leader by then.
func TestNothingIsProposedAfterLeadershipEnds(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		var serving sync.WaitGroup
		serve := func() detachedStream {
			stream := detachedStream{up: make(chan *link.Up)}
			serving.Go(func() {
				if err := f.d.Serve(t.Context(), "", stream); !errors.Is(err, link.ErrNotLeader) {
					t.Errorf("a stream ended with %v", err)
				}
			})
			return stream
		}
		known, late := serve(), serve()
		first, second := hello("n1", 1), hello("n2", 1)
		known.up <- &link.Up{Hello: &first}
		f.push("aaaa")
		plan := f.job("1.0")
		a, ok := plan.Current()
		if !ok || a.Status != fsm.Assigned {
			t.Fatalf("the plan was not placed: %+v", plan)
		}
		f.resign()
		synctest.Wait()
		serving.Wait() // returns although both streams are still open
		before, _ := f.log.Watch()
		known.up <- &link.Up{Reports: []link.Report{finishReport(plan.Ref(a), onePlan)}}
		late.up <- &link.Up{Hello: &second}
		synctest.Wait()
		if after, _ := f.log.Watch(); after.Index() != before.Index() {
			t.Errorf("%d entries were proposed", after.Index()-before.Index())
		}
		close(known.up)
		close(late.up)
	})
}

// If a report cannot be proposed, the stream ends immediately, without waiting for the node's next message. The node
// then resends the report on a new stream.
func TestStreamEndsWhenProposalFails(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		n := f.dial(hello("n1", 1))
		n.waitAssignments(0)
		noLeader := errors.New("no leader")
		f.log.failWith(noLeader)
		n.send(&link.Up{Reports: []link.Report{{ID: 1, Started: true}}})
		if err := n.waitEnd(); !errors.Is(err, noLeader) {
			t.Errorf("the stream ended with %v", err)
		}
	})
}
