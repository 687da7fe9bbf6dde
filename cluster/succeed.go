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
)

const (
	// A process that ends closes its connections one after the other, its port among them.
	probes       = 3
	probeDelay   = 20 * time.Millisecond
	probeTimeout = 250 * time.Millisecond
	// standAfter is the head start of each voter before the next: two that stood at once
	// would split the votes.
	candidateStagger = 150 * time.Millisecond
	// noticeWithin is for the other voters to see the hang-up, too. A request for their votes makes
	// them forget who led: they would not stand, should the first lack the newest entries.
	detectionDelay = 10 * time.Millisecond
)

// incoming is a connection of the log that another node has opened.
type incomingConn struct {
	*Conn
	once        sync.Once
	onPeerClose func(peer string)
}

// Read implements net.Conn.
func (c *incomingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err != nil && !errors.Is(err, net.ErrClosed) { // that would be this end's doing
		c.once.Do(func() { c.onPeerClose(c.PeerID()) })
	}
	return n, err
}

// Accept implements net.Listener.
func (s *streamLayer) Accept() (net.Conn, error) {
	conn, err := s.protoListener.Accept()
	if c, ok := conn.(*Conn); ok {
		return &incomingConn{Conn: c, onPeerClose: s.onPeerClose}, err
	}
	return conn, err
}

// noteHangUp tells succeed of a leader that has closed a connection.
func (c *Cluster) handlePeerClose(peer string) {
	r := c.raft.Load()
	if r == nil {
		return
	}
	if _, leader := r.LeaderWithID(); string(leader) == peer {
		select {
		case c.leaderClosed <- peer:
		default: // it is being looked at
		}
	}
}

// succeed has a voter stand for election as soon as it is certain that the leader's
// process is gone: its connections are closed and its port refuses new ones. A leader
// that is slow, stopped or cut off refuses nothing, so that busy machines and bad roads
// cause no election; for them, and for a machine that has lost its power, Raft's timeout
// is there. A firewall that rejects instead of dropping speaks in the leader's name: then
// it costs one election that was not needed.
//
// Raft would wait for the timeout of a majority: a voter that believes in a leader votes
// for nobody else, unless the candidate says that leadership was handed to it (Ongaro's
// dissertation, 3.10). That is what is said here, in the name of the dead. It is as safe:
// a candidate still needs the votes of a majority, whose logs are no newer than its own.
func (c *Cluster) fastFailover(ctx context.Context) error {
	for {
		select {
		case leader := <-c.leaderClosed:
			if err := c.campaign(ctx, raft.ServerID(leader)); err != nil {
				c.log.Warn("stand for election", "err", err)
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
	if !wait(ctx, detectionDelay+time.Duration(rank)*candidateStagger) {
		return nil
	}
	if _, current := r.LeaderWithID(); current != leader && !wait(ctx, candidateStagger) { // another has stood, and Raft may still be storing this node's vote
		return nil
	}
	if !c.noSuccessor(leader, term) {
		return nil // another was faster
	}
	c.log.Info("the leader's process is gone, standing for election", "leader", leader, "term", r.CurrentTerm()+1)
	self := c.trans.LocalAddr()
	request := raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(c.nodeID), Addr: []byte(self),
	}}
	return c.trans.TimeoutNow(raft.ServerID(c.nodeID), self, &request, &raft.TimeoutNowResponse{})
}

// lastVote is Raft's key for the term in which this node has last voted.
var lastVoteKey = []byte("LastVoteTerm")

// vacant reports whether this node knows of no leader after the one of a term, nor has voted
// for one. Who stood before, and lacks what was committed last, got no vote of those that have it.
func (c *Cluster) noSuccessor(last raft.ServerID, term uint64) bool {
	r := c.raft.Load()
	_, current := r.LeaderWithID()
	voted, _ := c.store.bolt.GetUint64(lastVoteKey) // an error where it never has
	return r.State() == raft.Follower && (current == last || current == "") && voted <= term
}

// turn is this node's place among the voters that may succeed a leader, from 0; -1 where
// it doesn't vote.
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

// processGone reports whether a node's host says that nothing listens on its port. It is
// false where the host says nothing.
func (c *Cluster) processGone(ctx context.Context, id raft.ServerID) bool {
	_, refused := c.Probe(ctx, string(id))
	return refused
}

// Knock asks a node's host for its port: whether the host answers at all, and whether it refuses
// connections, since the node's process has ended. It takes up to a second.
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
		if !wait(ctx, probeDelay) {
			return reachable, false
		}
	}
	return reachable, false
}
