package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/peer"
)

// The read barrier implements one rule: a read sees everything that the leader had applied when the request arrived.
// It is Raft's ReadIndex without the quorum round: get the leader's index, wait until the local state has it, and
// serve locally.

// catchUpTimeout is how long a follower waits for the leader's index before it forwards the
// read. Even without an announcement, a healthy follower learns of a commit within 200 ms.
const catchUpTimeout = time.Second

// freshness is the result of the read barrier.
type freshness int

const (
	upToDate    freshness = iota // the local state has the leader's index
	lagging                      // the leader responds, and has to serve the read
	unconfirmed                  // no leader responds; a voter's state is the best available
)

// readBarrier makes reads on this node see the writes that the leader has acknowledged.
type readBarrier struct {
	cluster   Cluster
	state     State
	transport Transport
	prober    *prober

	backlogApplied func() bool         // see Deps
	voters         func() []fsm.NodeID // see Deps
	announceCommit func()              // see Deps
	indexTimeout   time.Duration
	peerTimeout    time.Duration

	missedIndex    atomic.Uint64 // the leader's index when catchUp last timed out
	announcedIndex atomic.Uint64 // the last index that announce sent to the followers
}

func newReadBarrier(config Config, deps Deps) *readBarrier {
	b := &readBarrier{
		cluster: deps.Cluster, state: deps.State, transport: deps.Transport,
		backlogApplied: deps.BacklogApplied, voters: deps.Voters, announceCommit: deps.AnnounceCommit,
		indexTimeout: config.HoldForIndex, peerTimeout: config.AskWithin,
	}
	b.prober = &prober{cluster: deps.Cluster, state: deps.State, config: config, requestIndex: b.requestLeaderIndex}
	return b
}

// attach adds a read barrier to the context of r, so that authentication, routing and a page's internal calls share
// one result. Writes and stale reads get no barrier.
func (b *readBarrier) attach(r *http.Request) *http.Request {
	ctx := r.Context()
	stale, _ := boolOption(r.URL.Query(), "stale") // route rejects an invalid value
	if stale || !safeMethod(r.Method) || sharedBarrier(ctx) != nil {
		return r
	}
	once := sync.OnceValue(func() freshness { return b.run(ctx) })
	return r.WithContext(context.WithValue(ctx, barrierKey, once))
}

// withoutBarrier removes the read barrier from r. Checks during a long request use it, because the barrier's result
// is out of date by then.
func withoutBarrier(r *http.Request) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), barrierKey, nil))
}

// sharedBarrier returns the barrier of a read request, or nil.
func sharedBarrier(ctx context.Context) func() freshness {
	once, _ := ctx.Value(barrierKey).(func() freshness)
	return once
}

// wait waits until the local state is as new as the leader's, if that is possible.
func (b *readBarrier) wait(ctx context.Context) freshness {
	if once := sharedBarrier(ctx); once != nil {
		return once()
	}
	return b.run(ctx)
}

func (b *readBarrier) run(ctx context.Context) freshness {
	if _, err := b.ownLeaderIndex(); err == nil {
		return upToDate
	}
	index, err := b.prober.leaderIndex(ctx)
	switch {
	case errors.Is(err, errLeaderBacklog):
		return lagging
	case err != nil:
		return unconfirmed
	case !b.cluster.HasLog() || !b.catchUp(ctx, index):
		return lagging
	}
	return upToDate
}

// catchUp reports whether the local state reaches index in time. After a timeout it does not
// wait again until the state has reached the index that it missed.
func (b *readBarrier) catchUp(ctx context.Context, index uint64) bool {
	local := b.state.State().Index()
	if local >= index {
		return true
	}
	if local < b.missedIndex.Load() {
		return false
	}
	wait, cancel := context.WithTimeout(ctx, min(b.indexTimeout, catchUpTimeout))
	defer cancel()
	_, err := b.state.Wait(wait, index)
	if err != nil && ctx.Err() == nil {
		b.missedIndex.Store(index)
	}
	return err == nil
}

