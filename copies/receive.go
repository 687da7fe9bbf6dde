package copies

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// receivedSeal is a sealed log that another node has sent but not yet registered.
type receivedSeal struct {
	owner fsm.NodeID
	seal  fsm.SealLog
}

// maxUnregistered limits the number of receivedSeal values in memory.
const maxUnregistered = 100_000

// ownerPattern matches valid node IDs. They are checked because they become part of a file name.
var ownerPattern = lazyregexp.New(`^[0-9A-Za-z_]{1,64}$`)

// Receive handles the chunks that owner sent with Peers.Tell.
func (r *Replicator) Receive(ctx context.Context, owner fsm.NodeID, chunks []Chunk) (Response, error) {
	if !ownerPattern.MatchString(string(owner)) {
		return Response{}, fmt.Errorf("replicate logs: invalid node ID %q", owner)
	}
	sizes := make([]int64, len(chunks))
	for i, chunk := range chunks {
		var err error
		switch {
		case chunk.Known:
			err = r.deleteReplica(owner, chunk.Ref)
		case chunk.Seal != nil:
			err = r.storeSealed(ctx, owner, chunk.Ref, chunk.Seal)
		case chunk.Offset == syncOffset:
			r.cancelTakeover(owner, chunk.Ref)
			sizes[i], err = r.cfg.Shelf.sync(owner, chunk.Ref, chunk.Data)
		default:
			r.cancelTakeover(owner, chunk.Ref)
			sizes[i], err = r.cfg.Shelf.Append(owner, chunk.Ref, chunk.Offset, chunk.Data)
		}
		if err != nil {
			return Response{}, err
		}
	}
	return Response{Sizes: sizes}, nil
}

// storeSealed stores a sealed log from a peer.
func (r *Replicator) storeSealed(ctx context.Context, owner fsm.NodeID, ref fsm.AttemptRef, seal *Seal) error {
	if seal.Packed != nil {
		digest, _, err := r.cfg.Sealed.Put(ctx, bytes.NewReader(seal.Packed), 2*maxPacked)
		if err != nil {
			return err
		}
		if digest != seal.Log.Digest {
			return errors.Join(fmt.Errorf("sealed log of %s: data does not match its digest", ref), r.cfg.Sealed.Remove(digest))
		}
	} else if !r.cfg.Sealed.Has(seal.Log.Digest) {
		return fmt.Errorf("sealed log of %s: blob was not received", ref)
	}
	b := seal.Log
	b.Holders = []fsm.NodeID{owner, r.cfg.Self}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.unregistered) < maxUnregistered {
		r.unregistered[ref] = receivedSeal{owner, fsm.SealLog{Ref: ref, Bytes: seal.Bytes, Log: b}}
	}
	return nil
}

// cancelTakeover stops sealing a log on behalf of an owner that has returned and is still writing it. The sealed log
// would be incomplete.
func (r *Replicator) cancelTakeover(owner fsm.NodeID, ref fsm.AttemptRef) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if e, ok := r.logs[ref]; ok && e.owner == owner {
		delete(r.logs, ref)
	}
}

// deleteReplica deletes a log's replica and its unregistered seal, which were kept in case the owner died.
func (r *Replicator) deleteReplica(owner fsm.NodeID, ref fsm.AttemptRef) error {
	r.mu.Lock()
	delete(r.unregistered, ref)
	r.mu.Unlock()
	return r.cfg.Shelf.Drop(owner, ref)
}

// replicaRetention is how long a replica is kept without updates while its owner is alive. Such a replica is left
// behind if the owner crashed between registering the seal and notifying this node.
const replicaRetention = 24 * time.Hour

// adoptOrphans takes over the logs of nodes that have been down for Config.Orphaned, and deletes expired replicas.
func (r *Replicator) adoptOrphans(context.Context) { r.adoptAfter(r.cfg.Orphaned) }

// AdoptOrphans takes over the logs of all nodes that are down now, without waiting for Config.Orphaned. A node calls it
// before it leaves the cluster, because its replicas of those logs may be the only copies.
func (r *Replicator) AdoptOrphans() { r.adoptAfter(0) }

func (r *Replicator) adoptAfter(down time.Duration) {
	now := time.Now()
	list, err := r.cfg.Shelf.List()
	if err != nil {
		r.cfg.Log.Warn("cannot list job log replicas", "error", err)
		return
	}
	alive := r.cfg.Peers.Alive()
	r.adoptSeals(alive, now, down) // first, because a seal has the whole log and a replica may not
	for _, replica := range list {
		switch {
		case r.isDead(replica.Owner, alive, now, down):
			r.watch(replica.Owner, replica.Ref, replica.Path, true)
		case slices.Contains(alive, replica.Owner) && now.Sub(replica.At) > replicaRetention:
			if err := r.cfg.Shelf.Drop(replica.Owner, replica.Ref); err != nil {
				r.cfg.Log.Warn("cannot delete an expired job log replica", "attempt", replica.Ref.String(), "error", err)
			}
		}
	}
}

// adoptSeals takes over the unregistered seals of dead nodes.
func (r *Replicator) adoptSeals(alive []fsm.NodeID, now time.Time, down time.Duration) {
	r.mu.Lock()
	pending := make([]receivedSeal, 0, len(r.unregistered))
	for _, received := range r.unregistered {
		pending = append(pending, received)
	}
	r.mu.Unlock()
	for _, received := range pending {
		if r.isDead(received.owner, alive, now, down) {
			r.adoptSeal(received)
		}
	}
}

// departures is an optional interface of Peers.
type departures interface {
	// HasLeft reports whether a node has left the cluster or was removed from it.
	HasLeft(fsm.NodeID) bool
}

// isDead reports whether a node will not return, or has been down for at least the given time.
func (r *Replicator) isDead(id fsm.NodeID, alive []fsm.NodeID, now time.Time, down time.Duration) bool {
	if peers, ok := r.cfg.Peers.(departures); ok && peers.HasLeft(id) {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if slices.Contains(alive, id) {
		delete(r.downSince, id)
		return false
	}
	since, known := r.downSince[id]
	if !known {
		since, r.downSince[id] = now, now
	}
	return now.Sub(since) >= down
}

// adoptSeal schedules the registration of a log whose owner died after sealing it.
func (r *Replicator) adoptSeal(received receivedSeal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.unregistered, received.seal.Ref)
	if _, ok := r.logs[received.seal.Ref]; ok {
		return
	}
	r.logs[received.seal.Ref] = &entry{ref: received.seal.Ref, owner: received.owner, ended: true, sent: -1, seal: &received.seal, replicated: true}
}
