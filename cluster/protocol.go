package cluster

import (
	"cmp"
	"fmt"
)

// checkCompatible returns ErrProtocol if the two nodes have no protocol version in common. A node that announces no
// protocol has version 0.
func (i NodeInfo) checkCompatible(theirs NodeInfo) error {
	name := cmp.Or(theirs.Name, "the other node")
	switch {
	case i.Protocol < theirs.Oldest:
		return fmt.Errorf("%w: this node uses protocol %d (narwhal %s), but %s requires at least %d (narwhal %s); "+
			"start this node with a newer narwhal",
			ErrProtocol, i.Protocol, i.Version, name, theirs.Oldest, theirs.Version)
	case theirs.Protocol < i.Oldest:
		return fmt.Errorf("%w: %s uses protocol %d (narwhal %s), but this node requires at least %d (narwhal %s); "+
			"upgrade the cluster to an intermediate version first",
			ErrProtocol, name, theirs.Protocol, theirs.Version, i.Oldest, i.Version)
	}
	return nil
}

// handleIncompatible stops this node if it has seen only incompatible nodes since it started. A node that is the
// leader or has seen a compatible peer rejects the other node and keeps running.
func (c *Cluster) handleIncompatible(err error) {
	if c.sawPeer.Load() || c.members.raftView().IsLeader {
		return
	}
	select {
	case c.fatal <- err:
	default:
	}
}
