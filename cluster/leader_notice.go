package cluster

import (
	"context"
	"slices"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/hashicorp/memberlist"

	"github.com/codepr/narwhal/internal/lib/backoff"
)

// Every node connects to a new leader as soon as it learns of it. If many do so at once, their TLS handshakes can delay
// the leader's heartbeats until it loses its leadership, and the same then happens to its successor. In a large cluster,
// the leader therefore tells a few nodes at a time, and gossip waits for that.
const (
	noticeBatch = 8
	noticePause = 50 * time.Millisecond
	// hintDelayPerMember, times the number of members, is how long a voter that is not the leader waits before it gossips
	// its view. An election changes that several times, and each change would reach every member.
	hintDelayPerMember = 40 * time.Millisecond
)

// leaderNotice is the packet that a node sends to every live member when it gains or loses leadership.
//
// Gossip carries the same hint, but to random members, and each node repeats it only a few times. A node outside the
// Raft configuration that gossip misses would learn the leader at the next full exchange, 10 s or more later, and
// could not report on its jobs until then. Gossip remains the fallback for a lost notice.
type leaderNotice struct {
	Sender string     `cbor:"1,keyasint"` // see memberName
	Hint   leaderHint `cbor:"2,keyasint"`
}

// announceViews tells the other members about the changes of this node's raftView, until ctx is done.
func (c *Cluster) announceViews(ctx context.Context) error {
	var last raftView
	var delayed <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-delayed:
			delayed = nil
			c.gossip.announceLater()
			continue
		case <-c.viewChanged:
		}
		view := c.members.raftView()
		others := slices.DeleteFunc(slices.Clone(c.Members()), func(m Member) bool {
			return m.ID == c.nodeID || m.State != Alive
		})
		small := len(others) <= noticeBatch
		urgent := small || view.InConfig != last.InConfig
		if view.IsLeader && !small {
			delayed = nil
			urgent = c.sendPacedNotices(ctx, view, others) || urgent
		} else if view.IsLeader || last.IsLeader {
			c.gossip.sendLeaderNotice(others)
		}
		if urgent {
			c.gossip.announceLater()
		} else if delayed == nil {
			delayed = time.After(time.Duration(len(others)) * hintDelayPerMember)
		}
		last = view
	}
}

// sendPacedNotices sends a leaderNotice to the members in batches, and reports whether the view lasted until the end.
// Each batch waits for a round trip to a quorum, so a busy leader sends more slowly.
func (c *Cluster) sendPacedNotices(ctx context.Context, view raftView, members []Member) bool {
	for batch := range slices.Chunk(members, noticeBatch) {
		start := time.Now()
		_ = c.VerifyLeader(ctx) // the view shows a loss of leadership
		if c.members.raftView() != view {
			return false
		}
		c.gossip.sendLeaderNotice(batch)
		if !backoff.Sleep(ctx, noticePause+min(time.Since(start), c.cfg.LeaderLease)) {
			return false
		}
	}
	return true
}

// sendLeaderNotice sends this node's hint to the members. It does not wait for them.
func (g *gossip) sendLeaderNotice(members []Member) {
	body, err := cbor.Marshal(leaderNotice{Sender: g.name, Hint: g.members.ownHint()})
	if err != nil {
		g.log.Error("cannot encode the leader notice", "error", err)
		return
	}
	for _, m := range members {
		to := memberlist.Address{Addr: m.Addr, Name: memberName(m.ID, m.Incarnation)}
		if err := g.list.SendToAddress(to, body); err != nil {
			g.log.Debug("cannot send the leader notice", "node", m.ID, "error", err)
		}
	}
}

// NotifyMsg implements memberlist.Delegate. It receives a leaderNotice, which memberlist has authenticated with the
// gossip key.
func (g *gossip) NotifyMsg(body []byte) {
	var notice leaderNotice
	if err := cbor.Unmarshal(body, &notice); err != nil {
		g.log.Warn("cannot decode a leader notice", "error", err)
		return
	}
	id, incarnation := splitName(notice.Sender)
	g.members.updateHint(id, incarnation, notice.Hint)
}
