package node

import (
	"context"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/worker/gateway"
)

func (n *node) newGateway() *gateway.Gateway {
	git := gateway.Git{Protocols: n.cfg.Worker.Git.Protocols, Forges: n.forges, WithAccess: n.withGitAccess}
	if n.worker != nil {
		git.Mirrors = n.worker.Mirrors
	}
	return gateway.New(gateway.Deps{
		Cluster: n.cluster, Peers: n.peers, Storage: n.storage, Secrets: n.secrets, State: n.replica.State,
		Propose: n.proposer.Propose, Leading: n.leading, Dispatcher: n.dispatcher, Credential: n.attemptCredential, Git: git,
		ActionsAPI: n.actionsAPI, URL: n.cfg.API.URL, Log: n.log.With("part", "gateway"),
	})
}

// leading reports whether this node is the leader, and has applied the entries of earlier leaders.
func (n *node) leading() bool { return n.peers.RequireLeader() == nil && n.backlogApplied() }

// probeHost implements sched.Config.Knock.
func (n *node) probeHost(ctx context.Context, id fsm.NodeID) (responds, refuses bool) {
	if id.IsWorker() {
		restarting := n.gateway.Restarting(id)
		return restarting, restarting
	}
	return n.cluster.Probe(ctx, string(id))
}
