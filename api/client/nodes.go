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

// ForceLeave is like Leave, but the node also leaves if some of its files cannot be copied to other nodes. lostFiles
// is their number.
func (c *Client) ForceLeave(ctx context.Context) (left Left, lostFiles int, err error) {
	var out struct {
		Left
		Lost int `json:"lost_files"`
	}
	err = c.call(ctx, &request{method: http.MethodPost, path: prefix + "/leave", query: url.Values{"force": {"true"}}}, &out)
	return out.Left, out.Lost, err
}

// LeaveProgress returns the progress of a pending Leave on the responding node.
func (c *Client) LeaveProgress(ctx context.Context) (api.LeaveProgress, error) {
	return get[api.LeaveProgress](ctx, c, "/leave", nil)
}
