package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
)

// The range of node-to-node protocol versions that this node supports, as announced by gossip. A node that announces no
// version has version 0.
const (
	// protocol is the current version. Raise it for a change that the last release could not handle.
	protocol = 1
	// oldestProtocol is the oldest supported version. Raise it in the first release that need not work with older nodes.
	// Only then may the code that supports them be removed.
	oldestProtocol = 0
)

// unreportedStateVersion is the newest state version whose nodes do not report it to the scheduler.
const unreportedStateVersion = 6

// maxStateVersion implements replica.Limit. It returns the highest state version that the leader may use, and a
// description of the node that sets this limit.
func (n *node) maxStateVersion() (version uint, limitedBy string) {
	snap, _ := n.cluster.Watch()
	if !n.backlogApplied() && n.replica.State().Version() < fsm.StateVersion {
		// An entry that a new leader has not applied yet may raise the version. If the barrier fails, this node is not
		// the leader, and the proposal fails too.
		_ = n.cluster.Barrier(context.Background())
	}
	inRaft := make(map[string]bool)
	for _, s := range n.cluster.Stats().Servers {
		inRaft[s.ID] = true
	}
	return commonStateVersion(snap.Members, inRaft, n.replica.State().Version())
}

// commonStateVersion returns the lowest state version among the Raft servers and the live members, which may become
// servers. It modifies inRaft.
//
// The result is never below the state's current version. A node that does not support that version is outdated and
// does not count: it gets neither the Raft log nor jobs.
//
// Gossip knows nothing about a server that has been down since this node started. Such a server is assumed to support
// the state's current version, because all nodes supported it when the state was raised to it.
func commonStateVersion(members []cluster.Member, inRaft map[string]bool, current uint) (version uint, limitedBy string) {
	version, limitedBy, current = fsm.StateVersion, "this node", max(1, current)
	for _, m := range members {
		if m.State == cluster.Left && m.Offer.State == 0 {
			continue // gossip does not keep the version of a removed node
		}
		if inRaft[m.ID] || m.State == cluster.Alive {
			supported := max(1, uint(m.Offer.State)) // nodes that predate state versions announce 0
			if current <= supported && supported < version {
				version = supported
				limitedBy = fmt.Sprintf("node %s (narwhal %s)", cmp.Or(m.Offer.Name, m.ID), m.Offer.Version)
			}
		}
		delete(inRaft, m.ID)
	}
	if len(inRaft) > 0 && current < version {
		return current, "node " + slices.Sorted(maps.Keys(inRaft))[0] + " (narwhal version unknown)"
	}
	return version, limitedBy
}

// raiseStateVersion enables new features as soon as all nodes can apply them: immediately in a new cluster, and after
// the last node's restart in a rolling upgrade. It runs on the leader until ctx is done.
func (n *node) raiseStateVersion(ctx context.Context) error {
	for {
		_, changed := n.cluster.Watch()
		version, _ := n.maxStateVersion()
		if old := n.replica.State().Version(); old < version {
			_, err := n.proposer.Propose(ctx, fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: version}})
			switch {
			case err == nil:
				n.log.Info("raised the state version; all nodes support it", "state_version", version, "was", old)
			case !errors.Is(err, fsm.ErrVersionTooNew): // that error only means that an older node has just joined
				return err
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}
