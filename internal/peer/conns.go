package main

import (
	"context"
	"net"
	"sync"

	"github.com/codepr/narwhal/cluster"
)

// lines are the connections to other nodes. One to a node that dies is closed: a process
// that is frozen, or a machine that is cut off, keeps whoever talks to it waiting, and a
// job could not end for as long as its files were on their way there.
type lines struct {
	mu   sync.Mutex
	open map[string]map[*heldLine]struct{} // by the node's ID
}

// heldLine is a connection that is known until it is closed.
type heldLine struct {
	net.Conn
	node string
	of   *lines
}

func newLines() *lines { return &lines{open: make(map[string]map[*heldLine]struct{})} }

func (l *lines) hold(node string, conn net.Conn) net.Conn {
	held := &heldLine{conn, node, l}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open[node] == nil {
		l.open[node] = make(map[*heldLine]struct{})
	}
	l.open[node][held] = struct{}{}
	return held
}

// Close implements net.Conn.
func (h *heldLine) Close() error {
	h.of.mu.Lock()
	delete(h.of.open[h.node], h)
	h.of.mu.Unlock()
	return h.Conn.Close()
}

// hangUp closes all connections to a node.
func (l *lines) hangUp(node string) {
	l.mu.Lock()
	dead := l.open[node]
	delete(l.open, node)
	l.mu.Unlock()
	for held := range dead {
		_ = held.Conn.Close() // its reader and writer hear of it
	}
}

// watch hangs up on each node when gossip says that it has died.
func (l *lines) watch(ctx context.Context, c *cluster.Cluster) error {
	alive := make(map[string]bool)
	for {
		snap, changed := c.Watch()
		for _, m := range snap.Members {
			now := m.State == cluster.Alive
			if alive[m.ID] && !now {
				l.hangUp(m.ID)
			}
			alive[m.ID] = now
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}
