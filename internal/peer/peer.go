// Package peer is the client for the node-to-node HTTP API (/node/v1), which package api serves on the cluster port.
//
// Invariant: requests go over the cluster's mutual TLS and are addressed by node ID, never by network address. A failed
// node cannot block a caller forever: its connections are closed when gossip reports it dead (conns.go), and a blob
// transfer is canceled when it stops making progress (stall.go).
//
// Start reading at [Client]. Calls to the leader are in leader.go, and the choice of nodes is in members.go.
package peer

import (
	"bytes"
	"context"
	"encoding/json"
	"net"
	"net/http"
	"time"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
)

// ALPN is the TLS protocol name of the node-to-node HTTP API on the cluster port.
const ALPN = "narwhal-http"

// headerTimeout is how long a node may take to start its response.
const headerTimeout = time.Minute

// Client sends requests to the other nodes of a cluster. It is safe for concurrent use.
type Client struct {
	cluster       *cluster.Cluster
	transport     *http.Transport
	slowTransport *http.Transport // has no response header timeout
	conns         *connTracker
	stallTimeout  time.Duration
}

// New returns a client for the members of c.
func New(c *cluster.Cluster) *Client {
	conns := newConnTracker()
	transport := &http.Transport{
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			id, _, err := net.SplitHostPort(addr)
			if err != nil {
				return nil, err
			}
			conn, err := c.DialNode(ctx, id, ALPN)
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

// Node implements api.Transport. The host of a request's URL must be the node's ID.
func (c *Client) Node(fsm.NodeID) http.RoundTripper { return c.transport }

func (c *Client) self() fsm.NodeID { return fsm.NodeID(c.cluster.Identity().NodeID) }

func nodeURL(node fsm.NodeID, path string) string { return "http://" + string(node) + path }

// post sends request to a node as JSON. The caller closes the response body.
func post(ctx context.Context, t *http.Transport, node fsm.NodeID, path string, request any) (*http.Response, error) {
	body, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, nodeURL(node, path), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	return t.RoundTrip(req)
}
