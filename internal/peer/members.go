package main

import (
	"slices"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
)

// otherNodes are those that this one can turn to: the live ones, but for those whose disks
// would keep who asks them waiting.
type otherNodes []cluster.Member

// others are as gossip has them now.
func others(c *cluster.Cluster) otherNodes {
	snap, _ := c.Watch()
	return othersAmong(snap.Members, c.Identity().NodeID)
}

func othersAmong(members []cluster.Member, self string) otherNodes {
	return slices.DeleteFunc(slices.Clone(members), func(m cluster.Member) bool {
		return m.State != cluster.Alive || m.Load.Hangs || m.ID == self
	})
}

func (o otherNodes) ids() (ids []fsm.NodeID) {
	for _, m := range o {
		ids = append(ids, fsm.NodeID(m.ID))
	}
	return ids
}

// runJobs reports whether any of them does: a witness only keeps copies.
func (o otherNodes) runJobs() bool {
	return slices.ContainsFunc(o, func(m cluster.Member) bool { return m.Role != cluster.RoleVoterOnly })
}

// ranked lists the other nodes in an order of the digest's own, so that copies are spread.
func ranked(c *cluster.Cluster) func(digest string) []fsm.NodeID {
	return func(digest string) []fsm.NodeID { return fsm.Rank(digest, others(c).ids()) }
}
