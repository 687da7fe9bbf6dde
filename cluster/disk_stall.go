package cluster

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// errDiskStalled is returned for outgoing Raft traffic while the local disk is stalled.
var errDiskStalled = errors.New("this node's disk is not responding")

// stallDetector detects a disk write that neither completes nor fails. Raft blocks on such a write and cannot step
// down, but keeps sending heartbeats, so nothing would be committed and no new leader elected. A node with a stalled
// disk therefore stops all outgoing Raft traffic, which lets the others hold an election.
type stallDetector struct {
	timeout time.Duration
	stalled atomic.Bool
	log     *slog.Logger

	mu  sync.Mutex
	seq uint64 // incremented when a write starts and when it ends
}

// diskStallTimeout is far longer than a write to a busy disk takes.
const diskStallTimeout = 10 * time.Second

// watch must be called before a disk write. Call done when the write has returned.
func (h *stallDetector) watch() (done func()) {
	seq := h.next()
	timer := time.AfterFunc(h.timeout, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.seq == seq { // otherwise the write has just returned
			h.stalled.Store(true)
			h.log.Error("disk is not responding; stopping Raft traffic so that another node can lead", "for", h.timeout)
		}
	})
	return func() {
		timer.Stop()
		h.next()
		if h.stalled.Swap(false) {
			h.log.Warn("disk is responding again")
		}
	}
}

func (h *stallDetector) next() uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.seq++
	return h.seq
}

// outgoingConn is a Raft connection that this node dialed.
type outgoingConn struct {
	*Conn
	stall *stallDetector
}

// Write implements net.Conn.
func (c outgoingConn) Write(b []byte) (int, error) {
	if c.stall.stalled.Load() {
		return 0, errDiskStalled
	}
	return c.Conn.Write(b)
}
