package cluster

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// lending keeps Raft from ending under those who wait for an entry of theirs. Raft
// answers nobody whose entry was committed and not yet applied when it was shut down:
// they would wait for ever.
type raftRefs struct {
	mu      sync.Mutex
	count   int           // to how many
	drained chan struct{} // set with the end; closed once nobody has it
}

// endWithin is how long a node that stops waits for them. A leader whose followers answer, and
// can't store anything, commits nothing and never gives up; its end gives them an error.
const drainTimeout = 10 * time.Second

// take returns Raft, to be given back; nil before it runs and once it ends.
func (l *raftRefs) acquire(from *atomic.Pointer[raft.Raft]) *raft.Raft {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := from.Load()
	if l.drained != nil || r == nil {
		return nil
	}
	l.count++
	return r
}

func (l *raftRefs) release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.count--; l.count == 0 && l.drained != nil {
		close(l.drained)
	}
}

// end shuts Raft down once all have given it back.
func (l *raftRefs) shutdown(r *raft.Raft) error {
	l.mu.Lock()
	l.drained = make(chan struct{})
	if l.count == 0 {
		close(l.drained)
	}
	l.mu.Unlock()
	timer := time.NewTimer(drainTimeout)
	defer timer.Stop()
	select {
	case <-l.drained:
	case <-timer.C:
	}
	return r.Shutdown().Error()
}
