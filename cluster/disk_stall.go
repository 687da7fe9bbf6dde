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
func (d *stallDetector) watch() (done func()) {
	seq := d.next()
	timer := time.AfterFunc(d.timeout, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.seq == seq { // otherwise the write has just returned
			d.stalled.Store(true)
			d.log.Error("disk is not responding; stopping Raft traffic so that another node can lead", "for", d.timeout)
		}
	})
	return func() {
		timer.Stop()
		d.next()
		if d.stalled.Swap(false) {
			d.log.Warn("disk is responding again")
		}
	}
}

func (d *stallDetector) next() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.seq++
	return d.seq
}

// outgoingConn is a Raft connection that this node dialed.
type outgoingConn struct {
	*Conn
	stall *stallDetector
	fence *generationFence
}

// Write implements net.Conn.
func (c outgoingConn) Write(b []byte) (int, error) {
	if c.stall.stalled.Load() {
		return 0, errDiskStalled
	}
	if err := c.fence.err(); err != nil {
		return 0, err
	}
	return c.Conn.Write(b)
}
