package peer

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// GitAccessPath is the route at which the leader decides whether a node may have a repository's objects. It takes a
// GitAccess, and responds with 204 or 403.
const GitAccessPath = api.GitPath + "access"

// GitAccess names a node that asks for the objects of a repository.
type GitAccess struct {
	Node fsm.NodeID `json:"node"`
	Repo string     `json:"repo"`
}

// CheckGitAccess returns an error unless the leader allows the access.
func (c *Client) CheckGitAccess(ctx context.Context, access GitAccess) error {
	_, err := c.callLeader(ctx, GitAccessPath, access, nil)
	return err
}

// CallGit implements checkout.PeerTransport.
func (c *Client) CallGit(ctx context.Context, node fsm.NodeID, operation string, request json.RawMessage) (io.ReadCloser, error) {
	if !slices.Contains(c.Available(), node) {
		return nil, errors.New("the node is not available")
	}
	return c.download(ctx, node, http.MethodPost, api.GitPath+operation, bytes.NewReader(request))
}
