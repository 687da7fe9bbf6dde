package cluster

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// memberRetention is how long a member that is not alive stays in the table.
const memberRetention = 24 * time.Hour

// seedKeyPrefix starts the placeholder key of an address from the join response, which carries no node IDs. These
// entries are deleted once another member is alive, because it reports all the others.
const seedKeyPrefix = "joined-"

// Snapshot is an immutable view of the cluster from this node.
type Snapshot struct {
	Members []Member // sorted by ID; includes this node
	Leader  Member   // the leader of Term, if HasLeader
	Term    uint64
	// HasLeader is false during an election and while this node knows no leader. A node outside the Raft
	// configuration learns the leader by gossip.
	HasLeader bool
}

// raftView is the state of the local Raft instance.
type raftView struct {
	InLog  bool // this node is in the Raft configuration
	Leads  bool
	Leader string
	Term   uint64
}

// memberTable combines the membership information from gossip and Raft, and notifies watchers of changes.
type memberTable struct {
	self string

	mu      sync.Mutex
	members map[string]Member
	known   map[string]string // last address of each other node, by node ID
	view    raftView
	snap    *Snapshot // cached; nil after a change
	changed chan struct{}
}

func newMemberTable(self string, known map[string]string) *memberTable {
	return &memberTable{self: self, members: map[string]Member{}, known: known, changed: make(chan struct{})}
}

// notify invalidates the cached snapshot and wakes all watchers. The caller must hold b.mu.
func (b *memberTable) notify() {
	b.snap = nil
	close(b.changed)
	b.changed = make(chan struct{})
}

// memberName returns a node's gossip name. The name differs for each start, so that a node can rejoin from a new
// address immediately. Under the same name, memberlist would reject the new address until it declared the old one
// dead.
func memberName(nodeID string, incarnation uint64) string {
	return nodeID + "." + strconv.FormatUint(incarnation, 10)
}

func splitName(name string) (nodeID string, incarnation uint64) {
	nodeID, text, _ := strings.Cut(name, ".")
	incarnation, _ = strconv.ParseUint(text, 10, 64)
	return nodeID, incarnation
}

// update records a gossip report about a member. It returns the member's state if that changed, and "" otherwise.
// Reports about an earlier incarnation are ignored.
func (b *memberTable) update(m Member, now time.Time) State {
	b.mu.Lock()
	defer b.mu.Unlock()
	old, exists := b.members[m.ID]
	if exists && old.Incarnation > m.Incarnation {
		return ""
	}
	if m.State != Alive && (!exists || old.Incarnation != m.Incarnation) {
		return ""
	}
	if m.State != Alive && old.Leaving {
		m.State = Left
	}
	m.Since = now
	newState := m.State
	if exists && old.State == m.State && old.Incarnation == m.Incarnation {
		m.Since, newState = old.Since, ""
	}
	b.members[m.ID] = m
	// A node that started without a network advertises 127.0.0.1. That must not replace a routable address.
	if m.ID != b.self && (!isLoopback(m.Addr) || isLoopback(b.known[m.ID])) {
		b.known[m.ID] = m.Addr
	}
	if m.ID != b.self && m.State == Alive {
		maps.DeleteFunc(b.known, func(id, _ string) bool { return strings.HasPrefix(id, seedKeyPrefix) })
	}
	if m.State == Left {
		delete(b.known, m.ID)
	}
	b.notify()
	return newState
}

// maxKnownAddrs limits the addresses kept for pruned members. After a partition that lasts for days, the two sides
// use them to find each other.
const maxKnownAddrs = 100

// isLoopback reports whether addr is a loopback address, or is empty or invalid.
func isLoopback(addr string) bool {
	addrPort, err := netip.ParseAddrPort(addr)
	return err != nil || addrPort.Addr().IsLoopback()
}

// prune deletes members that have been down for longer than memberRetention. It keeps their addresses, up to
// maxKnownAddrs.
func (b *memberTable) prune(now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for id, m := range b.members {
		if m.State != Alive && now.Sub(m.Since) > memberRetention {
			delete(b.members, id)
			if len(b.known) > maxKnownAddrs {
				delete(b.known, id)
			}
			b.notify()
		}
	}
}

// setView stores v and reports whether it differs from the previous view.
func (b *memberTable) setView(v raftView) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.view == v {
		return false
	}
	b.view = v
	b.notify()
	return true
}

// watch returns the current snapshot and a channel that is closed on the next change.
func (b *memberTable) watch() (Snapshot, <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.snap == nil {
		s := &Snapshot{Members: slices.SortedFunc(maps.Values(b.members), func(x, y Member) int { return cmp.Compare(x.ID, y.ID) })}
		s.Leader, s.Term, s.HasLeader = b.leader()
		b.snap = s
	}
	return *b.snap, b.changed
}

// leader returns the leader of the highest term known to the local Raft instance or to a live member. If two reports
// have the same term, a node's report about itself wins, because a voter can briefly pair the new term with the old
// leader.
func (b *memberTable) leader() (Member, uint64, bool) {
	best, own := leaderHint{}, false
	consider := func(h leaderHint, fromItself bool) {
		if h.Leader != "" && (h.Term > best.Term || h.Term == best.Term && fromItself && !own) {
			best, own = h, fromItself
		}
	}
	if b.view.Leader != "" {
		consider(leaderHint{b.view.Leader, b.view.Term}, b.view.Leads)
	}
	for id, m := range b.members {
		if id != b.self && m.State == Alive {
			consider(m.hint, m.hint.Leader == id)
		}
	}
	switch m, exists := b.members[best.Leader]; {
	case best.Leader == "":
		return Member{}, 0, false
	case b.view.InLog && b.view.Leader == "" && best.Term <= b.view.Term:
		return Member{}, best.Term, false // election in progress; the hint names the old leader
	case !exists:
		return Member{ID: best.Leader, Addr: b.known[best.Leader]}, best.Term, b.view.Leader == best.Leader
	case m.State != Alive && b.view.Leader != best.Leader:
		return m, best.Term, false
	default:
		return m, best.Term, true
	}
}

func (b *memberTable) member(id string) (Member, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	m, ok := b.members[id]
	return m, ok
}

func (b *memberTable) raftView() raftView {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.view
}

// address returns the last known address of a node.
func (b *memberTable) address(id string) (string, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if m, ok := b.members[id]; ok {
		return m.Addr, true
	}
	addr, ok := b.known[id]
	return addr, ok
}

// addresses returns the addresses of all live members, including this node.
func (b *memberTable) addresses() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	var out []string
	for _, m := range b.members {
		if m.State == Alive {
			out = append(out, m.Addr)
		}
	}
	slices.Sort(out)
	return out
}

// missingAddresses returns the last known addresses of the nodes that are not alive.
func (b *memberTable) missingAddresses() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	var out []string
	for id, addr := range b.known {
		if m, ok := b.members[id]; !ok || m.State != Alive {
			out = append(out, addr)
		}
	}
	return out
}

// alone reports whether no other node is alive.
func (b *memberTable) alone() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for id, m := range b.members {
		if id != b.self && m.State == Alive {
			return false
		}
	}
	return true
}

func (b *memberTable) knownAddresses() map[string]string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.known)
}
