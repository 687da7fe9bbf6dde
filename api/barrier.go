package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// The read barrier implements one rule: a read sees everything that the leader had applied
// when the request arrived. It is Raft's ReadIndex without the quorum round: get the
// leader's index, wait until the local state has it, and serve locally. docs/concepts.md
// lists the limits.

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

// withBarrier lets authentication, routing and a page's internal calls share one barrier.
// Writes and stale reads have none.
func (s *Server) withBarrier(r *http.Request) *http.Request {
	ctx := r.Context()
	stale, _ := boolOption(r.URL.Query(), "stale") // route rejects an invalid value
	if stale || !safe(r.Method) || sharedBarrier(ctx) != nil {
		return r
	}
	once := sync.OnceValue(func() freshness { return s.runBarrier(ctx) })
	return r.WithContext(context.WithValue(ctx, readBarrier, once))
}

// withoutBarrier is for checks during a long request, when its barrier is out of date.
func withoutBarrier(r *http.Request) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), readBarrier, nil))
}

// sharedBarrier returns the barrier of a read request, or nil.
func sharedBarrier(ctx context.Context) func() freshness {
	once, _ := ctx.Value(readBarrier).(func() freshness)
	return once
}

// barrier waits until the local state is as new as the leader's, if that is possible.
func (s *Server) barrier(ctx context.Context) freshness {
	if once := sharedBarrier(ctx); once != nil {
		return once()
	}
	return s.runBarrier(ctx)
}

func (s *Server) runBarrier(ctx context.Context) freshness {
	if _, err := s.ownLeaderIndex(); err == nil {
		return upToDate
	}
	index, err := s.prober.leaderIndex(ctx)
	switch {
	case errors.Is(err, errLeaderBacklog):
		return lagging
	case err != nil:
		return unconfirmed
	case !s.deps.Cluster.HasLog() || !s.catchUp(ctx, index):
		return lagging
	}
	return upToDate
}

// catchUp reports whether the local state reaches index in time. After a timeout it does not
// wait again until the state has reached the index that it missed.
func (s *Server) catchUp(ctx context.Context, index uint64) bool {
	local := s.deps.State.State().Index()
	if local >= index {
		return true
	}
	if local < s.missedIndex.Load() {
		return false
	}
	wait, cancel := context.WithTimeout(ctx, min(s.config.HoldForIndex, catchUpTimeout))
	defer cancel()
	_, err := s.deps.State.Wait(wait, index)
	if err != nil && ctx.Err() == nil {
		s.missedIndex.Store(index)
	}
	return err == nil
}

// ownLeaderIndex returns the local index if this node is the leader and has no backlog. The
// leader acknowledges a write after applying it, so that index covers all acknowledged writes.
func (s *Server) ownLeaderIndex() (uint64, error) {
	switch leader, _ := s.deps.Cluster.Leader(); {
	case leader.ID != s.deps.Cluster.Self():
		return 0, ErrNotLeader
	case s.deps.BacklogApplied != nil && !s.deps.BacklogApplied():
		return 0, errLeaderBacklog
	}
	return s.deps.State.State().Index(), nil
}

// asLeader is the query of IndexPath that only a leader without a backlog responds to with
// an index. Its value is the caller's own index. Older versions ignore it.
const asLeader = "leader"

// sendIndex serves IndexPath.
func (s *Server) sendIndex(w http.ResponseWriter, r *http.Request) {
	index := s.deps.State.State().Index()
	var err error
	if r.URL.Query().Has(asLeader) {
		if index, err = s.ownLeaderIndex(); err == nil {
			s.announce(index, r.URL.Query().Get(asLeader))
		}
	}
	switch {
	case errors.Is(err, errLeaderBacklog):
		w.WriteHeader(http.StatusTooEarly)
	case err != nil:
		w.WriteHeader(http.StatusMisdirectedRequest)
	default:
		w.Header().Set(HeaderIndex, strconv.FormatUint(index, 10))
		w.WriteHeader(http.StatusNoContent)
	}
}

// announce sends the commit index to the followers if the caller lacks it, once per index.
// Otherwise the caller's read would wait for Raft's commit timeout.
func (s *Server) announce(index uint64, callerIndex string) {
	have, err := strconv.ParseUint(callerIndex, 10, 64)
	if err == nil && have < index && s.deps.AnnounceCommit != nil && s.announcedIndex.Swap(index) != index {
		s.deps.AnnounceCommit()
	}
}

// askLeaderIndex is one request of a probe.
func (s *Server) askLeaderIndex(ctx context.Context, leader fsm.NodeID) (uint64, error) {
	if leader == s.deps.Cluster.Self() {
		return s.ownLeaderIndex()
	}
	path := IndexPath + "?" + asLeader
	if s.deps.Cluster.HasLog() {
		path += "=" + strconv.FormatUint(s.deps.State.State().Index(), 10)
	}
	return s.askIndex(ctx, leader, path)
}

func (s *Server) askIndex(ctx context.Context, node fsm.NodeID, path string) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, min(s.config.AskWithin, probeTimeout))
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+string(node)+path, nil)
	if err != nil {
		return 0, err
	}
	resp, err := s.deps.Transport.Node(node).RoundTrip(req)
	if err != nil {
		return 0, fmt.Errorf("get index of node %s: %w", node, err)
	}
	defer func() { _ = resp.Body.Close() }()
	switch resp.StatusCode {
	case http.StatusNoContent:
		return strconv.ParseUint(resp.Header.Get(HeaderIndex), 10, 64)
	case http.StatusTooEarly:
		return 0, errLeaderBacklog
	}
	return 0, fmt.Errorf("get index of node %s: %s", node, resp.Status)
}

// hedgeAfter is how long reachableVoter waits for one voter before it also asks the next.
const hedgeAfter = 100 * time.Millisecond

// reachableVoter returns the first voter that responds. It skips the leader, which the
// caller has tried.
func (s *Server) reachableVoter(ctx context.Context) (fsm.NodeID, bool) {
	if s.deps.Voters == nil {
		return "", false
	}
	leader, _ := s.deps.Cluster.Leader()
	voters := slices.DeleteFunc(s.deps.Voters(), func(id fsm.NodeID) bool {
		return id == leader.ID || id == s.deps.Cluster.Self()
	})
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	responded := make(chan fsm.NodeID, len(voters)) // the empty ID for a failure
	for i, id := range voters {
		asking.Go(func() {
			select {
			case <-time.After(time.Duration(i) * hedgeAfter):
			case <-ctx.Done():
			}
			if index, err := s.askIndex(ctx, id, IndexPath); err != nil || index == 0 {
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
