// Package peer carries HTTP requests between nodes (/node/v1 on the cluster port). It knows no routes: the package
// that owns the data declares a [Call], serves it and calls it.
//
// Invariant: requests go over the cluster's mutual TLS and are addressed by node ID, never by network address. A failed
// node cannot block a caller forever: its connections are closed when gossip reports it dead (conns.go), and a blob
// transfer is canceled when it stops making progress (stall.go).
//
// Start reading at [Call]. Streams are in stream.go, retries on the leader in leader.go, and the choice of nodes in
// members.go.
package peer

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// ALPN is the TLS protocol name of the node-to-node HTTP API on the cluster port.
const ALPN = "narwhal-http"

// headerTimeout is how long a node may take to start its response.
const headerTimeout = time.Minute

// Cluster is this node's view of its cluster. It is an interface so that the client commands, which import this
// package through package api, do not link Raft and gossip.
type Cluster interface {
	Self() fsm.NodeID
	Leader() (id fsm.NodeID, known bool)
	// Members returns a new slice of all nodes that gossip knows, including this one.
	Members() []Member
	// Changed returns a channel that is closed when the leader or the members may have changed.
	Changed() <-chan struct{}
	// Dial opens a mutual TLS connection to a node, with the protocol [ALPN].
	Dial(ctx context.Context, node fsm.NodeID) (net.Conn, error)
}

// Client sends requests to the other nodes of a cluster. It is safe for concurrent use.
type Client struct {
	cluster       Cluster
	transport     *http.Transport
	slowTransport *http.Transport // has no response header timeout
	conns         *connTracker
	stallTimeout  time.Duration
}

// New returns a client for the members of c.
func New(c Cluster) *Client {
	conns := newConnTracker()
	transport := &http.Transport{
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			id, _, err := net.SplitHostPort(addr)
			if err != nil {
				return nil, err
			}
			conn, err := c.Dial(ctx, fsm.NodeID(id))
			if err != nil {
				return nil, err
			}
			return conns.track(id, conn), nil
		},
		MaxIdleConnsPerHost: 16, IdleConnTimeout: time.Minute, ResponseHeaderTimeout: headerTimeout,
	}
	slow := transport.Clone()
	slow.ResponseHeaderTimeout = 0
	return &Client{cluster: c, transport: transport, slowTransport: slow, conns: conns, stallTimeout: stallTimeout}
}

// Close closes the client's idle connections.
func (c *Client) Close() {
	c.transport.CloseIdleConnections()
	c.slowTransport.CloseIdleConnections()
}

// Node implements [Transport].
func (c *Client) Node(fsm.NodeID) http.RoundTripper { return c.transport }

// WithoutHeaderTimeout returns a client for routes that work long before they respond. The caller sets a deadline.
func (c *Client) WithoutHeaderTimeout() *Client {
	slow := *c
	slow.transport = c.slowTransport
	return &slow
}

// Self returns the ID of this node.
func (c *Client) Self() fsm.NodeID { return c.cluster.Self() }

func nodeURL(node fsm.NodeID, path string) string { return "http://" + string(node) + path }
