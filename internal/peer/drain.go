package peer

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	"github.com/codepr/narwhal/fsm"
)

// The calls in this file use the leader's public API, which is also served on the cluster port. They need an API
// token, and are not retried. A node that the leader does not know has never run a job, so it counts as empty.

// DrainNode stops new jobs from being placed on a node, and returns the number of jobs that are still on it.
func (c *Client) DrainNode(ctx context.Context, token string, node fsm.NodeID) (jobs int, err error) {
	return c.callNodeAPI(ctx, token, http.MethodPost, "/api/v1/nodes/"+string(node)+"/drain")
}

// ResumeNode lets jobs be placed on a drained node again.
func (c *Client) ResumeNode(ctx context.Context, token string, node fsm.NodeID) error {
	_, err := c.callNodeAPI(ctx, token, http.MethodPost, "/api/v1/nodes/"+string(node)+"/resume")
	return err
}

// CountJobs returns the number of jobs on a node.
func (c *Client) CountJobs(ctx context.Context, token string, node fsm.NodeID) (int, error) {
	return c.callNodeAPI(ctx, token, http.MethodGet, "/api/v1/nodes/"+string(node))
}

// callNodeAPI sends a request whose response describes a node, and returns that node's number of jobs.
func (c *Client) callNodeAPI(ctx context.Context, token, method, path string) (jobs int, err error) {
	leader, ok := c.leader()
	if !ok {
		return 0, fmt.Errorf("%s %s: the cluster has no leader; try again", method, path)
	}
	req, err := http.NewRequestWithContext(ctx, method, nodeURL(leader, path), nil)
	if err != nil {
		return 0, err
	}
	req.Header.Set("Authorization", "Bearer "+token)
	resp, err := (&http.Client{Transport: c.transport}).Do(req)
	if err != nil {
		return 0, fmt.Errorf("call the leader: %w", err)
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err != nil {
		return 0, fmt.Errorf("call the leader: %w", err)
	}
	if resp.StatusCode == http.StatusNotFound {
		return 0, nil
	}
	if resp.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("call the leader: %s: %s", resp.Status, body)
	}
	var node struct {
		Jobs int `json:"jobs"`
	}
	if err := json.Unmarshal(body, &node); err != nil {
		return 0, fmt.Errorf("decode the leader's response: %w", err)
	}
	return node.Jobs, nil
}
