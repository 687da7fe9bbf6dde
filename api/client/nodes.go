package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/codepr/narwhal/api"
)

// PreviewNodeRemoval returns the effects that RemoveNode would have. It changes nothing.
func (c *Client) PreviewNodeRemoval(ctx context.Context, node string) (api.NodeRemoval, error) {
	return get[api.NodeRemoval](ctx, c, "/nodes/"+url.PathEscape(node)+"/removal", nil)
}

// RemoveNode permanently removes a dead node, identified by ID or name.
func (c *Client) RemoveNode(ctx context.Context, node string) (api.NodeRemoval, error) {
	var out api.NodeRemoval
	err := c.call(ctx, &request{method: http.MethodDelete, path: prefix + "/nodes/" + url.PathEscape(node)}, &out)
	return out, err
}
