// Package rotation runs the leader's side of a key rotation. Package cluster performs the steps on each node, and
// package fsm records the phase, so that a new leader can resume by repeating the current phase.
//
// Invariants: no node uses the new keys before a quorum of the voters has stored them. The new keys go only to the
// nodes and addresses that were recorded at the start, and never into the Raft log or gossip. A node that reports an
// error is never left behind: the rotation is abandoned or paused instead.
//
// Start reading at [Rotator.Lead].
package rotation

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/secret"
)

const (
	slowNodeTimeout = time.Minute      // how long a phase waits for a node that is alive
	restartTimeout  = 20 * time.Second // how long the new keys wait for a node that is down
	failureTimeout  = 5 * time.Second  // how long a phase may fail before the rotation is abandoned or paused
	retryInterval   = 500 * time.Millisecond
)

// errNoKeys is returned by Lead if this node missed the new keys, so that another node must lead.
var errNoKeys = errors.New("this node does not have the keys of the current key rotation")

// Proposer appends commands to the Raft log. replica.Proposer implements it.
type Proposer interface {
	Propose(ctx context.Context, c fsm.Command) (fsm.Result, error)
	ProposeAll(ctx context.Context, c []fsm.Command) ([]fsm.Result, error)
}

// Rotator carries out key rotations. All fields are required.
type Rotator struct {
	Cluster  *cluster.Cluster
	Watch    func() (*fsm.State, <-chan struct{})
	Proposer Proposer
	Secrets  *secret.Box // must follow cluster.Config.OnKeys
	Log      *slog.Logger
}

// Lead runs for one leader term, until ctx is done. It advances an unfinished rotation. Between rotations, it completes
// the last one for nodes that were offline at its end, and for values that were sealed just before the keys changed.
func (r *Rotator) Lead(ctx context.Context) error {
	after := &followUp{Rotator: r}
	var failingSince time.Time // zero unless the last attempt at a phase has failed
	for {
		state, stateChanged := r.Watch()
		_, membersChanged := r.Cluster.Watch()
		var err error
		if rotation, ok := state.KeyRotation(); ok && !rotation.Phase.Ended() {
			switch err = r.advance(ctx, state, rotation); {
			case err == nil || ctx.Err() != nil || errors.Is(err, errNoKeys):
				failingSince = time.Time{}
			case failingSince.IsZero():
				failingSince = time.Now()
			case time.Since(failingSince) >= failureTimeout:
				err, failingSince = errors.Join(err, r.stop(ctx, err)), time.Time{}
			}
		} else {
			err = after.run(ctx, state)
		}
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, errNoKeys):
			return err
		case err != nil:
			r.Log.Warn("key rotation step failed; retrying", "error", err)
			backoff.Sleep(ctx, 4*retryInterval)
			continue
		}
		select {
		case <-stateChanged:
		case <-membersChanged:
		case <-ctx.Done():
			return nil
		}
	}
}

// advance completes the rotation's current phase and records the result.
func (r *Rotator) advance(ctx context.Context, state *fsm.State, rotation *fsm.KeyRotation) (err error) {
	id := r.Cluster.Identity()
	accepted := id.AcceptedKeys()
	held := slices.IndexFunc(accepted, func(k cluster.KeySet) bool { return k.Fingerprint() == rotation.Fingerprint })
	distributing := rotation.Phase == fsm.RotationDistributing
	switch {
	case rotation.Epoch != state.Epoch() && (distributing || held < 0):
		return r.abandon(ctx, rotation, "the cluster was restored or recovered")
	case distributing && !includes(rotation.Nodes, id.NodeID):
		return r.abandon(ctx, rotation, "a node that was offline at the start became the leader")
	case distributing && held < 0:
		return r.generateKeys(ctx, rotation)
	case held < 0:
		return errNoKeys
	case distributing:
		return r.distribute(ctx, rotation, accepted[held])
	case rotation.Phase == fsm.RotationActivating:
		err = r.sendToQuorum(ctx, rotation, cluster.ActivateKeys)
	case rotation.Phase == fsm.RotationReencrypting:
		// This node may have been down during the previous phase.
		if err = r.send(ctx, r.self(), r.request(rotation, cluster.ActivateKeys)); err == nil {
			err = r.reseal(ctx, state)
		}
	default:
		err = r.sendToQuorum(ctx, rotation, cluster.RetireKeys)
	}
	if err != nil {
		return err
	}
	return r.update(ctx, rotation, fsm.UpdateKeyRotation{Phase: rotation.Phase.Next()})
}

