package cluster

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// errHangs is what Raft gets instead of a way to other nodes while its disk hangs.
var errHangs = errors.New("this node's disk does not answer")

// hang is a disk that neither takes an entry nor refuses it. Raft waits for it, also with giving
// up leadership, while its heartbeats go on: nothing would be committed any more, and nobody
// elected. So a node whose disk hangs falls silent, and the others elect.
type hang struct {
	after time.Duration
	now   atomic.Bool
	log   *slog.Logger

	mu    sync.Mutex
	given uint64 // how often the disk was given something, or had taken it
}

// hangsAfter is far above what a busy disk takes.
const hangsAfter = 10 * time.Second

// watch is called before the disk is given something, and what it returns after.
func (h *hang) watch() (over func()) {
	this := h.next()
	timer := time.AfterFunc(h.after, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.given == this { // else it has taken it meanwhile
			h.now.Store(true)
			h.log.Error("the disk takes nothing of the log: this node falls silent, for others to lead", "for", h.after)
		}
	})
	return func() {
		timer.Stop()
		h.next()
		if h.now.Swap(false) {
			h.log.Warn("the disk answers again")
		}
	}
}

func (h *hang) next() uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.given++
	return h.given
}

// outgoing is a connection of the log that this node has opened.
type outgoing struct {
	*Conn
	hang *hang
}

// Write implements net.Conn.
func (c outgoing) Write(b []byte) (int, error) {
	if c.hang.now.Load() {
		return 0, errHangs
	}
	return c.Conn.Write(b)
}
