package api

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// peerClient looks up other nodes and sends requests to their NodeHandler.
type peerClient struct {
	cluster   Cluster
	transport Transport
	timeout   time.Duration // for each request of gather
}

func (c *peerClient) roundTrip(to fsm.NodeID, req *http.Request) (*http.Response, error) {
	return c.transport.Node(to).RoundTrip(req)
}

// maxPeerResponse limits the response of another node, in bytes. It fits a 25 MiB webhook in base64.
const maxPeerResponse = 40 << 20

// call sends a request to another node and decodes the JSON response into out. If the node responds with a Problem,
// the error is that *Problem.
func (c *peerClient) call(ctx context.Context, to fsm.NodeID, method, path string, out any) error {
	req, err := http.NewRequestWithContext(ctx, method, "http://"+string(to)+path, nil)
	if err != nil {
		return err
	}
	resp, err := c.roundTrip(to, req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		p := &Problem{}
		if json.NewDecoder(io.LimitReader(resp.Body, maxBody)).Decode(p) != nil || p.Detail == "" {
			return fmt.Errorf("unexpected response %s", resp.Status)
		}
		p.Status = resp.StatusCode
		return p
	}
	return json.NewDecoder(io.LimitReader(resp.Body, maxPeerResponse)).Decode(out)
}

// gather calls request concurrently for every other node. It returns the results by node, and the nodes that were
// offline or failed.
func gather[T any](ctx context.Context, c *peerClient,
	request func(context.Context, fsm.NodeID) (T, error)) (found map[fsm.NodeID]T, missing []UnreachableNode) {
	found, missing = make(map[fsm.NodeID]T), []UnreachableNode{}
	var mu sync.Mutex
	var requests sync.WaitGroup
	miss := func(m Member, reason string) {
		missing = append(missing, UnreachableNode{Node: m.ID, NodeName: m.Name, Reason: reason})
	}
	for _, m := range c.cluster.Members() {
		if m.ID == c.cluster.Self() {
			continue
		}
		requests.Go(func() {
			if !m.Alive {
				mu.Lock()
				defer mu.Unlock()
				miss(m, "node is offline")
				return
			}
			ctx, cancel := context.WithTimeout(ctx, c.timeout)
			defer cancel()
			v, err := request(ctx, m.ID)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				miss(m, err.Error())
				return
			}
			found[m.ID] = v
		})
	}
	requests.Wait()
	slices.SortFunc(missing, func(a, b UnreachableNode) int { return strings.Compare(string(a.Node), string(b.Node)) })
	return found, missing
}

// names returns the names of all nodes, by ID.
func (c *peerClient) names() map[fsm.NodeID]string {
	names := make(map[fsm.NodeID]string)
	for _, m := range c.cluster.Members() {
		names[m.ID] = m.Name
	}
	return names
}

// nodeName formats a node for messages, as "name (ID)".
func (c *peerClient) nodeName(id fsm.NodeID) string {
	for _, m := range c.cluster.Members() {
		if m.ID == id && m.Name != "" {
			return m.Name + " (" + string(id) + ")"
		}
	}
	return string(id)
}

// rankedPeers returns the other live nodes in an order that depends on digest, which spreads replicas across the
// cluster.
func (c *peerClient) rankedPeers(digest string) []fsm.NodeID {
	var ids []fsm.NodeID
	for _, m := range c.cluster.Members() {
		if m.Alive && m.ID != c.cluster.Self() {
			ids = append(ids, m.ID)
		}
	}
	return fsm.Rank(digest, ids)
}
