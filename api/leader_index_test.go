package api

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/replica"
)

// fakeCluster is a Cluster for testing a prober in virtual time.
type fakeCluster struct {
	Cluster

	mu       sync.Mutex
	leader   fsm.NodeID
	changed  chan struct{}
	index    uint64
	frozen   fsm.NodeID // never responds
	requests int
}

// roundTrip is how long a leader's response takes to arrive.
const roundTrip = 10 * time.Millisecond

// probeTest runs test with a prober that has contacted leader "a".
func probeTest(t *testing.T, test func(*testing.T, *fakeCluster, *prober)) {
	synctest.Test(t, func(t *testing.T) {
		c := &fakeCluster{leader: "a", changed: make(chan struct{}), index: 1}
		p := &prober{cluster: c, state: replica.New(), config: Config{}.withDefaults(), requestIndex: c.requestIndex}
		wantProbe(t, p, 1, nil, roundTrip)
		test(t, c, p)
		p.stop()
	})
}

func (c *fakeCluster) Leader() (Leader, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return Leader{ID: c.leader}, c.changed
}

func (c *fakeCluster) update(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
	close(c.changed)
	c.changed = make(chan struct{})
}

func (c *fakeCluster) requestIndex(ctx context.Context, leader fsm.NodeID) (uint64, error) {
	c.mu.Lock()
	index, frozen := c.index, c.frozen == leader
	c.requests++
	c.mu.Unlock()
	if frozen {
		ctx, cancel := context.WithTimeout(ctx, probeTimeout)
		defer cancel()
		<-ctx.Done()
		return 0, ctx.Err()
	}
	time.Sleep(roundTrip)
	return index, nil
}

func wantProbe(t *testing.T, p *prober, want uint64, wantErr error, wantTook time.Duration) {
	t.Helper()
	start := time.Now()
	index, err := p.leaderIndex(t.Context())
	if took := time.Since(start); index != want || !errors.Is(err, wantErr) || took != wantTook {
		t.Errorf("got index %d, error %v after %s; want %d, %v after %s", index, err, took, want, wantErr, wantTook)
	}
}

func TestProbeStartsAfterItsCallersAndIsShared(t *testing.T) {
	probeTest(t, func(t *testing.T, c *fakeCluster, p *prober) {
		var readers sync.WaitGroup
		readers.Go(func() { wantProbe(t, p, 1, nil, roundTrip) })
		synctest.Wait() // the first probe has read index 1
		c.update(func() { c.index, c.requests = 2, 0 })
		for range 100 {
			readers.Go(func() { wantProbe(t, p, 2, nil, 2*roundTrip) })
		}
		readers.Wait()
		if c.requests != 1 {
			t.Errorf("100 concurrent callers sent %d requests, want 1", c.requests)
		}
	})
}

func TestFrozenLeaderDelaysOnlyTheFirstReads(t *testing.T) {
	probeTest(t, func(t *testing.T, c *fakeCluster, p *prober) {
		c.update(func() { c.frozen = "a" })
		var readers sync.WaitGroup
		readers.Go(func() { wantProbe(t, p, 0, context.DeadlineExceeded, probeTimeout) })
		time.Sleep(probeTimeout / 2)
		wantProbe(t, p, 0, context.DeadlineExceeded, probeTimeout/2)
		readers.Wait()
		for range 20 {
			wantProbe(t, p, 0, errLeaderSilent, 0)
			time.Sleep(700 * time.Millisecond)
		}
	})
}

func TestProbeNoticesThatTheLeaderIsBack(t *testing.T) {
	probeTest(t, func(t *testing.T, c *fakeCluster, p *prober) {
		outage := func() {
			c.update(func() { c.frozen = "a" })
			wantProbe(t, p, 0, context.DeadlineExceeded, probeTimeout)
			c.update(func() { c.frozen = "" })
		}
		outage()
		wantProbe(t, p, 0, errLeaderSilent, 0) // starts a background probe
		time.Sleep(2 * roundTrip)
		wantProbe(t, p, 1, nil, roundTrip)

		outage()
		time.Sleep(outageMemory)
		wantProbe(t, p, 1, nil, roundTrip)

		outage()
		c.update(func() { c.leader = "b" })
		wantProbe(t, p, 1, nil, roundTrip)
	})
}

func TestProbeFollowsAFailover(t *testing.T) {
	probeTest(t, func(t *testing.T, c *fakeCluster, p *prober) {
		c.update(func() { c.frozen = "a" })
		time.AfterFunc(time.Second, func() { c.update(func() { c.leader = "" }) })
		time.AfterFunc(2500*time.Millisecond, func() { c.update(func() { c.leader, c.index = "b", 2 }) })
		wantProbe(t, p, 2, nil, 2500*time.Millisecond+roundTrip)
	})
}

func TestProbeWaitsOncePerElection(t *testing.T) {
	probeTest(t, func(t *testing.T, c *fakeCluster, p *prober) {
		c.update(func() { c.leader = "" })
		wantProbe(t, p, 0, errNoLeader, probeTimeout)
		time.Sleep(time.Hour)
		wantProbe(t, p, 0, errNoLeader, 0)

		// A leader commits an entry and is lost again before the next read.
		entry, err := fsm.JoinEntry(nil)
		if err == nil {
			_, err = p.state.(*replica.Replica).Apply(2, 2, entry)
		}
		if err != nil {
			t.Fatal(err)
		}
		wantProbe(t, p, 0, errNoLeader, probeTimeout)
	})
}

func TestFirstProbeWaitsLongerForALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &prober{cluster: &fakeCluster{}, state: replica.New(), config: Config{}.withDefaults()}
		wantProbe(t, p, 0, errNoLeader, p.config.HoldWithoutLeader)
	})
}

func TestStopCancelsAProbe(t *testing.T) {
	probeTest(t, func(t *testing.T, c *fakeCluster, p *prober) {
		c.update(func() { c.frozen = "a" })
		time.AfterFunc(time.Second, p.stop)
		wantProbe(t, p, 0, context.Canceled, time.Second)
		wantProbe(t, p, 0, context.Canceled, 0)
	})
}
