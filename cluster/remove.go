package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/fxamacker/cbor/v2"
)

// MarkRemoved records that nodes were removed from the cluster permanently. The caller must already have committed
// that decision. The nodes get the state Left, so the leader removes them from the Raft configuration. Gossip spreads
// the list, and a removed node that returns stops with ErrLeft.
func (c *Cluster) MarkRemoved(ids []string) {
	c.members.markRemoved(ids, time.Now())
}

// Responds reports whether a node accepts a connection and identifies itself, whatever gossip says about it.
func (c *Cluster) Responds(ctx context.Context, nodeID string) bool {
	_, err := c.fetchStats(ctx, nodeID)
	return err == nil
}

// watchRemoval stops the node when it learns that it was removed. Like a node that has left, it can then rejoin only
// as a new node.
func (c *Cluster) watchRemoval(ctx context.Context) error {
	for {
		_, changed := c.members.watch()
		if c.members.isRemoved(c.nodeID) {
			if err := c.updateIdentity(func(id *Identity) { id.Left = true }); err != nil {
				return err
			}
			return fmt.Errorf("%w: node %s was removed with `narwhal nodes rm`; start it with --join and --token to "+
				"rejoin as a new node with its logs and artifacts, or delete %s", ErrLeft, c.nodeID, c.cfg.DataDir)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// removalList is the data that two nodes exchange when they join or synchronize their gossip state.
type removalList struct {
	Generation uint64   `cbor:"1,keyasint"`
	Removed    []string `cbor:"2,keyasint"`
}

// LocalState implements memberlist.Delegate.
func (g *gossip) LocalState(bool) []byte {
	list := removalList{Generation: g.self().Generation, Removed: g.members.removedIDs()}
	if len(list.Removed) == 0 {
		return nil
	}
	body, err := cbor.Marshal(list)
	if err != nil {
		g.log.Error("cannot encode the list of removed nodes", "error", err)
	}
	return body
}

// MergeRemoteState implements memberlist.Delegate. It ignores other generations, because a restore undoes removals.
func (g *gossip) MergeRemoteState(body []byte, _ bool) {
	var list removalList
	if err := cbor.Unmarshal(body, &list); err != nil {
		g.log.Warn("cannot decode the list of removed nodes", "error", err)
		return
	}
	if list.Generation == g.self().Generation {
		g.members.markRemoved(list.Removed, time.Now())
	}
}

// markRemoved replaces the entries of the given nodes with permanent ones in the state Left, and forgets their
// addresses.
func (t *memberTable) markRemoved(ids []string, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range ids {
		if t.removed[id] {
			continue
		}
		t.removed[id] = true
		if id != t.self {
			t.members[id] = Member{ID: id, State: Left, Since: now}
			delete(t.known, id)
		}
		t.notify()
	}
}

// forgetRemovals undoes markRemoved. A new generation has its own list.
func (t *memberTable) forgetRemovals() {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.members, func(id string, _ Member) bool { return t.removed[id] && id != t.self })
	clear(t.removed)
	t.notify()
}

func (t *memberTable) isRemoved(id string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.removed[id]
}

func (t *memberTable) removedIDs() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Sorted(maps.Keys(t.removed))
}
