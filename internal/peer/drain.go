package peer

import (
	"context"
	"errors"
	"net/http"

	"github.com/codepr/narwhal/fsm"
)

// The calls in this file use the leader's public API, which is also served on the cluster port. They need an API
// token. A node that the leader does not know has never run a job, so it counts as empty.

// DrainStatus is the part of a node's description that concerns draining.
type DrainStatus struct {
	Drained bool `json:"drained"`
	Jobs    int  `json:"jobs"`
}

type nodeRequest struct {
	ID fsm.NodeID `url:"id"`
}

// DrainNode stops new jobs from being placed on a node.
func (c *Client) DrainNode(ctx context.Context, token string, node fsm.NodeID) error {
	_, err := c.callNodeAPI(ctx, token, http.MethodPost, "/drain", node)
	return err
}

// ResumeNode lets jobs be placed on a drained node again.
func (c *Client) ResumeNode(ctx context.Context, token string, node fsm.NodeID) error {
	_, err := c.callNodeAPI(ctx, token, http.MethodPost, "/resume", node)
	return err
}

// DrainStatus reports whether a node is drained and how many jobs it has.
func (c *Client) DrainStatus(ctx context.Context, token string, node fsm.NodeID) (DrainStatus, error) {
	return c.callNodeAPI(ctx, token, http.MethodGet, "", node)
}

// callNodeAPI sends a request whose response describes a node. It retries every error, because the public API also
// responds to a change of leadership with a redirect.
func (c *Client) callNodeAPI(ctx context.Context, token, method, action string, node fsm.NodeID) (DrainStatus, error) {
	call := Call[nodeRequest, DrainStatus]{Method: method, Path: "/api/v1/nodes/{id}" + action, InURL: true}
	return retryOnLeader(ctx, c, leaderTimeout, func(error) bool { return true },
		func(ctx context.Context, leader fsm.NodeID) (DrainStatus, error) {
			status, err := call.On(ctx, withToken{c.transport, token}, leader, nodeRequest{node})
			if errors.Is(err, ErrNotFound) {
				return status, nil
			}
			return status, err
		})
}

// withToken is a Transport that sends an API token.
type withToken struct {
	next  http.RoundTripper
	token string
}

func (t withToken) Node(fsm.NodeID) http.RoundTripper { return t }

func (t withToken) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Authorization", "Bearer "+t.token)
	return t.next.RoundTrip(r)
}
