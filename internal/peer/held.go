package peer

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

const heldTimeout = time.Minute

// HeldBlobs returns those of the requested digests that a node has.
func (c *Client) HeldBlobs(ctx context.Context, node fsm.NodeID, request api.HeldRequest) (held []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, heldTimeout)
	defer cancel()
	resp, err := post(ctx, c.transport, node, api.HeldPath, request)
	if err != nil {
		return nil, fmt.Errorf("list the blobs of node %s: %w", node, err)
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("list the blobs of node %s: %w", node, statusError(resp))
	}
	err = json.NewDecoder(resp.Body).Decode(&held)
	return held, err
}
