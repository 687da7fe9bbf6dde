package api

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"strconv"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/origin"
)

// webhookTargetPath is the peer route that returns the origin.Target for the origin.Claim in its query.
const webhookTargetPath = nodePrefix + "/webhook-target"

// WebhookTarget returns the repository that a webhook is for. Call Policy first, which brings the state up to date. A
// node without the Raft log asks the leader, or else another voter.
func (s *Server) WebhookTarget(ctx context.Context, claim origin.Claim) (target origin.Target, err error) {
	f := s.policies
	if f.cluster.HasLog() {
		return origin.Resolve(f.state.State(), claim), nil
	}
	ask := func(node fsm.NodeID) error {
		ctx, cancel := context.WithTimeout(ctx, policyWait)
		defer cancel()
		query := url.Values{"name": {claim.Name}, "url": {claim.CloneURL}, "id": {claim.ForgeID}}
		query.Set("known_forge", strconv.FormatBool(claim.KnownForge))
		err := f.peers.call(ctx, node, http.MethodGet, webhookTargetPath+"?"+query.Encode(), &target)
		if p, ok := errors.AsType[*Problem](err); ok && p.Status == http.StatusUnauthorized {
			target, err = origin.Target{Name: claim.Name}, nil // an older version, which has no repositories
		}
		return err
	}
	if leader, _ := f.cluster.Leader(); leader.ID != "" && ask(leader.ID) == nil {
		return target, nil
	}
	if voter, ok := f.barrier.reachableVoter(ctx); ok {
		return target, ask(voter)
	}
	return target, errNoPolicy
}

// serveWebhookTarget serves webhookTargetPath.
func (f *policyFinder) serveWebhookTarget(w http.ResponseWriter, r *http.Request) {
	if !f.cluster.HasLog() {
		problem(http.StatusServiceUnavailable, CodeNoLeader, "this node does not have the repositories").write(w)
		return
	}
	q := r.URL.Query()
	target := origin.Resolve(f.state.State(), origin.Claim{
		Name: q.Get("name"), CloneURL: q.Get("url"), ForgeID: q.Get("id"), KnownForge: q.Get("known_forge") == "true",
	})
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(target) // on a write error, the peer retries
}
