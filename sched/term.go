package sched

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

// term holds the in-memory state of one period of leadership: the leases and each node's stream.
type term struct {
	done    chan struct{}  // closed when leadership ends
	streams sync.WaitGroup // counts each Serve and the goroutines it starts

	placed placedJobs

	clusterTime func() time.Time // may be nil

	mu        sync.Mutex
	leases    *Leases
	pause     *PauseDetector
	calendar  *Calendar // only the loop uses this and the next two fields
	timeouts  *TimeoutTracker
	evictions *Evictions
	sessions  map[fsm.NodeID]*session // the newest session of each node
	load      map[fsm.NodeID]link.Load
	gitUsers  map[string][]fsm.NodeID // by repository; see addGitPeers
	changed   chan struct{}           // closed and replaced when Plan's result may change
	closed    bool
}

func newTerm(l *Leases, now time.Time) *term {
	return &term{
		done: make(chan struct{}), leases: l, pause: NewPauseDetector(now), calendar: NewCalendar(),
		timeouts: NewTimeoutTracker(), evictions: NewEvictions(), changed: make(chan struct{}),
		sessions: make(map[fsm.NodeID]*session), load: make(map[fsm.NodeID]link.Load),
		gitUsers: make(map[string][]fsm.NodeID),
	}
}

// close ends the term and returns once all sessions have ended. It does not wait for any node: each Serve returns
// immediately, which unblocks the goroutines on its stream.
func (t *term) close() {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	close(t.done)
	t.streams.Wait()
}

// acquire adds a session to t.streams. It returns false if the term has ended.
func (t *term) acquire() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return false
	}
	t.streams.Add(1)
	return true
}

// addSession makes s the current session of its node and ends the previous one. It returns false if ctx, the
// session's context, is already done.
func (t *term) addSession(ctx context.Context, s *session, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if ctx.Err() != nil {
		return false
	}
	if old := t.sessions[s.node.ID]; old != nil {
		old.end(errReplaced)
	}
	t.sessions[s.node.ID] = s
	t.leases.Hello(s.hello, now)
	t.wake()
	return true
}

// removeSession records the end of a session, unless a newer one has replaced it.
func (t *term) removeSession(s *session) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.sessions[s.node.ID] != s {
		return
	}
	delete(t.sessions, s.node.ID)
	delete(t.load, s.node.ID)
	t.leases.Disconnected(s.node.ID)
	t.wake()
}

// runPauseDetector ticks the PauseDetector until the term ends.
func (t *term) runPauseDetector(now func() time.Time) {
	tick := time.NewTicker(PauseTickInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			t.mu.Lock()
			t.pause.Tick(now())
			t.mu.Unlock()
		case <-t.done:
			return
		}
	}
}

// beat renews a node's lease. It returns the response to the heartbeat, and whether the leader may send it.
func (t *term) beat(id fsm.NodeID, b *link.Beat, now time.Time) (response *link.Down, respond bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	// Most heartbeats only delay the node's deadlines, which the loop computes again when it reaches the earliest.
	if t.leases.changesPresence(id, b, now) {
		t.wake()
	}
	t.leases.Beat(id, b, now)
	t.load[id] = b.Load
	lost, granted := t.leases.grant(id)
	response = &link.Down{Beat: b.Seq, Lost: lost, Interval: t.leases.suspect / 3}
	if !id.IsWorker() { // a worker never becomes the leader
		response.Silent = t.leases.Silent(now)
	}
	return response, t.pause.Tick(now) && granted
}

// loads omits the silent nodes, whose streams can stay open for long.
func (t *term) loads(now time.Time) map[fsm.NodeID]link.Load {
	t.mu.Lock()
	defer t.mu.Unlock()
	loads, fleet := maps.Clone(t.load), t.leases.Fleet(now)
	maps.DeleteFunc(loads, func(id fsm.NodeID, _ link.Load) bool { return !fleet[id].Connected })
	return loads
}

// fleetChanged returns a channel that is closed on the next change of node presence.
func (t *term) fleetChanged() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.changed
}

// wake wakes the loop. The caller must hold t.mu.
func (t *term) wake() {
	close(t.changed)
	t.changed = make(chan struct{})
}
