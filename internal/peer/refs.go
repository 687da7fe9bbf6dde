package peer

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// maxRefsResponse is the size limit of a list of remote refs, in bytes.
const maxRefsResponse = 32 << 20

// ListRemoteRefs asks a node to list the branches and tags of a git remote.
func (c *Client) ListRemoteRefs(ctx context.Context, node fsm.NodeID, request api.HeadsRequest) ([]api.RemoteHead, error) {
	resp, err := post(ctx, c.transport, node, api.HeadsPath, request)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	body := json.NewDecoder(io.LimitReader(resp.Body, maxRefsResponse))
	if resp.StatusCode == http.StatusOK {
		var refs []api.RemoteHead
		err = body.Decode(&refs)
		return refs, err
	}
	var problem api.Problem
	if body.Decode(&problem) != nil || problem.Detail == "" {
		return nil, statusError(resp)
	}
	return nil, errors.New(problem.Detail)
}
