package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/heads"
)

// newCatchUp returns the leader's loop that finds pushes whose webhooks were missed. A signal on trigger makes it check
// the remotes again.
func (n *node) newCatchUp(trigger <-chan struct{}) *heads.Watcher {
	return heads.New(heads.Config{
		Watch: n.replica.Watch, Back: trigger, Look: n.listRefs, Check: n.checkCommit, Propose: n.proposer.ProposeAll,
		Log: n.log.With("part", "heads"),
	})
}

// watchReturningNodes signals trigger when a node becomes reachable again or has restarted, because the webhooks that
// were sent to it in the meantime are lost. It runs until ctx is done.
func (n *node) watchReturningNodes(ctx context.Context, trigger chan<- struct{}) error {
	var previous map[string]uint64 // the incarnation of each live node
	for {
		snap, changed := n.cluster.Watch()
		current := make(map[string]uint64, len(snap.Members))
		for _, m := range snap.Members {
			if m.State != cluster.Alive {
				continue
			}
			current[m.ID] = m.Incarnation
			if previous != nil && previous[m.ID] != m.Incarnation {
				select {
				case trigger <- struct{}{}:
				default:
				}
			}
		}
		previous = current
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// listRefs lists the branches and tags of a git remote. A witness has no git, so it asks another node.
func (n *node) listRefs(ctx context.Context, cloneURL string) ([]heads.Head, error) {
	list := n.listRefsLocally
	if n.worker == nil {
		list = n.listRefsOnPeer
	}
	found, err := list(ctx, cloneURL)
	refs := make([]heads.Head, len(found))
	for i, ref := range found {
		refs[i] = heads.Head(ref)
	}
	return refs, err
}

// listRefsLocally runs git on this node, which must not be a witness.
func (n *node) listRefsLocally(ctx context.Context, cloneURL string) ([]api.RemoteHead, error) {
	found, err := n.worker.Mirrors.Heads(ctx, cloneURL)
	refs := make([]api.RemoteHead, len(found))
	for i, ref := range found {
		refs[i] = api.RemoteHead(ref)
	}
	return refs, err
}

// listRefsOnPeer tries the other nodes until one succeeds.
func (n *node) listRefsOnPeer(ctx context.Context, cloneURL string) ([]api.RemoteHead, error) {
	errs := []error{errors.New("no node that runs jobs could list the remote's refs")}
	for _, id := range n.peers.Ranked(cloneURL) {
		refs, err := n.peers.ListRemoteRefs(ctx, id, cloneURL)
		if err == nil {
			return refs, nil
		}
		errs = append(errs, fmt.Errorf("node %s: %w", id, err))
	}
	return nil, errors.Join(errs...)
}
