package peer

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// The calls in this file use the leader's public API, which is also served on the cluster port. They need an API
// token. A node that the leader does not know has never run a job, so it counts as empty.

// DrainStatus is the part of a node's description that concerns draining.
type DrainStatus struct {
	Drained bool `json:"drained"`
	Jobs    int  `json:"jobs"`
}

// DrainNode stops new jobs from being placed on a node.
func (c *Client) DrainNode(ctx context.Context, token string, node fsm.NodeID) error {
	_, err := c.callNodeAPI(ctx, token, http.MethodPost, "/api/v1/nodes/"+string(node)+"/drain")
	return err
}

// ResumeNode lets jobs be placed on a drained node again.
func (c *Client) ResumeNode(ctx context.Context, token string, node fsm.NodeID) error {
	_, err := c.callNodeAPI(ctx, token, http.MethodPost, "/api/v1/nodes/"+string(node)+"/resume")
	return err
}

// DrainStatus reports whether a node is drained and how many jobs it has.
func (c *Client) DrainStatus(ctx context.Context, token string, node fsm.NodeID) (DrainStatus, error) {
	return c.callNodeAPI(ctx, token, http.MethodGet, "/api/v1/nodes/"+string(node))
}

// callNodeAPI sends a request whose response describes a node. It retries while the leadership changes, as it does when
// the leader leaves at the same time.
func (c *Client) callNodeAPI(ctx context.Context, token, method, path string) (DrainStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	for {
		status, err := c.tryNodeAPI(ctx, token, method, path)
		if err == nil {
			return status, nil
		}
		select {
		case <-time.After(leaderRetryInterval):
		case <-ctx.Done():
			return status, err
		}
	}
}

func (c *Client) tryNodeAPI(ctx context.Context, token, method, path string) (status DrainStatus, err error) {
	leader, ok := c.leader()
	if !ok {
		return status, fmt.Errorf("%s %s: the cluster has no leader; try again", method, path)
	}
	req, err := http.NewRequestWithContext(ctx, method, nodeURL(leader, path), nil)
	if err != nil {
		return status, err
	}
	req.Header.Set("Authorization", "Bearer "+token)
	resp, err := (&http.Client{Transport: c.transport}).Do(req)
	if err != nil {
		return status, fmt.Errorf("call the leader: %w", err)
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err != nil {
		return status, fmt.Errorf("call the leader: %w", err)
	}
	if resp.StatusCode == http.StatusNotFound {
		return status, nil
	}
	if resp.StatusCode != http.StatusOK {
		return status, fmt.Errorf("call the leader: %s: %s", resp.Status, body)
	}
	if err := json.Unmarshal(body, &status); err != nil {
		return status, fmt.Errorf("decode the leader's response: %w", err)
	}
	return status, nil
}
