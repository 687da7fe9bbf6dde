package node

import (
	"context"
	"slices"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/storage"
)

// announceRemovals passes the removed nodes from the replicated state to the cluster, until ctx is done. The cluster
// removes them from gossip and Raft, which also starts the repair of their blobs.
func (n *node) announceRemovals(ctx context.Context) error {
	var announced []fsm.NodeID
	for {
		state, changed := n.replica.Watch()
		if removed := state.RemovedNodes(); !slices.Equal(removed, announced) {
			var ids []string
			for _, id := range removed {
				if !id.IsWorker() {
					ids = append(ids, string(id))
				}
			}
			n.cluster.MarkRemoved(ids)
			announced = removed
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// nodeRemover implements api.NodeRemover.
type nodeRemover struct {
	*storage.Storage // for VisitArchived
	cluster          *cluster.Cluster
}

func (r nodeRemover) Responds(ctx context.Context, id fsm.NodeID) bool {
	return r.cluster.Responds(ctx, string(id))
}

func (r nodeRemover) AwaitRemoval(ctx context.Context, id fsm.NodeID) error {
	return r.cluster.AwaitRemoval(ctx, string(id))
}
