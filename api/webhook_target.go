package api

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"strconv"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/origin"
)

// webhookTargetPath is the peer route that returns the origin.Target for the origin.Claim in its query.
const webhookTargetPath = nodePrefix + "/webhook-target"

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

// serveWebhookTarget serves webhookTargetPath.
func (f *policyFinder) serveWebhookTarget(w http.ResponseWriter, r *http.Request) {
	if _, err := f.barrier.ownLeaderIndex(); !f.cluster.HasLog() || errors.Is(err, errLeaderBacklog) {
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