// ownLeaderIndex returns the local index if this node is the leader and has no backlog. The
// leader acknowledges a write after applying it, so that index covers all acknowledged writes.
func (b *readBarrier) ownLeaderIndex() (uint64, error) {
	switch leader, _ := b.cluster.Leader(); {
	case leader.ID != b.cluster.Self():
		return 0, ErrNotLeader
	case b.backlogApplied != nil && !b.backlogApplied():
		return 0, errLeaderBacklog
	}
	return b.state.State().Index(), nil
}

// IndexPath is the peer route that returns the node's state index, in HeaderIndex.
const IndexPath = nodePrefix + "/index"

var indexCall = peer.Call[indexRequest, uint64]{
	Method: http.MethodGet, Path: IndexPath, InURL: true, ResponseHeader: HeaderIndex,
}

type indexRequest struct {
	// Leader has one element if only a leader without a backlog may respond with an index: the caller's own index, or
	// "". Older versions ignore it.
	Leader []string `url:"leader"`
}

func (b *readBarrier) serveIndex(_ context.Context, request indexRequest) (uint64, error) {
	if len(request.Leader) == 0 {
		return b.state.State().Index(), nil
	}
	index, err := b.ownLeaderIndex()
	switch {
	case errors.Is(err, errLeaderBacklog):
		return 0, problem(http.StatusTooEarly, CodeNoLeader, "%s", err)
	case err != nil:
		return 0, problem(http.StatusMisdirectedRequest, CodeNotLeader, "%s", err)
	}
	b.announce(index, request.Leader[0])
	return index, nil
}

// announce sends the commit index to the followers if the calling node is behind it, once per index. Otherwise that
// node's read would wait for Raft's commit timeout.
func (b *readBarrier) announce(index uint64, callerIndex string) {
	have, err := strconv.ParseUint(callerIndex, 10, 64)
	if err == nil && have < index && b.announceCommit != nil && b.announcedIndex.Swap(index) != index {
		b.announceCommit()
	}
}

// requestLeaderIndex requests the index from the leader once. The prober calls it.
func (b *readBarrier) requestLeaderIndex(ctx context.Context, leader fsm.NodeID) (uint64, error) {
	if leader == b.cluster.Self() {
		return b.ownLeaderIndex()
	}
	have := ""
	if b.cluster.HasLog() {
		have = strconv.FormatUint(b.state.State().Index(), 10)
	}
	return b.requestIndex(ctx, leader, indexRequest{Leader: []string{have}})
}

func (b *readBarrier) requestIndex(ctx context.Context, node fsm.NodeID, request indexRequest) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, min(b.peerTimeout, probeTimeout))
	defer cancel()
	index, err := indexCall.On(ctx, b.transport, node, request)
	if e, ok := errors.AsType[*peer.StatusError](err); ok && e.Status == http.StatusTooEarly {
		return 0, errLeaderBacklog
	}
	if err != nil {
		return 0, fmt.Errorf("get index of node %s: %w", node, err)
	}
	return index, nil
}

// hedgeAfter is how long reachableVoter waits for one voter before it also asks the next.
const hedgeAfter = 100 * time.Millisecond

// reachableVoter returns the first voter that responds. It skips the leader, which the
// caller has tried.
func (b *readBarrier) reachableVoter(ctx context.Context) (fsm.NodeID, bool) {
	if b.voters == nil {
		return "", false
	}
	leader, _ := b.cluster.Leader()
	voters := slices.DeleteFunc(b.voters(), func(id fsm.NodeID) bool {
		return id == leader.ID || id == b.cluster.Self()
	})
	var requests sync.WaitGroup
	defer requests.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	responded := make(chan fsm.NodeID, len(voters)) // the empty ID for a failure
	for i, id := range voters {
		requests.Go(func() {
			backoff.Sleep(ctx, time.Duration(i)*hedgeAfter)
			if index, err := b.requestIndex(ctx, id, indexRequest{}); err != nil || index == 0 {
				id = ""
			}
			responded <- id
		})
	}
	for range voters {
		if id := <-responded; id != "" {
			return id, true
		}
	}
	return "", false
}
