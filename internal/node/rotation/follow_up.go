package rotation

import (
	"context"
	"fmt"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
)

// followUp does the work that can remain after a rotation has ended, or after a backup with other keys was restored.
type followUp struct {
	*Rotator
	resealed *fsm.State      // the last state whose sealed values were checked
	index    uint64          // KeyRotation.Index of the rotation that retired refers to
	retired  map[string]bool // nodes that have confirmed that they accept only the current keys
}

func (f *followUp) run(ctx context.Context, state *fsm.State) error {
	id := f.Cluster.Identity()
	if len(id.DecryptionSecrets()) > 0 && (f.resealed == nil || !state.SameSealedValues(f.resealed)) {
		if err := f.reseal(ctx, state); err != nil {
			return err
		}
		f.resealed = state
	}
	if rotation, ok := state.KeyRotation(); ok {
		return f.retire(ctx, rotation, id.CurrentKeys().Fingerprint())
	}
	return nil
}

// retire makes the live nodes of an ended rotation drop all keys but the current ones. It also records which
// nodes have rejoined: only a node with the current keys can confirm the request.
func (f *followUp) retire(ctx context.Context, rotation *fsm.KeyRotation, fingerprint string) error {
	if f.index != rotation.Index {
		f.index, f.retired = rotation.Index, make(map[string]bool)
	}
	var nodes []fsm.RotationNode
	for _, m := range f.Cluster.Members() {
		missed := rotation.Phase == fsm.RotationFinished && includes(rotation.Missed, m.ID)
		if m.State == cluster.Alive && (missed || !f.retired[m.ID] && includes(rotation.Nodes, m.ID)) {
			nodes = append(nodes, fsm.RotationNode{ID: fsm.NodeID(m.ID), Name: m.Offer.Name, Addr: m.Addr})
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	request := f.request(rotation, cluster.RetireKeys)
	request.Fingerprint = fingerprint
	failed, errs := f.sendAll(ctx, nodes, request)
	var rejoined []fsm.NodeID
	for _, n := range nodes {
		id := string(n.ID)
		if f.retired[id] = !includes(failed, id); f.retired[id] && includes(rotation.Missed, id) {
			rejoined = append(rejoined, n.ID)
		}
	}
	if len(rejoined) > 0 {
		return f.update(ctx, rotation, fsm.UpdateKeyRotation{Phase: rotation.Phase, Rejoined: rejoined})
	}
	if len(failed) > 0 {
		return errs[0]
	}
	return nil
}

// reseal encrypts all sealed values of the state with the current key.
func (r *Rotator) reseal(ctx context.Context, state *fsm.State) error {
	var commands []fsm.Command
	for v := range state.SealedValues() {
		sealed, err := r.Secrets.Reseal(v.Repo, v.SealedFor, v.Sealed)
		if err != nil { // it was unusable before, too
			r.Log.Debug("cannot re-encrypt a value", "kind", v.Kind, "repo", v.Repo, "name", v.Name, "error", err)
		} else if sealed != nil {
			commands = append(commands, fsm.Command{
				Reseal: &fsm.Reseal{Kind: v.Kind, Repo: v.Repo, Name: v.Name, Was: v.Sealed, Sealed: sealed},
			})
		}
	}
	if len(commands) == 0 {
		return nil
	}
	results, err := r.Proposer.ProposeAll(ctx, commands)
	for i := 0; err == nil && i < len(results); i++ {
		err = results[i].Err
	}
	if err != nil {
		return fmt.Errorf("re-encrypt %d values: %w", len(commands), err)
	}
	return nil
}
