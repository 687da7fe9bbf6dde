package cluster

import (
	"github.com/fxamacker/cbor/v2"
	"github.com/hashicorp/memberlist"
)

// leaderNotice is the packet that a new leader sends to every live member.
//
// Gossip carries the same hint, but to random members, and each node repeats it only a few times. A node outside the
// Raft configuration that gossip misses would learn the leader at the next full exchange, 10 s or more later, and
// could not report on its jobs until then. Gossip remains the fallback for a lost notice.
type leaderNotice struct {
	Sender string     `cbor:"1,keyasint"` // see memberName
	Hint   leaderHint `cbor:"2,keyasint"`
}

// sendLeaderNotice sends this node's hint to the other live members. It does not wait for them.
func (g *gossip) sendLeaderNotice() {
	body, err := cbor.Marshal(leaderNotice{Sender: g.name, Hint: g.members.ownHint()})
	if err != nil {
		g.log.Error("cannot encode the leader notice", "error", err)
		return
	}
	snap, _ := g.members.watch()
	for _, m := range snap.Members {
		if m.ID == g.members.self || m.State != Alive {
			continue
		}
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
