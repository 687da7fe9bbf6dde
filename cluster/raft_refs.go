package cluster

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// raftRefs counts in-flight Raft calls and delays shutdown until they return. Raft never resolves the future of an
// entry that is committed but not yet applied at shutdown, so its caller would block forever.
type raftRefs struct {
	mu      sync.Mutex
	count   int           // in-flight calls
	drained chan struct{} // created by shutdown; closed when count reaches zero
}

// drainTimeout limits how long shutdown waits for in-flight calls. If the followers respond but cannot store
// entries, the leader neither commits nor steps down; shutting down makes those calls fail.
const drainTimeout = 10 * time.Second

// acquire returns Raft, or nil if it has not started or is shutting down. If the result is not nil, the caller must
// call release.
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

// shutdown stops Raft once all references are released, or after drainTimeout.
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
