package api

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/settings"
)

// policyCall returns the settings.Policy.
var policyCall = peer.Call[policyRequest, policyResponse]{
	Method: http.MethodGet, Path: nodePrefix + "/policy", InURL: true, Timeout: 2 * policyWait,
}

type policyRequest struct {
	Have string `url:"have"` // the digest of the caller's copy
}

// policyWait is how long a voter waits for the leader before it uses its own settings. A forge waits ten seconds for
// the response to a webhook, and the webhook must still be enqueued.
const policyWait = time.Second

// errNoPolicy is returned if neither this node nor a reachable voter has usable settings.
var errNoPolicy = errors.New("no voter with the cluster's settings is reachable")

// policyFinder provides the settings.Policy, from the local state or from another node.
type policyFinder struct {
	state   State
	cluster Cluster
	barrier *readBarrier
	peers   *peerClient

	// startIndex is the index of the state at startup. Until the state advances or a leader confirms it, it may lack
	// every change since the last snapshot.
	startIndex uint64
	confirmed  atomic.Bool
	remote     atomic.Pointer[settings.Policy] // the last policy from another node

	mu          sync.Mutex
	localState  *fsm.State // the state from which localPolicy was built
	localPolicy *settings.Policy
}

// policyResponse is the response of policyCall.
type policyResponse struct {
	Unchanged bool          `json:"unchanged,omitempty"` // the caller's copy is the same, so Settings is omitted
	Settings  []fsm.Setting `json:"settings,omitempty"`
	Current   bool          `json:"current"`

	Renamed fsm.RenamedEntries `json:"renamed,omitempty"`
}

// Policy returns the settings that admit webhooks. current is true if they include every acknowledged change. If no
// leader responds, they come from a voter and may be out of date. It fails if no voter is reachable.
func (s *Server) Policy(ctx context.Context) (policy *settings.Policy, current bool, err error) {
	if !s.deps.Cluster.HasLog() {
		return s.policies.findRemote(ctx)
	}
	fresh := s.policies.awaitLeader(ctx)
	if fresh == lagging {
		if policy, current, err := s.policies.findRemote(ctx); err == nil {
			return policy, current, nil
		}
	}
	return s.policies.findLocal(fresh)
}

// forRead returns the policy that is as fresh as the state from which a read is served.
func (f *policyFinder) forRead(ctx context.Context) (*settings.Policy, error) {
	if f.cluster.HasLog() && (sharedBarrier(ctx) == nil || f.barrier.wait(ctx) != lagging) {
		return f.local(), nil
	}
	policy, _, err := f.findRemote(ctx)
	if err != nil && f.cluster.HasLog() {
		return f.local(), nil
	}
	return policy, err
}

func (f *policyFinder) awaitLeader(ctx context.Context) freshness {
	ctx, cancel := context.WithTimeout(ctx, policyWait)
	defer cancel()
	return f.barrier.run(ctx)
}

func (f *policyFinder) findLocal(fresh freshness) (policy *settings.Policy, current bool, err error) {
	if fresh == upToDate {
		f.confirmed.Store(true)
	}
	if !f.confirmed.Load() && f.state.State().Index() <= f.startIndex {
		return nil, false, errNoPolicy
	}
	return f.local(), fresh == upToDate, nil
}

// local returns the policy of the local state. It is rebuilt only after a change.
func (f *policyFinder) local() *settings.Policy {
	f.mu.Lock()
	defer f.mu.Unlock()
	state := f.state.State()
	renamed := state.RenamedPublicRead()
	if f.localState == nil || !state.SameSettings(f.localState) || !maps.Equal(renamed, f.localPolicy.Renamed()) {
		f.localPolicy = settings.NewPolicy(state.Settings(), renamed)
	}
	f.localState = state
	return f.localPolicy
}

// lastKnown returns the policy that this node used last, without a request to another node.
func (f *policyFinder) lastKnown() *settings.Policy {
	if policy := f.remote.Load(); policy != nil && !f.cluster.HasLog() {
		return policy
	}
	return f.local()
}

// findRemote requests the policy from the leader, or else from another voter.
func (f *policyFinder) findRemote(ctx context.Context) (policy *settings.Policy, current bool, err error) {
	if leader, _ := f.cluster.Leader(); leader.ID != "" && leader.ID != f.cluster.Self() {
		if policy, current, err = f.request(ctx, leader.ID); err == nil {
			return policy, current, nil
		}
	}
	if voter, ok := f.barrier.reachableVoter(ctx); ok {
		if policy, current, err = f.request(ctx, voter); err == nil {
			return policy, current, nil
		}
	}
	return nil, false, errors.Join(errNoPolicy, err)
}

func (f *policyFinder) request(ctx context.Context, from fsm.NodeID) (*settings.Policy, bool, error) {
	have := f.remote.Load()
	if have == nil {
		have = &settings.Policy{}
	}
	resp, err := callPeer(ctx, f.peers, policyCall, from, policyRequest{have.Digest()})
	switch {
	case hasStatus(err, http.StatusUnauthorized):
		// An older version treats the path as a public one. A cluster with such a voter cannot have settings.
		return &settings.Policy{}, true, nil
	case err != nil:
		return nil, false, fmt.Errorf("get the settings from node %s: %w", from, err)
	case resp.Unchanged:
		return have, resp.Current, nil
	}
	policy := settings.NewPolicy(func(yield func(*fsm.Setting) bool) {
		for i := 0; i < len(resp.Settings) && yield(&resp.Settings[i]); i++ {
		}
	}, resp.Renamed)
	f.remote.Store(policy)
	return policy, resp.Current, nil
}

func (f *policyFinder) serve(ctx context.Context, request policyRequest) (resp policyResponse, _ error) {
	policy, current, err := f.findLocal(f.awaitLeader(ctx))
	if err != nil || !f.cluster.HasLog() {
		return resp, problem(http.StatusServiceUnavailable, CodeNoLeader, "this node does not have the cluster's settings")
	}
	resp = policyResponse{Current: current, Unchanged: policy.Digest() == request.Have}
	if !resp.Unchanged {
		resp.Settings = policy.Settings()
		resp.Renamed = policy.Renamed()
	}
	return resp, nil
}
