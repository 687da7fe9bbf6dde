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
type lending struct {
	mu    sync.Mutex
	lent  int           // to how many
	ended chan struct{} // set with the end; closed once nobody has it
}

// endWithin is how long a node that stops waits for them. A leader whose followers answer, and
// can't store anything, commits nothing and never gives up; its end gives them an error.
const endWithin = 10 * time.Second

// take returns Raft, to be given back; nil before it runs and once it ends.
func (l *lending) take(from *atomic.Pointer[raft.Raft]) *raft.Raft {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := from.Load()
	if l.ended != nil || r == nil {
		return nil
	}
	l.lent++
	return r
}

func (l *lending) back() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lent--; l.lent == 0 && l.ended != nil {
		close(l.ended)
	}
}

// end shuts Raft down once all have given it back.
func (l *lending) end(r *raft.Raft) error {
	l.mu.Lock()
	l.ended = make(chan struct{})
	if l.lent == 0 {
		close(l.ended)
	}
	l.mu.Unlock()
	timer := time.NewTimer(endWithin)
	defer timer.Stop()
	select {
	case <-l.ended:
	case <-timer.C:
	}
	return r.Shutdown().Error()
}
