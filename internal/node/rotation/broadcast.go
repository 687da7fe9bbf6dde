package rotation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

// broadcast performs a step on this node, and then on the others. It returns the nodes that have not
// confirmed the step in time. The leader goes first, so that it replaces all its Raft connections at once. It fails
// if one of the rotation's nodes reports an error.
func (r *Rotator) broadcast(
	ctx context.Context, rotation *fsm.KeyRotation, nodes []fsm.RotationNode, request cluster.KeyRequest,
) (pending []fsm.RotationNode, err error) {
	self := r.self()
	if err := r.send(ctx, self, request); err != nil {
		return nil, err
	}
	pending = slices.DeleteFunc(slices.Clone(nodes), func(n fsm.RotationNode) bool { return n.ID == self.ID })
	start := time.Now()
	worthWaiting := func(n fsm.RotationNode) bool {
		state := r.member(n.ID).State
		if state == cluster.Alive {
			return time.Since(start) < slowNodeTimeout
		}
		return state != cluster.Left && request.Step == cluster.StoreKeys && time.Since(start) < restartTimeout
	}
	for {
		var errs []error
		pending, errs = r.sendAll(ctx, pending, request)
		for i, n := range pending {
			if errors.Is(errs[i], cluster.ErrKeyStep) && includes(rotation.Nodes, string(n.ID)) {
				return nil, errs[i]
			}
		}
		if !slices.ContainsFunc(pending, worthWaiting) || !backoff.Sleep(ctx, retryInterval) {
			return pending, ctx.Err()
		}
	}
}

// sendAll sends a request to the nodes concurrently. It returns those that did not confirm it, and the error of each.
func (r *Rotator) sendAll(
	ctx context.Context, nodes []fsm.RotationNode, request cluster.KeyRequest,
) (failed []fsm.RotationNode, causes []error) {
	errs := make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		if m := r.member(n.ID); m.State == cluster.Left || m.Leaving && request.Step == cluster.StoreKeys {
			errs[i] = cluster.ErrLeft
			continue
		}
		wg.Go(func() { errs[i] = r.send(ctx, n, request) })
	}
	wg.Wait()
	for i, n := range nodes {
		if errs[i] != nil {
			r.Log.Debug("node did not confirm a key rotation step", "node", n.ID, "error", errs[i])
			failed, causes = append(failed, n), append(causes, errs[i])
		}
	}
	return failed, causes
}

func (r *Rotator) send(ctx context.Context, to fsm.RotationNode, request cluster.KeyRequest) error {
	if err := r.Cluster.SendKeyRequest(ctx, string(to.ID), to.Addr, request); err != nil {
		return fmt.Errorf("node %s could not %s the keys: %w", cmp.Or(to.Name, string(to.ID)), request.Step, err)
	}
	return nil
}

func (r *Rotator) self() fsm.RotationNode {
	id := fsm.NodeID(r.Cluster.Identity().NodeID)
	return fsm.RotationNode{ID: id, Name: r.member(id).Offer.Name}
}

// member returns a node as gossip reports it, or the zero value.
func (r *Rotator) member(id fsm.NodeID) cluster.Member {
	for _, m := range r.Cluster.Members() {
		if m.ID == string(id) {
			return m
		}
	}
	return cluster.Member{}
}

// isQuorum reports whether the nodes that are not pending are a majority of the voters.
func (r *Rotator) isQuorum(nodes, pending []fsm.RotationNode) bool {
	var voters, confirmed int
	for _, s := range r.Cluster.Stats().Servers {
		if s.Voter {
			voters++
			if includes(nodes, s.ID) && !includes(pending, s.ID) {
				confirmed++
			}
		}
	}
	return confirmed > voters/2
}
