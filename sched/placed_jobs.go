package sched

import (
	"sync"

	"github.com/codepr/narwhal/fsm"
)

// placedJobs finds the nodes whose jobs differ between two states, so that a new state wakes only their sessions.
type placedJobs struct {
	mu    sync.Mutex
	state *fsm.State              // the last one that was compared
	seen  map[*fsm.Job]*fsm.State // the placed jobs of that state; a job that changes gets a new address
}

// update returns the nodes on which a job has been placed, has changed or has ended since the last call. A node can occur
// more than once. The caller holds p.mu.
func (p *placedJobs) update(s *fsm.State) (nodes []fsm.NodeID) {
	if s == p.state {
		return nil
	}
	if p.seen == nil {
		p.seen = make(map[*fsm.Job]*fsm.State)
	}
	p.state = s
	add := func(j *fsm.Job) {
		a, _ := j.Current()
		nodes = append(nodes, a.Node)
	}
	for j := range s.AllPlaced() {
		if p.seen[j] == nil {
			add(j)
		}
		p.seen[j] = s
	}
	for j, last := range p.seen {
		if last != s {
			add(j)
			delete(p.seen, j)
		}
	}
	return nodes
}

// watch is States.Watch, but also wakes the sessions whose jobs have changed. A session must compute its assignments
// only from this state. With any other, it could send an attempt that no comparison sees, and miss its end.
func (t *term) watch(states States) (*fsm.State, <-chan struct{}) {
	t.placed.mu.Lock()
	s, newer := states.Watch()
	nodes := t.placed.update(s)
	t.placed.mu.Unlock()
	if len(nodes) == 0 {
		return s, newer
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range nodes {
		if session := t.sessions[id]; session != nil {
			select {
			case session.jobsChanged <- struct{}{}:
			default: // it has not handled the last change yet
			}
		}
	}
	return s, newer
}

// wakeSessions calls watch for each new state, until the term ends.
func (t *term) wakeSessions(states States) {
	for {
		_, newer := t.watch(states)
		select {
		case <-newer:
		case <-t.done:
			return
		}
	}
}
