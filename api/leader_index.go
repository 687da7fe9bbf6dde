package api

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

const (
	// probeTimeout is how long a probe waits for one leader to respond, or for an election.
	probeTimeout = 2 * time.Second
	// probeRetry is the delay after a failed request.
	probeRetry = 25 * time.Millisecond
	// probeLeaders is how many leaders a probe tries. A failover takes three: the old
	// leader, none, and the new leader.
	probeLeaders = 3
	// outageMemory is how long reads do not wait for a leader that failed a probe.
	outageMemory = 5 * time.Second
)

var (
	// errNoLeader is returned if no leader was elected in time.
	errNoLeader = errors.New("the cluster has no leader")
	// errLeaderSilent is returned if the leader failed a recent probe.
	errLeaderSilent = errors.New("the leader is not responding")
	// errLeaderBacklog is returned if the leader has not applied the entries of earlier terms.
	errLeaderBacklog = errors.New("the leader is still applying the log")
	// errLeaderChanged is returned if the leader changed during a probe.
	errLeaderChanged = errors.New("the leader has changed")
)

// prober fetches the leader's index for the read barrier. At most one probe is in flight. Callers that arrive during
// a probe share the next probe, because the current probe may have read the index before their writes were applied.
type prober struct {
	cluster      Cluster
	state        State
	config       Config
	requestIndex func(ctx context.Context, leader fsm.NodeID) (uint64, error)

	loop sync.WaitGroup

	mu        sync.Mutex
	cancel    context.CancelFunc // ends run; nil if it is not running
	stopped   bool
	next      *probe  // not started yet; nil if no caller needs one
	outage    *outage // nil unless the last probe failed
	contacted bool    // a probe has succeeded since the node started
}

// probe is one result that several callers share. Its fields are set when done is closed.
type probe struct {
	done  chan struct{}
	index uint64
	err   error
}

// outage describes a failed probe.
type outage struct {
	leader fsm.NodeID // empty if there was none
	index  uint64     // the local state index at the time of the failure
	at     time.Time
}

// leaderIndex returns an index that the leader had applied after the call began. During a
// known outage it fails at once.
func (p *prober) leaderIndex(ctx context.Context) (uint64, error) {
	next, err := p.join(ctx)
	if err != nil {
		return 0, err
	}
	select {
	case <-next.done:
		return next.index, next.err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// maxWait returns how long a probe retries if none of the leaders that it tries responds.
func (p *prober) maxWait() time.Duration {
	return probeLeaders * max(p.config.HoldWithoutLeader, probeTimeout)
}

// join returns the next probe, or an error if the caller should not wait for one.
func (p *prober) join(ctx context.Context) (*probe, error) {
	leader, _ := p.cluster.Leader()
	p.mu.Lock()
	defer p.mu.Unlock()
	o := p.outage
	switch {
	case p.stopped:
		return nil, context.Canceled
	case o == nil || o.leader != leader.ID:
	case leader.ID == "":
		// If the state has advanced, there was a leader in between and this is a new election.
		if o.index == p.state.State().Index() {
			return nil, errNoLeader
		}
	case time.Since(o.at) < outageMemory:
		p.schedule(ctx) // to notice when the leader responds again
		return nil, errLeaderSilent
	}
	return p.schedule(ctx), nil
}

// schedule returns the next probe and makes sure that it runs. The caller holds mu.
func (p *prober) schedule(ctx context.Context) *probe {
	if p.next == nil {
		p.next = &probe{done: make(chan struct{})}
	}
	if p.cancel == nil {
		ctx, p.cancel = context.WithCancel(context.WithoutCancel(ctx)) // other callers share the probe
		p.loop.Go(func() { p.run(ctx) })
	}
	return p.next
}

// stop cancels the probes and waits for them to end.
func (p *prober) stop() {
	p.mu.Lock()
	p.stopped = true
	if p.cancel != nil {
		p.cancel()
	}
	p.mu.Unlock()
	p.loop.Wait()
}

// takeNext returns the scheduled probe and how long it may retry. If no probe is scheduled, it returns nil and run
// must end.
func (p *prober) takeNext() (*probe, time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	next := p.next
	if p.next = nil; next == nil {
		p.cancel()
		p.cancel = nil
	}
	if !p.contacted { // the state may lack everything since the last snapshot
		return next, p.config.HoldWithoutLeader
	}
	return next, min(p.config.HoldWithoutLeader, probeTimeout)
}

// run sends probes until none is scheduled.
func (p *prober) run(ctx context.Context) {
	for current, timeout := p.takeNext(); current != nil; current, timeout = p.takeNext() {
		var leader fsm.NodeID
		for range probeLeaders {
			if leader, current.index, current.err = p.try(ctx, timeout); !errors.Is(current.err, errLeaderChanged) {
				break
			}
		}
		p.record(leader, current.err)
		close(current.done)
	}
}

// record stores the outcome of a probe. A failure also releases the callers of the next probe, so that no caller
// waits for two timeouts.
func (p *prober) record(leader fsm.NodeID, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.outage = nil
	switch {
	case err == nil:
		p.contacted = true
		return
	case !errors.Is(err, errLeaderBacklog) && !errors.Is(err, errLeaderChanged):
		p.outage = &outage{leader: leader, index: p.state.State().Index(), at: time.Now()}
	}
	if p.next != nil {
		p.next.err = err
		close(p.next.done)
		p.next = nil
	}
}

// try gets the current leader's index. It stops early if the leader changes.
func (p *prober) try(ctx context.Context, timeout time.Duration) (fsm.NodeID, uint64, error) {
	leader, changed := p.cluster.Leader()
	var requests sync.WaitGroup
	defer requests.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	result := probe{done: make(chan struct{})}
	requests.Go(func() {
		defer close(result.done)
		result.index, result.err = p.retry(ctx, leader.ID, timeout)
	})
	for {
		select {
		case <-result.done:
			return leader.ID, result.index, result.err
		case <-changed:
		}
		var current Leader
		if current, changed = p.cluster.Leader(); current.ID != leader.ID {
			return leader.ID, 0, errLeaderChanged
		}
	}
}

// retry requests the index from a leader until it succeeds or timeout has passed. If there is no leader, it only
// waits.
func (p *prober) retry(ctx context.Context, leader fsm.NodeID, timeout time.Duration) (uint64, error) {
	deadline := time.Now().Add(timeout)
	for {
		index, err := uint64(0), errNoLeader
		if leader != "" {
			index, err = p.requestIndex(ctx, leader)
		}
		if err == nil || !time.Now().Before(deadline) {
			return index, err
		}
		if !backoff.Sleep(ctx, probeRetry) {
			return 0, ctx.Err()
		}
	}
}
