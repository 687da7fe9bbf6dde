package cluster

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/hashicorp/raft"
)

// Stats is the Raft status of one node.
type Stats struct {
	NodeID      string        `cbor:"1,keyasint" json:"node_id"`
	Generation  uint64        `cbor:"2,keyasint" json:"generation"`
	HasLog      bool          `cbor:"3,keyasint" json:"has_log"` // the node is in the Raft configuration
	State       string        `cbor:"4,keyasint" json:"state"`   // "leader", "follower", "candidate", or "none" if !HasLog
	Term        uint64        `cbor:"5,keyasint" json:"term"`
	LastIndex   uint64        `cbor:"6,keyasint" json:"last_index"`
	CommitIndex uint64        `cbor:"7,keyasint" json:"commit_index"`
	Applied     uint64        `cbor:"8,keyasint" json:"applied_index"`
	LastContact time.Duration `cbor:"9,keyasint" json:"last_contact"` // time since contact with the leader; 0 on the leader, -1 if never
	Servers     []ServerStats `cbor:"10,keyasint" json:"servers"`     // empty if !HasLog
	Tolerance   string        `cbor:"11,keyasint" json:"tolerance"`   // fault tolerance, as text for display
}

// ServerStats describes a node in the Raft configuration.
type ServerStats struct {
	ID    string `cbor:"1,keyasint" json:"id"`
	Name  string `cbor:"2,keyasint" json:"name"`
	Addr  string `cbor:"3,keyasint" json:"addr"`
	Voter bool   `cbor:"4,keyasint" json:"voter"`
	State State  `cbor:"5,keyasint" json:"state"` // according to gossip
}

// Stats returns this node's Raft status.
func (c *Cluster) Stats() Stats {
	id := c.Identity()
	s := Stats{NodeID: id.NodeID, Generation: id.Generation, State: "none", LastContact: -1}
	r := c.raft.Load()
	if r == nil {
		return s
	}
	s.Term, s.LastIndex, s.CommitIndex, s.Applied = r.CurrentTerm(), r.LastIndex(), r.CommitIndex(), r.AppliedIndex()
	s.HasLog = c.HasLog() && !c.store.bolt.stall.stalled.Load()
	state := r.State()
	if last := r.LastContact(); state == raft.Leader {
		s.LastContact = 0
	} else if !last.IsZero() {
		s.LastContact = time.Since(last)
	}
	if !s.HasLog {
		return s
	}
	s.State = map[raft.RaftState]string{raft.Leader: "leader", raft.Follower: "follower", raft.Candidate: "candidate",
		raft.Shutdown: "none"}[state]
	voters, alive := 0, 0
	standby := ""
	for _, server := range r.GetConfiguration().Configuration().Servers {
		entry := ServerStats{ID: string(server.ID), Addr: recordedAddress(server), Voter: server.Suffrage == raft.Voter, State: Dead}
		if m, ok := c.members.member(entry.ID); ok {
			entry.Name, entry.Addr, entry.State = m.Offer.Name, m.Addr, m.State
		}
		if entry.Voter {
			voters++
			if entry.State == Alive {
				alive++
			}
		} else if m, _ := c.members.member(entry.ID); m.State == Alive && m.InLog {
			standby = entry.Name
		}
		s.Servers = append(s.Servers, entry)
	}
	s.Tolerance = tolerance(voters, alive, standby)
	return s
}

// tolerance describes how many more voter failures the cluster tolerates. standby is the name of a live non-voter
// that has the log, or empty.
func tolerance(voters, alive int, standby string) string {
	quorum := voters/2 + 1
	switch spare := alive - quorum; {
	case alive < quorum:
		return fmt.Sprintf("no majority: %d of %d voters are alive and %d are needed; no jobs are scheduled until a majority is back", alive, voters, quorum)
	case voters == 1 && standby != "":
		return "not fault tolerant: one voter; no jobs are scheduled while it is down, but " + standby +
			" has a copy of the state. Three nodes tolerate one failure"
	case voters == 1:
		return "not fault tolerant: one voter; no jobs are scheduled while it is down, and no other live node has the " +
			"state. Three nodes tolerate one failure"
	case spare == 0:
		return fmt.Sprintf("not fault tolerant now: %d of %d voters are alive and all of them are needed", alive, voters)
	case spare == 1:
		return fmt.Sprintf("tolerates the loss of 1 of %d voters", voters)
	default:
		return fmt.Sprintf("tolerates the loss of %d of %d voters", spare, voters)
	}
}

// LeaderStats returns the leader's Raft status. It can be called on any node.
func (c *Cluster) LeaderStats(ctx context.Context) (Stats, error) {
	snap, _ := c.Watch()
	if !snap.HasLeader {
		return Stats{}, fmt.Errorf("get leader status: no leader")
	}
	if snap.Leader.ID == c.nodeID {
		return c.Stats(), nil
	}
	return c.fetchStats(ctx, snap.Leader.ID)
}

// fetchStats requests another node's Stats. Callers also use it as a reachability check.
func (c *Cluster) fetchStats(ctx context.Context, nodeID string) (Stats, error) {
	ctx, cancel := context.WithTimeout(ctx, statsTimeout)
	defer cancel()
	conn, err := c.DialNode(ctx, nodeID, alpnPeer)
	if err != nil {
		return Stats{}, err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(statsTimeout))
	var s Stats
	if err := readMessage(conn, &s); err != nil {
		return Stats{}, fmt.Errorf("get status of node %s: %w", nodeID, err)
	}
	return s, nil
}

func (c *Cluster) serveStats(ctx context.Context) error {
	return serve(ctx, c.peerListener, func(conn net.Conn) {
		if err := writeMessage(conn, c.Stats()); err != nil {
			c.log.Debug("cannot send Raft status to a peer", "error", err)
		}
	})
}
