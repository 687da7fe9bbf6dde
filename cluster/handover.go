package cluster

import (
	"fmt"

	"github.com/hashicorp/raft"
)

// HandOver makes the voter with this ID the leader. It returns ErrNotLeader on a follower.
func (c *Cluster) HandOver(id string) error {
	r := c.raft.Load()
	if r == nil || r.State() != raft.Leader || c.fence.err() != nil {
		return ErrNotLeader
	}

	for _, server := range r.GetConfiguration().Configuration().Servers {
		if server.ID == raft.ServerID(id) && server.Suffrage == raft.Voter {
			return r.LeadershipTransferToServer(server.ID, server.Address).Error()
		}
	}
	return fmt.Errorf("node %s is not a voter", id)
}
