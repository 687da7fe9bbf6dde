package cluster

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// TestApplyReturnsOnShutdown stops a node during many concurrent Apply calls. A call that never returns shows up as
// a synctest deadlock.
func TestApplyReturnsOnShutdown(t *testing.T) {
	for range 30 {
		synctest.Test(t, func(t *testing.T) {
			n := waitForLeader(t, time.Minute, virtualNodes(t, newTestNetwork(t), 1)...)
			var wg sync.WaitGroup
			for range 16 {
				wg.Go(func() {
					for {
						if _, _, err := n.Apply(t.Context(), []byte("more")); err != nil {
							if !errors.Is(err, ErrNotRunning) && !errors.Is(err, ErrNotLeader) && !errors.Is(err, ErrUncertain) {
								t.Errorf("Apply during shutdown: unexpected error %v", err)
							}
							return
						}
					}
				})
			}
			if err := n.stop(); err != nil {
				t.Error(err)
			}
			wg.Wait()
		})
	}
}

// TestShutdownWithStuckCall checks that a leader stops even if a Raft call never returns, as when entries stay
// uncommitted.
func TestShutdownWithStuckCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := waitForLeader(t, time.Minute, virtualNodes(t, newTestNetwork(t), 1)...)
		if n.raftRefs.acquire(&n.raft) == nil {
			t.Fatal("acquire returned nil on a running node")
		}
		if err := n.stop(); err != nil {
			t.Error(err)
		}
		n.raftRefs.release()
	})
}
