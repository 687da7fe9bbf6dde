package cluster

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/codepr/narwhal/internal/lib/backoff"
)

const (
	// An exiting process closes its sockets one by one, so the first probe may still find its port open.
	probes       = 3
	probeDelay   = 20 * time.Millisecond
	probeTimeout = 250 * time.Millisecond
	// candidateStagger is the delay between successive voters' campaigns. Simultaneous campaigns would split the
	// vote.
	candidateStagger = 150 * time.Millisecond
	// detectionDelay gives the other voters time to see the closed connection too. A vote request makes them forget
	// the old leader, and then they would not campaign if the first candidate lacks the newest entries.
	detectionDelay = 10 * time.Millisecond
)

// incomingConn is a Raft connection that another node dialed.
type incomingConn struct {
	*Conn
	once        sync.Once
	onPeerClose func(peer string)
	fence       *generationFence
}

// Write implements net.Conn.
func (c *incomingConn) Write(b []byte) (int, error) {
	if err := c.fence.err(); err != nil {
		return 0, err
	}
	return c.Conn.Write(b)
}

// Read implements net.Conn.
func (c *incomingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err != nil && !errors.Is(err, net.ErrClosed) { // ErrClosed means that this end closed it
		c.once.Do(func() { c.onPeerClose(c.PeerID()) })
	}
	return n, err
}

// Accept implements net.Listener.
func (s *streamLayer) Accept() (net.Conn, error) {
	conn, err := s.protoListener.Accept()
	if c, ok := conn.(*Conn); ok {
		return &incomingConn{Conn: c, onPeerClose: s.onPeerClose, fence: s.fence}, err
	}
	return conn, err
}

// handlePeerClose notifies fastFailover if the peer that closed a connection is the leader.
func (c *Cluster) handlePeerClose(peer string) {
	r := c.raft.Load()
	if r == nil {
		return
	}
	if _, leader := r.LeaderWithID(); string(leader) == peer {
		select {
		case c.leaderClosed <- peer:
		default: // a notification is already pending
		}
	}
}

// fastFailover starts an election as soon as the leader's process has certainly exited: its connections are closed
// and its port refuses new ones. A leader that is slow, suspended or partitioned does not refuse connections, so
// overload and bad links cause no early election. Raft's timeout covers those cases, and power loss. A firewall that
// rejects packets instead of dropping them looks like an exited leader, and causes one unnecessary election.
//
// Normally Raft waits until a majority has timed out, because a voter that still has a leader rejects vote requests,
// unless the request is part of a leadership transfer (section 3.10 of Ongaro's dissertation). This code simulates a
// transfer from the dead leader. That is safe: the candidate still needs votes from a majority whose logs are no
// newer than its own.
func (c *Cluster) fastFailover(ctx context.Context) error {
	for {
		select {
		case leader := <-c.leaderClosed:
			if err := c.campaign(ctx, raft.ServerID(leader)); err != nil {
				c.log.Warn("cannot start an early election", "error", err)
			}
		case <-ctx.Done():
			return nil
		}
	}
}

func (c *Cluster) campaign(ctx context.Context, leader raft.ServerID) error {
	r := c.raft.Load()
	term := r.CurrentTerm()
	rank := c.candidateRank(leader)
	if _, current := r.LeaderWithID(); rank < 0 || current != leader || !c.processGone(ctx, leader) {
		return nil
	}
	if !backoff.Sleep(ctx, detectionDelay+time.Duration(rank)*candidateStagger) {
		return nil
	}
	// If another node has campaigned, Raft may still be persisting this node's vote.
	if _, current := r.LeaderWithID(); current != leader && !backoff.Sleep(ctx, candidateStagger) {
		return nil
	}
	if !c.noSuccessor(leader, term) {
		return nil // another node was faster
	}
	c.log.Info("leader process exited; starting an election", "leader", leader, "term", r.CurrentTerm()+1)
	self := c.raftTransport.LocalAddr()
	request := raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(c.nodeID), Addr: []byte(self),
	}}
	return c.raftTransport.TimeoutNow(raft.ServerID(c.nodeID), self, &request, &raft.TimeoutNowResponse{})
}

// lastVoteKey is Raft's store key for the last term in which this node voted.
var lastVoteKey = []byte("LastVoteTerm")

// noSuccessor reports whether this node neither knows nor has voted for a successor to last, the leader of term.
// An earlier candidate that lacks committed entries does not count, because the nodes that have them refuse to vote for
// it.
func (c *Cluster) noSuccessor(last raft.ServerID, term uint64) bool {
	r := c.raft.Load()
	_, current := r.LeaderWithID()
	voted, _ := c.store.bolt.GetUint64(lastVoteKey) // fails if the node has never voted
	return r.State() == raft.Follower && (current == last || current == "") && voted <= term
}

// candidateRank returns this node's zero-based position among the voters other than leader, or -1 if it is not a
// voter.
func (c *Cluster) candidateRank(leader raft.ServerID) int {
	var voters []raft.ServerID
	for _, s := range c.raft.Load().GetConfiguration().Configuration().Servers {
		if s.Suffrage == raft.Voter && s.ID != leader {
			voters = append(voters, s.ID)
		}
	}
	slices.SortFunc(voters, func(a, b raft.ServerID) int { return strings.Compare(string(a), string(b)) })
	return slices.Index(voters, raft.ServerID(c.nodeID))
}

// processGone reports whether a node's host refuses connections to its port. It returns false if the host does not
// respond.
func (c *Cluster) processGone(ctx context.Context, id raft.ServerID) bool {
	_, refused := c.Probe(ctx, string(id))
	return refused
}

// Probe dials a node's cluster port. It reports whether the host responds at all, and whether it refuses the
// connection, which means that the node's process has exited. Probe takes up to one second.
func (c *Cluster) Probe(ctx context.Context, id string) (reachable, refused bool) {
	addr, ok := c.members.address(id)
	if !ok {
		return false, false
	}
	for range probes {
		dialCtx, cancel := context.WithTimeout(ctx, probeTimeout)
		conn, err := c.cfg.Network.Dial(dialCtx, addr)
		cancel()
		switch {
		case errors.Is(err, syscall.ECONNREFUSED):
			return true, true
		case err != nil:
			return reachable, false
		}
		reachable = true
		_ = conn.Close()
		if !backoff.Sleep(ctx, probeDelay) {
			return reachable, false
		}
	}
	return reachable, false
}
