package node

// This file records that a repository's webhook works. Only the first delivery writes to the Raft log.

import (
	"context"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
)

// firstDeliveryCall clears AwaitsWebhook of the named repository, on the leader. Its timeout is short, because the forge
// waits for the response to its webhook.
var firstDeliveryCall = peer.Call[string, peer.None]{Path: "/node/v1/first-delivery", Timeout: 2 * time.Second}

// reportDelivery implements agent.Record.Verified. If it fails, the next delivery tries again. A node without the Raft
// log does not know the repositories, so it reports every delivery.
func (n *node) reportDelivery(ctx context.Context, repo string) {
	if _, awaits := n.awaitingWebhook(repo); !awaits && n.cluster.HasLog() {
		return
	}
	if _, err := firstDeliveryCall.OnLeader(ctx, n.peers, repo); err != nil {
		n.log.Warn("cannot record the repository's first webhook", "repo", repo, "error", err)
	}
}

// awaitingWebhook returns the repository that a delivery was for. ok is false unless it awaits its first one.
func (n *node) awaitingWebhook(repo string) (r *fsm.Repo, ok bool) {
	r, ok = n.repoOrRenamed(repo) // this delivery may have renamed it
	return r, ok && r.AwaitsWebhook
}

func (n *node) recordFirstDelivery(ctx context.Context, repo string) (peer.None, error) {
	r, ok := n.awaitingWebhook(repo)
	if !ok {
		return peer.None{}, nil
	}
	delivered := fsm.ObserveRepo{Name: r.Name, CloneURL: r.CloneURL, Delivered: true}
	_, err := n.proposer.Propose(ctx, fsm.Command{ObserveRepo: &delivered})
	return peer.None{}, err
}
