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

// forgetAfter is how long a member that is gone stays on the board.
const memberRetention = 24 * time.Hour

// unnamed begins the key of an address that was learned at joining; the first
// member that answers tells of all.
const seedKeyPrefix = "joined-"

// Snapshot is the cluster as this node sees it. It never changes.
type Snapshot struct {
	Members []Member // by ID; this node is among them
	Leader  Member   // the one that leads Term, where HasLeader
	Term    uint64
	// HasLeader is false while there is an election, and while this node knows of
	// none. A node that is not in the log learns of it by gossip.
	HasLeader bool
}

// logView is what this node's own Raft knows.
type raftView struct {
	InLog  bool // this node is in the configuration
	Leads  bool
	Leader string
	Term   uint64
}

// board is what gossip and Raft have told, and who waits for news.
type memberTable struct {
	self string

	mu      sync.Mutex
	members map[string]Member
	known   map[string]string // last address by node ID, this node's not
	view    raftView
	snap    *Snapshot // nil when it has to be made anew
	changed chan struct{}
}

func newMemberTable(self string, known map[string]string) *memberTable {
	return &memberTable{self: self, members: map[string]Member{}, known: known, changed: make(chan struct{})}
}

// touch wakes all who watch. The lock must be held.
func (b *memberTable) notify() {
	b.snap = nil
	close(b.changed)
	b.changed = make(chan struct{})
}

// memberName is a node's name in gossip. Each start is a member of its own, so
// that a node comes back with another address at once: memberlist would defend
// the old one until it is declared dead.
func memberName(nodeID string, incarnation uint64) string {
	return nodeID + "." + strconv.FormatUint(incarnation, 10)
}

func splitName(name string) (nodeID string, incarnation uint64) {
	nodeID, text, _ := strings.Cut(name, ".")
	incarnation, _ = strconv.ParseUint(text, 10, 64)
	return nodeID, incarnation
}

// see notes what gossip says of a member, and returns its state when that has
// changed. News of an earlier start are old.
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
	// One that has begun without a network says that it is at 127.0.0.1, where nobody finds it.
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

// maxKnown is how many addresses of nodes that are gone are kept at most: after a cut of
// days each side finds the other by them.
const maxKnownAddrs = 100

// loopback reports whether only the machine itself has an address, or there is none.
func isLoopback(addr string) bool {
	addrPort, err := netip.ParseAddrPort(addr)
	return err != nil || addrPort.Addr().IsLoopback()
}

// prune forgets who has been gone for long, but for where they were.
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

// setView reports whether the view is another than before.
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

// watch returns what there is and a channel that closes when there is more.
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

// leader picks the leader of the highest term that this node's Raft or a member
// that is alive knows of. Of two of one term the one that says it of itself is
// right: a voter may for a moment pair the new term with the old leader.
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
		return Member{}, best.Term, false // an election: the hint is of the leader that was lost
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

// address is where a node was last.
func (b *memberTable) address(id string) (string, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if m, ok := b.members[id]; ok {
		return m.Addr, true
	}
	addr, ok := b.known[id]
	return addr, ok
}

// addresses are those of all members that are alive, this node's too.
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

// missing are the known addresses of other nodes where none is alive.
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
