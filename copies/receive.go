package copies

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// lent is a sealed log that another node gave, and has not entered into the state yet.
type receivedSeal struct {
	owner fsm.NodeID
	seal  fsm.SealLog
}

// maxLent bounds how many of them are remembered.
const maxUnregistered = 100_000

// ownerPattern is that of node IDs, which are part of a file's name here.
var ownerPattern = regexp.MustCompile(`^[0-9A-Za-z_]{1,64}$`)

// Take is the other end of Peers.Tell.
func (c *Replicator) Receive(ctx context.Context, owner fsm.NodeID, chunks []Chunk) (Response, error) {
	if !ownerPattern.MatchString(string(owner)) {
		return Response{}, fmt.Errorf("copy logs: %q is no node's ID", owner)
	}
	sizes := make([]int64, len(chunks))
	for i, chunk := range chunks {
		var err error
		switch {
		case chunk.Known:
			err = c.deleteReplica(owner, chunk.Ref)
		case chunk.Seal != nil:
			err = c.storeSealed(ctx, owner, chunk.Ref, chunk.Seal)
		default:
			c.cancelTakeover(owner, chunk.Ref)
			sizes[i], err = c.cfg.Shelf.Append(owner, chunk.Ref, chunk.Offset, chunk.Data)
		}
		if err != nil {
			return Response{}, err
		}
	}
	return Response{Sizes: sizes}, nil
}

// keep takes a sealed log in.
func (c *Replicator) storeSealed(ctx context.Context, owner fsm.NodeID, ref fsm.AttemptRef, seal *Seal) error {
	if seal.Packed != nil {
		digest, _, err := c.cfg.Sealed.Put(ctx, bytes.NewReader(seal.Packed), 2*maxPacked)
		if err != nil {
			return err
		}
		if digest != seal.Log.Digest {
			return errors.Join(fmt.Errorf("sealed log of %s: it came with other bytes than it was sent with", ref), c.cfg.Sealed.Remove(digest))
		}
	} else if !c.cfg.Sealed.Has(seal.Log.Digest) {
		return fmt.Errorf("sealed log of %s: it did not come", ref)
	}
	b := seal.Log
	b.Holders = []fsm.NodeID{owner, c.cfg.Self}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.unregistered) < maxUnregistered {
		c.unregistered[ref] = receivedSeal{owner, fsm.SealLog{Ref: ref, Bytes: seal.Bytes, Log: b}}
	}
	return nil
}

// hear drops what was sealed in the place of a node that is there again and goes on with its
// log: that is less than what it writes.
func (c *Replicator) cancelTakeover(owner fsm.NodeID, ref fsm.AttemptRef) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e, ok := c.logs[ref]; ok && e.owner == owner {
		delete(c.logs, ref)
	}
}

// forget drops what was kept in case that its owner dies.
func (c *Replicator) deleteReplica(owner fsm.NodeID, ref fsm.AttemptRef) error {
	c.mu.Lock()
	delete(c.unregistered, ref)
	c.mu.Unlock()
	return c.cfg.Shelf.Drop(owner, ref)
}

// abandoned is how long a copy is kept of which nothing is heard any more, though its
// owner is there: it has died between the seal and its word.
const replicaRetention = 24 * time.Hour

// lookForOrphans takes over the logs of nodes that have been away for long.
func (c *Replicator) adoptOrphans(context.Context) {
	now := time.Now()
	list, err := c.cfg.Shelf.List()
	if err != nil {
		c.cfg.Log.Warn("look for copies of logs", "error", err)
		return
	}
	alive := c.cfg.Peers.Alive()
	for _, replica := range list {
		switch {
		case c.isDead(replica.Owner, alive, now):
			c.watch(replica.Owner, replica.Ref, replica.Path, true)
		case slices.Contains(alive, replica.Owner) && now.Sub(replica.At) > replicaRetention:
			if err := c.cfg.Shelf.Drop(replica.Owner, replica.Ref); err != nil {
				c.cfg.Log.Warn("drop old copy", "attempt", replica.Ref.String(), "error", err)
			}
		}
	}
	c.mu.Lock()
	pending := make([]receivedSeal, 0, len(c.unregistered))
	for _, l := range c.unregistered {
		pending = append(pending, l)
	}
	c.mu.Unlock()
	for _, l := range pending {
		if c.isDead(l.owner, alive, now) {
			c.adoptSeal(l)
		}
	}
}

// gone reports whether a node has been away for as long as makes its logs orphans.
func (c *Replicator) isDead(id fsm.NodeID, alive []fsm.NodeID, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if slices.Contains(alive, id) {
		delete(c.downSince, id)
		return false
	}
	since, known := c.downSince[id]
	if !known {
		c.downSince[id] = now
	}
	return known && now.Sub(since) >= c.cfg.Orphaned
}

// inherit enters into the state what its owner has sealed and did not live to enter.
func (c *Replicator) adoptSeal(l receivedSeal) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.unregistered, l.seal.Ref)
	if _, ok := c.logs[l.seal.Ref]; ok {
		return
	}
	c.logs[l.seal.Ref] = &entry{ref: l.seal.Ref, owner: l.owner, ended: true, sent: -1, seal: &l.seal, replicated: true}
}
