package cluster

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// TestEveryApplyIsAnswered stops a node while many wait for entries of theirs: none of them
// waits on, which in virtual time is a deadlock.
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
								t.Errorf("an entry of a node that stops: %v", err)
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

// TestEndWithoutAnAnswer stops a leader whose entries stay uncommitted while its followers answer.
func TestShutdownWithStuckCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := waitForLeader(t, time.Minute, virtualNodes(t, newTestNetwork(t), 1)...)
		if n.raftRefs.acquire(&n.raft) == nil {
			t.Fatal("it has no Raft")
		}
		if err := n.stop(); err != nil {
			t.Error(err)
		}
		n.raftRefs.release()
	})
}
