package node

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

const (
	handOverInterval = time.Second
	handOverRetry    = 10 * time.Second // a transfer blocks writes for a moment
)

// handOverWhenUnfit passes the leadership to a healthy voter, if this node should not lead. It runs until ctx is done.
func (n *node) handOverWhenUnfit(ctx context.Context) error {
	self := fsm.NodeID(n.cluster.Identity().NodeID)

	for backoff.Sleep(ctx, handOverInterval) {
		s := n.replica.State()
		reason := n.unfitToLead(s, self)
		if reason == "" {
			continue
		}

		voters := n.successors(s)
		if len(voters) == 0 {
			continue
		}

		next := voters[rand.IntN(len(voters))]
		n.log.Info("handing over the leadership", "to", next.Name, "reason", reason)
		if err := n.cluster.HandOver(next.ID); err != nil && ctx.Err() == nil {
			n.log.Warn("cannot hand over the leadership", "to", next.Name, "error", err)
			backoff.Sleep(ctx, handOverRetry)
		}
	}
	return nil
}

// unfitToLead returns the reason why a node should not lead, or "".
func (n *node) unfitToLead(s *fsm.State, id fsm.NodeID) string {
	switch host, runsJobs := s.Node(id); {
	case runsJobs && host.Drained && !n.cfg.Cluster.DrainedLeads:
		return "it is drained"
	case runsJobs && host.Paused != nil:
		return host.Paused.Reason
	}
	return n.clockFault(id)
}

// successors returns the voters that may take over.
func (n *node) successors(s *fsm.State) []cluster.ServerStats {
	available, _ := n.dispatcher.Available() // it fails only at the start and the end of the term

	return slices.DeleteFunc(n.cluster.Stats().Servers, func(server cluster.ServerStats) bool {
		id := fsm.NodeID(server.ID)
		_, runsJobs := s.Node(id)
		isLive := server.State == cluster.Alive && (available[id] || !runsJobs)
		return !server.Voter || !isLive || n.unfitToLead(s, id) != ""
	})
}
