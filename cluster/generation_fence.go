package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// surveyTimeout limits how long a starting node waits for the other members to report their generations.
const surveyTimeout = 2 * time.Second

// errFenced is returned for Raft traffic and writes after the node has met a newer generation.
var errFenced = errors.New("a newer generation of the cluster exists")

// generationFence takes a node out of Raft as soon as it learns that another node has the log of a newer generation.
// From then on the node sends no vote, no entry and no acknowledgement. Every entry that it helped to commit is
// therefore in its log when generationConflict reads it.
type generationFence struct {
	newer    atomic.Uint64 // the newer generation, or 0
	raised   chan struct{} // closed when newer is set
	surveyed chan struct{} // closed when surveyGenerations has ended
}

func newGenerationFence() *generationFence {
	return &generationFence{raised: make(chan struct{}), surveyed: make(chan struct{})}
}

// raise records a newer generation. Only the first call has an effect.
func (f *generationFence) raise(generation uint64) {
	if f.newer.CompareAndSwap(0, generation) {
		close(f.raised)
	}
}

// err returns errFenced after raise.
func (f *generationFence) err() error {
	if f.newer.Load() != 0 {
		return errFenced
	}
	return nil
}

// awaitWritable returns nil if r may append an entry. A node that is elected during its survey waits for the result,
// because an entry that it wrote after a recovery would need the operator's decision.
func (f *generationFence) awaitWritable(ctx context.Context, r *raft.Raft) error {
	select {
	case <-f.surveyed:
	default:
		if r.State() != raft.Leader {
			return ErrNotLeader
		}
		select {
		case <-f.surveyed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if err := f.err(); err != nil {
		return fmt.Errorf("%w: %w", ErrNotLeader, err)
	}
	return nil
}

// greet performs the Raft handshake, and raises the fence if the peer has the log of a newer generation. The dialing
// side passes true for sendFirst.
func (c *Cluster) greet(conn *Conn, sendFirst bool) error {
	id := c.Identity()
	ours := hello{Cluster: id.ClusterID, Generation: id.Generation, Node: id.NodeID, HasLog: id.Logged}
	theirs, err := ours.exchange(conn, sendFirst)
	if err != nil {
		return err
	}
	if ours.supersededBy(theirs) && !c.members.isRemoved(conn.PeerID()) {
		c.fence.raise(theirs.Generation)
	}
	return ours.check(theirs, conn.PeerID())
}

// surveyGenerations greets every address that this node knows, once. Gossip would find a recovered node too, but it
// can take longer than an election among the former voters.
func (c *Cluster) surveyGenerations(ctx context.Context) error {
	defer close(c.fence.surveyed)
	if !c.Identity().Logged {
		return nil
	}
	addrs := slices.AppendSeq(slices.Clone(c.cfg.Join), maps.Values(c.members.knownAddresses()))
	for _, s := range c.raft.Load().GetConfiguration().Configuration().Servers {
		if string(s.ID) != c.nodeID {
			addrs = append(addrs, recordedAddress(s))
		}
	}
	slices.Sort(addrs)
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	var greetings sync.WaitGroup
	for _, addr := range slices.Compact(addrs) {
		greetings.Go(func() {
			conn, err := c.mux.dial(ctx, addr, alpnRaft, "")
			if err != nil {
				return // an unreachable node does not prevent a start
			}
			defer func() { _ = conn.Close() }()
			defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })()
			_ = c.greet(conn, true) // the fence has the result
		})
	}
	greetings.Wait()
	return nil
}
