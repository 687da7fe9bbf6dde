package peer

import (
	"slices"

	"github.com/codepr/narwhal/fsm"
)

// Member is a node, as gossip reports it.
type Member struct {
	ID         fsm.NodeID
	Name, Zone string
	Alive      bool
	Left       bool // it has left the cluster or was removed from it
	Hangs      bool // its disk does not respond
	InLog      bool // it has the Raft log
	Witness    bool // it stores replicas but runs no jobs
}

// Available returns the other nodes that can serve requests now, according to gossip.
func (c *Client) Available() (ids []fsm.NodeID) {
	for _, m := range c.available() {
		ids = append(ids, m.ID)
	}
	return ids
}

// Ranked returns the available nodes in an order that depends on key, which spreads replicas and work across them.
func (c *Client) Ranked(key string) []fsm.NodeID { return fsm.Rank(key, c.Available()) }

// Workers returns the names of the available nodes that run jobs, by ID.
func (c *Client) Workers() map[fsm.NodeID]string {
	names := make(map[fsm.NodeID]string)
	for _, m := range c.available() {
		if !m.Witness {
			names[m.ID] = m.Name
		}
	}
	return names
}

// AnyRunsJobs reports whether an available node runs jobs.
func (c *Client) AnyRunsJobs() bool { return len(c.Workers()) > 0 }

// ByLog returns the available nodes that have the Raft log, and those that do not.
func (c *Client) ByLog() (withLog, without []fsm.NodeID) {
	for _, m := range c.available() {
		if m.InLog {
			withLog = append(withLog, m.ID)
		} else {
			without = append(without, m.ID)
		}
	}
	return withLog, without
}

// HasLeft reports whether a node has left the cluster or was removed from it.
func (c *Client) HasLeft(node fsm.NodeID) bool {
	return slices.ContainsFunc(c.cluster.Members(), func(m Member) bool { return m.ID == node && m.Left })
}

// available returns the other live members. It omits those with a hung disk, which would block the caller.
func (c *Client) available() []Member {
	self := c.Self()
	return slices.DeleteFunc(c.cluster.Members(), func(m Member) bool { return !m.Alive || m.Hangs || m.ID == self })
}
