package api

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
)

// nodePrefix is the path prefix of the peer routes, which nodes call on each other. Only NodeHandler serves them.
const nodePrefix = "/node/v1"

// peerClient looks up other nodes and sends requests to their NodeHandler.
type peerClient struct {
	cluster   Cluster
	transport Transport
	timeout   time.Duration // for each request of gather
}

func (c *peerClient) roundTrip(to fsm.NodeID, req *http.Request) (*http.Response, error) {
	return c.transport.Node(to).RoundTrip(req)
}

type digestRequest struct {
	Digest string `url:"digest"` // hexadecimal
}

// callPeer makes a call on another node. If the node responds with a Problem, the error is that *Problem.
func callPeer[Request, Response any](
	ctx context.Context, c *peerClient, call peer.Call[Request, Response], to fsm.NodeID, request Request,
) (Response, error) {
	response, err := call.On(ctx, c.transport, to, request)
	if e, ok := errors.AsType[*peer.StatusError](err); ok && e.Code != "" {
		err = problem(e.Status, e.Code, "%s", e.Detail)
	}
	return response, err
}

// handlePeer serves a call on the cluster port. It responds to an error with a Problem.
func handlePeer[Request, Response any](
	reg *registrar, call peer.Call[Request, Response], handler func(context.Context, Request) (Response, error),
) {
	call.Handle(reg.peer, func(ctx context.Context, request Request) (Response, error) {
		response, err := handler(ctx, request)
		return response, reg.responder.forPeer(err)
	})
}

// forPeer converts an error so that package peer responds with its Problem. It returns nil for nil.
func (rs *responder) forPeer(err error) error {
	if err == nil {
		return nil
	}
	p := rs.asProblem(err)
	return &peer.StatusError{Status: p.Status, Code: p.Code, Detail: p.Detail}
}

// hasStatus reports whether err is a Problem with the given status.
func hasStatus(err error, status int) bool {
	p, ok := errors.AsType[*Problem](err)
	return ok && p.Status == status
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

// hostName is like nodeName, for the node or worker of an attempt.
func (c *peerClient) hostName(a fsm.Attempt) string {
	if a.WorkerName != "" {
		return a.WorkerName + " (" + string(a.Node) + ")"
	}
	return c.nodeName(a.Node)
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
