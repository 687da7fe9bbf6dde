package api

import (
	"context"
	"errors"
	"net/http"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/origin"
	"github.com/codepr/narwhal/internal/peer"
)

// webhookTargetCall returns the repository that a webhook is for.
var webhookTargetCall = peer.Call[targetRequest, origin.Target]{
	Method: http.MethodGet, Path: nodePrefix + "/webhook-target", InURL: true, Timeout: policyWait,
}

// targetRequest is an origin.Claim in a URL.
type targetRequest struct {
	Name       string `url:"name"`
	CloneURL   string `url:"url"`
	ForgeID    string `url:"id"`
	KnownForge bool   `url:"known_forge"`
}

// errTargetUnknown is returned if this voter's state is out of date and the leader cannot resolve the webhook.
var errTargetUnknown = errors.New("this node's repositories are out of date, and the leader did not provide them")

// WebhookTarget returns the repository that a webhook is for. A voter that lags asks the leader, and fails if that
// request fails. A node without the Raft log asks the leader, or else another voter.
func (s *Server) WebhookTarget(ctx context.Context, claim origin.Claim) (target origin.Target, err error) {
	f := s.policies
	hasLog := f.cluster.HasLog()
	if hasLog && f.awaitLeader(ctx) != lagging {
		return origin.Resolve(f.state.State(), claim), nil
	}
	ask := func(node fsm.NodeID) (err error) {
		target, err = callPeer(ctx, f.peers, webhookTargetCall, node, targetRequest(claim))
		if hasStatus(err, http.StatusUnauthorized) {
			target, err = origin.Target{Name: claim.Name}, nil // an older version, which has no repositories
		}
		return err
	}
	leader, _ := f.cluster.Leader()
	if leader.ID != "" && leader.ID != f.cluster.Self() && ask(leader.ID) == nil {
		return target, nil
	}
	if hasLog {
		return target, errTargetUnknown
	}
	if voter, ok := f.barrier.reachableVoter(ctx); ok {
		err = ask(voter)
		return target, err
	}
	return target, errNoPolicy
}

func (f *policyFinder) serveWebhookTarget(_ context.Context, request targetRequest) (origin.Target, error) {
	if _, err := f.barrier.ownLeaderIndex(); !f.cluster.HasLog() || errors.Is(err, errLeaderBacklog) {
		return origin.Target{}, problem(http.StatusServiceUnavailable, CodeNoLeader,
			"this node does not have the repositories")
	}
	return origin.Resolve(f.state.State(), origin.Claim(request)), nil
}
