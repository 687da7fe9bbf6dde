package cluster

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/codepr/narwhal/internal/lib/backoff"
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
	// configuration learns the leader by gossip, or from a leaderNotice.
	HasLeader bool
}

// raftView is the state of the local Raft instance.
type raftView struct {
	InConfig bool // this node is in the Raft configuration
	IsLeader bool
	Leader   string
	Term     uint64
}

// memberTable combines the membership information from gossip and Raft, and notifies watchers of changes.
type memberTable struct {
	self string

	mu      sync.Mutex
	members map[string]Member
	known   map[string]string // last address of each other node, by node ID
	removed map[string]bool   // see Cluster.MarkRemoved
	view    raftView
	viewRev uint32    // number of changes of view
	snap    *Snapshot // cached; nil after a change
	changed chan struct{}
}

func newMemberTable(self string, known map[string]string) *memberTable {
	return &memberTable{
		self: self, members: map[string]Member{}, known: known, removed: map[string]bool{}, changed: make(chan struct{}),
	}
}

// notify invalidates the cached snapshot and wakes all watchers. The caller must hold t.mu.
func (t *memberTable) notify() {
	t.snap = nil
	close(t.changed)
	t.changed = make(chan struct{})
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
// Reports about an earlier incarnation or a removed node are ignored.
func (t *memberTable) update(m Member, now time.Time) State {
	t.mu.Lock()
	defer t.mu.Unlock()
	old, exists := t.members[m.ID]
	if exists && old.Incarnation > m.Incarnation || t.removed[m.ID] {
		return ""
	}
	if m.State != Alive && (!exists || old.Incarnation != m.Incarnation) {
		return ""
	}
	if m.State != Alive && old.Leaving {
		m.State = Left
	}
	// A node that starts from a snapshot of its disk repeats an incarnation, so the start time is compared too.
	sameProcess := old.Incarnation == m.Incarnation && old.Started.Equal(m.Started)
	if sameProcess && old.hint.Revision > m.hint.Revision {
		m.hint = old.hint
	}
	m.Since = now
	newState := m.State
	if exists && old.State == m.State && old.Incarnation == m.Incarnation {
		m.Since, newState = old.Since, ""
	}
	t.members[m.ID] = m
	// A node that started without a network advertises 127.0.0.1. That must not replace a routable address.
	if m.ID != t.self && (!isLoopback(m.Addr) || isLoopback(t.known[m.ID])) {
		t.known[m.ID] = m.Addr
	}
	if m.ID != t.self && m.State == Alive {
		maps.DeleteFunc(t.known, func(id, _ string) bool { return strings.HasPrefix(id, seedKeyPrefix) })
	}
	if m.State == Left {
		delete(t.known, m.ID)
	}
	t.notify()
	return newState
}

// updateHint records a member's hint, unless a later one is known. The hint of an unknown member or incarnation is
// ignored, because the first gossip report about it will include a hint.
func (t *memberTable) updateHint(id string, incarnation uint64, hint leaderHint) {
	t.mu.Lock()
	defer t.mu.Unlock()
	m, exists := t.members[id]
	if !exists || m.Incarnation != incarnation || m.hint.Revision >= hint.Revision {
		return
	}
	m.hint = hint
	t.members[id] = m
	t.notify()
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
func (t *memberTable) prune(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, m := range t.members {
		if m.State != Alive && now.Sub(m.Since) > memberRetention && !t.removed[id] {
			delete(t.members, id)
			if len(t.known) > maxKnownAddrs {
				delete(t.known, id)
			}
			t.notify()
		}
	}
}

// setView stores v and reports whether it differs from the previous view.
func (t *memberTable) setView(v raftView) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.view == v {
		return false
	}
	t.view = v
	t.viewRev++
	t.notify()
	return true
}

// ownHint returns the hint that this node sends to the others. It names no leader if the node is outside the Raft
// configuration.
func (t *memberTable) ownHint() leaderHint {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.view.InConfig {
		return leaderHint{Revision: t.viewRev}
	}
	return leaderHint{Leader: t.view.Leader, Term: t.view.Term, Revision: t.viewRev}
}

// watch returns the current snapshot and a channel that is closed on the next change.
func (t *memberTable) watch() (Snapshot, <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.snap == nil {
		s := &Snapshot{Members: slices.SortedFunc(maps.Values(t.members), func(x, y Member) int { return cmp.Compare(x.ID, y.ID) })}
		s.Leader, s.Term, s.HasLeader = t.leader()
		t.snap = s
	}
	return *t.snap, t.changed
}

// leader returns the leader of the highest term known to the local Raft instance or to a live member. If two reports
// have the same term, a node's report about itself wins, because a voter can briefly pair the new term with the old
// leader. Members of other generations are ignored, because their terms are unrelated.
func (t *memberTable) leader() (Member, uint64, bool) {
	best, selfReported := leaderHint{}, false
	consider := func(h leaderHint, fromItself bool) {
		if h.Leader != "" && (h.Term > best.Term || h.Term == best.Term && fromItself && !selfReported) {
			best, selfReported = h, fromItself
		}
	}
	if t.view.Leader != "" {
		consider(leaderHint{Leader: t.view.Leader, Term: t.view.Term}, t.view.IsLeader)
	}
	for id, m := range t.members {
		if id != t.self && m.State == Alive && m.Generation == t.members[t.self].Generation {
			consider(m.hint, m.hint.Leader == id)
		}
	}
	switch m, exists := t.members[best.Leader]; {
	case best.Leader == "":
		return Member{}, 0, false
	case t.view.InConfig && t.view.Leader == "" && best.Term <= t.view.Term:
		return Member{}, best.Term, false // election in progress; the hint names the old leader
	case !exists:
		return Member{ID: best.Leader, Addr: t.known[best.Leader]}, best.Term, t.view.Leader == best.Leader
	case m.State != Alive && t.view.Leader != best.Leader:
		return m, best.Term, false
	default:
		return m, best.Term, true
	}
}

func (t *memberTable) member(id string) (Member, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	m, ok := t.members[id]
	return m, ok
}

func (t *memberTable) raftView() raftView {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.view
}

// address returns the last known address of a node.
func (t *memberTable) address(id string) (string, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if m, ok := t.members[id]; ok {
		return m.Addr, true
	}
	addr, ok := t.known[id]
	return addr, ok
}

// addresses returns the addresses of all live members, including this node.
func (t *memberTable) addresses() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	var out []string
	for _, m := range t.members {
		if m.State == Alive {
			out = append(out, m.Addr)
		}
	}
	slices.Sort(out)
	return out
}

// missingAddresses returns the last known addresses of the nodes that are not alive.
func (t *memberTable) missingAddresses() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	var out []string
	for id, addr := range t.known {
		if m, ok := t.members[id]; !ok || m.State != Alive {
			out = append(out, addr)
		}
	}
	return out
}

// alone reports whether no other node is alive.
func (t *memberTable) alone() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, m := range t.members {
		if id != t.self && m.State == Alive {
			return false
		}
	}
	return true
}

func (t *memberTable) knownAddresses() map[string]string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.known)
}

const wakeInterval = 10 * time.Second

// wakeLoop wakes the watchers until ctx is done. Some also depend on Raft's servers, on the time or on a failed request,
// and a quiet cluster has no gossip that would wake them.
func (t *memberTable) wakeLoop(ctx context.Context) error {
	for backoff.Sleep(ctx, wakeInterval) {
		t.mu.Lock()
		t.notify()
		t.mu.Unlock()
	}
	return nil
}
