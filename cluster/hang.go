package cluster

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// errHangs is what Raft gets instead of a way to other nodes while its disk hangs.
var errDiskStalled = errors.New("this node's disk does not answer")

// hang is a disk that neither takes an entry nor refuses it. Raft waits for it, also with giving
// up leadership, while its heartbeats go on: nothing would be committed any more, and nobody
// elected. So a node whose disk hangs falls silent, and the others elect.
type stallDetector struct {
	timeout time.Duration
	stalled atomic.Bool
	log     *slog.Logger

	mu  sync.Mutex
	seq uint64 // how often the disk was given something, or had taken it
}

// hangsAfter is far above what a busy disk takes.
const diskStallTimeout = 10 * time.Second

// watch is called before the disk is given something, and what it returns after.
func (h *stallDetector) watch() (done func()) {
	seq := h.next()
	timer := time.AfterFunc(h.timeout, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.seq == seq { // else it has taken it meanwhile
			h.stalled.Store(true)
			h.log.Error("the disk takes nothing of the log: this node falls silent, for others to lead", "for", h.timeout)
		}
	})
	return func() {
		timer.Stop()
		h.next()
		if h.stalled.Swap(false) {
			h.log.Warn("the disk answers again")
		}
	}
}

func (h *stallDetector) next() uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.seq++
	return h.seq
}

// outgoing is a connection of the log that this node has opened.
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
