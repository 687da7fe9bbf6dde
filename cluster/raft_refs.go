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
func (refs *raftRefs) acquire(from *atomic.Pointer[raft.Raft]) *raft.Raft {
	refs.mu.Lock()
	defer refs.mu.Unlock()
	r := from.Load()
	if refs.drained != nil || r == nil {
		return nil
	}
	refs.count++
	return r
}

func (refs *raftRefs) release() {
	refs.mu.Lock()
	defer refs.mu.Unlock()
	if refs.count--; refs.count == 0 && refs.drained != nil {
		close(refs.drained)
	}
}

// shutdown stops Raft once all references are released, or after drainTimeout.
func (refs *raftRefs) shutdown(r *raft.Raft) error {
	refs.mu.Lock()
	refs.drained = make(chan struct{})
	if refs.count == 0 {
		close(refs.drained)
	}
	refs.mu.Unlock()
	timer := time.NewTimer(drainTimeout)
	defer timer.Stop()
	select {
	case <-refs.drained:
	case <-timer.C:
	}
	return r.Shutdown().Error()
}
