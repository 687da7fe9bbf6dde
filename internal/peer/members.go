package peer

import (
	"slices"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
)

// Available returns the other nodes that can serve requests now, according to gossip.
func (c *Client) Available() []fsm.NodeID { return c.available().ids() }

// Ranked returns the available nodes in an order that depends on key, which spreads replicas and work across them.
func (c *Client) Ranked(key string) []fsm.NodeID { return fsm.Rank(key, c.Available()) }

// AnyRunsJobs reports whether an available node runs jobs. A witness stores replicas but runs no jobs.
func (c *Client) AnyRunsJobs() bool { return c.available().anyRunsJobs() }

// HasLeft reports whether a node has left the cluster or was removed from it.
func (c *Client) HasLeft(node fsm.NodeID) bool {
	return slices.ContainsFunc(c.cluster.Members(), func(m cluster.Member) bool {
		return m.ID == string(node) && m.State == cluster.Left
	})
}

func (c *Client) available() members {
	snap, _ := c.cluster.Watch()
	return availableMembers(snap.Members, c.cluster.Identity().NodeID)
}

type members []cluster.Member

// availableMembers returns the live members other than self. It omits those with a hung disk, which would block the
// caller.
func availableMembers(all []cluster.Member, self string) members {
	return slices.DeleteFunc(slices.Clone(all), func(m cluster.Member) bool {
		return m.State != cluster.Alive || m.Load.Hangs || m.ID == self
	})
}

func (list members) ids() (ids []fsm.NodeID) {
	for _, m := range list {
		ids = append(ids, fsm.NodeID(m.ID))
	}
	return ids
}

func (list members) anyRunsJobs() bool {
	return slices.ContainsFunc(list, func(m cluster.Member) bool { return m.Role != cluster.RoleVoterOnly })
}

// ByLog returns the available nodes that have the Raft log, and those that do not.
func (c *Client) ByLog() (withLog, without []fsm.NodeID) {
	all := c.available()
	hasLog := func(m cluster.Member) bool { return m.InLog }
	without = slices.DeleteFunc(slices.Clone(all), hasLog).ids()
	return slices.DeleteFunc(all, func(m cluster.Member) bool { return !m.InLog }).ids(), without
}
