package link

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// fakeLeaders implements Leaders with a leader that the test sets.
type fakeLeaders struct {
	mu      sync.Mutex
	leader  fsm.NodeID
	changed chan struct{}
}

func newFakeLeaders(id fsm.NodeID) *fakeLeaders {
	return &fakeLeaders{leader: id, changed: make(chan struct{})}
}

func (f *fakeLeaders) set(id fsm.NodeID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.leader = id
	close(f.changed)
	f.changed = make(chan struct{})
}

func (f *fakeLeaders) Leader() (fsm.NodeID, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.leader, f.leader != ""
}

func (f *fakeLeaders) Changed() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.changed
}

func TestFollowsTheLeader(t *testing.T) {
	tn := newTLSNet(t, "a", "b", "n1")
	hellos := make(chan string, 16)
	serve := func(name string) string {
		return tn.serve(t, name, handlerFunc(func(_ context.Context, _ fsm.NodeID, s Stream) error {
			if _, err := s.Recv(); err != nil {
				return err
			}
			hellos <- name
			return drain(s)
		}))
	}
	addrs := map[fsm.NodeID]string{"a": serve("a"), "b": serve("b")}
	leaders := newFakeLeaders("")
	c := tn.client(t, "n1", addrs, leaders)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		_ = c.Run(ctx, func(_ context.Context, s NodeStream) error {
			if err := s.Send(hello("n1")); err != nil {
				return err
			}
			_, err := s.Recv()
			return err
		})
	})
	for _, leader := range []string{"a", "b", "a"} {
		leaders.set(fsm.NodeID(leader))
		select {
		case got := <-hellos:
			if got != leader {
				t.Errorf("%s received the hello, but the leader is %s", got, leader)
			}
		case <-time.After(time.Minute):
			t.Fatalf("no hello to %s", leader)
		}
	}
	leaders.set("") // the stream must stay open while no leader is known
	cancel()
	wg.Wait()
	if len(hellos) != 0 {
		t.Errorf("%s received an extra hello", <-hellos)
	}
}

func TestBacksOffAndResets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex // guards dials
		var dials []time.Time
		leaders := newFakeLeaders("a")
		c := must(NewClient(ClientConfig{Leaders: leaders, Log: slog.New(slog.DiscardHandler),
			Dial: func(context.Context, fsm.NodeID) (net.Conn, error) {
				mu.Lock()
				defer mu.Unlock()
				dials = append(dials, time.Now())
				return nil, net.ErrClosed
			}}))
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()
		wg.Go(func() { _ = c.Run(ctx, nil) })
		time.Sleep(59*time.Second + time.Millisecond)
		synctest.Wait()
		mu.Lock()
		if n := len(dials); n < 30 || n > 70 {
			t.Errorf("%d dials in a minute, want 30 to 70", n)
		}
		if first := dials[1].Sub(dials[0]); first > firstDelay {
			t.Errorf("second dial after %v", first)
		}
		before := len(dials)
		mu.Unlock()
		leaders.set("b") // a new leader is dialed without delay
		synctest.Wait()
		mu.Lock()
		defer mu.Unlock()
		if len(dials) != before+1 {
			t.Errorf("%d dials after a change of leader, want 1", len(dials)-before)
		}
	})
}