// generateKeys records the fingerprint of new keys, and stores them on this node. No node has activated any keys
// yet, so it is safe to replace those of an earlier leader.
func (r *Rotator) generateKeys(ctx context.Context, rotation *fsm.KeyRotation) error {
	id := r.Cluster.Identity()
	keys, err := cluster.NewKeySet(id.ClusterID)
	if err != nil {
		return err
	}
	change := fsm.UpdateKeyRotation{Phase: fsm.RotationDistributing, Fingerprint: keys.Fingerprint()}
	if err := r.update(ctx, rotation, change); err != nil {
		return err
	}
	state, _ := r.Watch()
	if rotation, _ = state.KeyRotation(); rotation.Fingerprint != change.Fingerprint {
		return fsm.ErrRotationChanged
	}
	request := r.request(rotation, cluster.StoreKeys)
	request.Keys = keys
	return r.send(ctx, r.self(), request)
}

// distribute sends the new keys to the nodes. Nodes that do not store them in time must rejoin later.
func (r *Rotator) distribute(ctx context.Context, rotation *fsm.KeyRotation, keys cluster.KeySet) error {
	request := r.request(rotation, cluster.StoreKeys)
	request.Keys = keys
	pending, err := r.broadcast(ctx, rotation, rotation.Nodes, request)
	if err != nil {
		return err
	}
	if !r.isQuorum(rotation.Nodes, pending) {
		return r.abandon(ctx, rotation, "a majority of the voters did not store the new keys")
	}
	change := fsm.UpdateKeyRotation{Phase: fsm.RotationActivating}
	for _, n := range pending {
		if r.member(n.ID).State == cluster.Left {
			change.Left = append(change.Left, n.ID)
		} else {
			change.Missed = append(change.Missed, n.ID)
		}
	}
	return r.update(ctx, rotation, change)
}

// sendToQuorum sends a step to all nodes, and fails unless a quorum of the voters has performed it. The other nodes
// have the new keys, so they catch up when they return.
func (r *Rotator) sendToQuorum(ctx context.Context, rotation *fsm.KeyRotation, step cluster.KeyStep) error {
	nodes := slices.Clone(rotation.Nodes)
	for _, s := range r.Cluster.Stats().Servers { // a voter may have joined with the new token since
		if s.Voter && s.State == cluster.Alive && !includes(nodes, s.ID) && !includes(rotation.Missed, s.ID) {
			nodes = append(nodes, fsm.RotationNode{ID: fsm.NodeID(s.ID), Name: s.Name, Addr: s.Addr})
		}
	}
	pending, err := r.broadcast(ctx, rotation, nodes, r.request(rotation, step))
	if err == nil && !r.isQuorum(nodes, pending) {
		return fmt.Errorf("a majority of the voters did not %s the keys", step)
	}
	return err
}

// stop records why the current phase keeps failing. While no node uses the new keys, it abandons the rotation. After
// that, some nodes may use each set and all accept both. Dropping either set could split the cluster, so the rotation
// is only paused, and continues when the cause is gone.
func (r *Rotator) stop(ctx context.Context, cause error) error {
	state, _ := r.Watch()
	switch rotation, _ := state.KeyRotation(); {
	case rotation.Phase == fsm.RotationDistributing:
		return r.abandon(ctx, rotation, cause.Error())
	case rotation.Phase.Ended() || rotation.Reason == cause.Error():
		return nil
	default:
		return r.update(ctx, rotation, fsm.UpdateKeyRotation{Phase: rotation.Phase, Reason: cause.Error()})
	}
}

func (r *Rotator) abandon(ctx context.Context, rotation *fsm.KeyRotation, reason string) error {
	r.Log.Warn("abandoning the key rotation", "reason", reason)
	return r.update(ctx, rotation, fsm.UpdateKeyRotation{Phase: fsm.RotationAbandoned, Reason: reason})
}

func (r *Rotator) update(ctx context.Context, rotation *fsm.KeyRotation, change fsm.UpdateKeyRotation) error {
	change.Index = rotation.Index
	if _, err := r.Proposer.Propose(ctx, fsm.Command{UpdateKeyRotation: &change}); err != nil {
		return fmt.Errorf("record phase %s: %w", change.Phase, err)
	}
	r.Log.Info("key rotation", "phase", change.Phase)
	return nil
}

func (r *Rotator) request(rotation *fsm.KeyRotation, step cluster.KeyStep) cluster.KeyRequest {
	return cluster.KeyRequest{
		Step: step, Fingerprint: rotation.Fingerprint,
		Fence: cluster.KeyFence{Generation: r.Cluster.Identity().Generation, Index: rotation.Index},
	}
}

func includes(nodes []fsm.RotationNode, id string) bool {
	return slices.ContainsFunc(nodes, func(n fsm.RotationNode) bool { return string(n.ID) == id })
}
