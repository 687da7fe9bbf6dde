package peer

import (
	"context"
	"net"
	"sync"

	"github.com/codepr/narwhal/fsm"
)

// CloseDeadConns closes all connections to a node when gossip stops reporting it as alive. It runs until ctx is done.
//
// A frozen process or a partitioned host does not close its connections. Without this loop, a job could not finish
// while it was sending files to such a node.
func (c *Client) CloseDeadConns(ctx context.Context) error {
	wasAlive := make(map[fsm.NodeID]bool)
	for {
		changed := c.cluster.Changed()
		for _, m := range c.cluster.Members() {
			if wasAlive[m.ID] && !m.Alive {
				c.conns.closeAll(string(m.ID))
			}
			wasAlive[m.ID] = m.Alive
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// Unpooled returns a transport that opens a new connection for each request.
func (c *Client) Unpooled() Transport {
	transport := c.transport.Clone()
	transport.DisableKeepAlives = true
	return &Client{transport: transport, slowTransport: transport}
}

// connTracker records the open connections to each node.
type connTracker struct {
	mu   sync.Mutex
	open map[string]map[*trackedConn]struct{} // by node ID
}

// trackedConn is a connection that removes itself from its tracker when it is closed.
type trackedConn struct {
	net.Conn
	node    string
	tracker *connTracker
}

func newConnTracker() *connTracker {
	return &connTracker{open: make(map[string]map[*trackedConn]struct{})}
}

func (t *connTracker) track(node string, conn net.Conn) net.Conn {
	tracked := &trackedConn{conn, node, t}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.open[node] == nil {
		t.open[node] = make(map[*trackedConn]struct{})
	}
	t.open[node][tracked] = struct{}{}
	return tracked
}

// Close implements net.Conn.
func (c *trackedConn) Close() error {
	c.tracker.mu.Lock()
	delete(c.tracker.open[c.node], c)
	c.tracker.mu.Unlock()
	return c.Conn.Close()
}

// closeAll closes all connections to a node.
func (t *connTracker) closeAll(node string) {
	t.mu.Lock()
	conns := t.open[node]
	delete(t.open, node)
	t.mu.Unlock()
	for c := range conns {
		_ = c.Conn.Close() // pending reads and writes return an error
	}
}
