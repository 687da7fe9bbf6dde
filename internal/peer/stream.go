package peer

import (
	"context"
	"fmt"
	"io"
	"net/http"

	"github.com/codepr/narwhal/fsm"
)

// Get downloads a node's resource. Reading it fails if the transfer stalls. The error wraps [ErrNotFound] if the node
// does not have the resource.
func (c *Client) Get(ctx context.Context, node fsm.NodeID, path string) (io.ReadCloser, error) {
	return c.download(ctx, node, http.MethodGet, path, nil)
}

// Post is Get for a resource that a request body selects.
func (c *Client) Post(ctx context.Context, node fsm.NodeID, path string, body io.Reader) (io.ReadCloser, error) {
	return c.download(ctx, node, http.MethodPost, path, body)
}

// download is Get with any method and a request body.
func (c *Client) download(
	ctx context.Context, node fsm.NodeID, method, path string, body io.Reader,
) (io.ReadCloser, error) {
	watchdog := newWatchdog(ctx, c.stallTimeout)
	watchdog.pause()                                                       // the transport has its own timeout for the response header
	resp, err := send(watchdog.ctx, c.transport, node, method, path, body) //nolint:bodyclose // the caller closes the result
	if err != nil {
		watchdog.stop()
		return nil, fmt.Errorf("download from node %s: %w", node, err)
	}
	return responseBody{resp.Body, watchdog}, nil
}

// Put uploads size bytes to a node, which must respond with 204 No Content. It fails if the transfer stalls.
func (c *Client) Put(ctx context.Context, node fsm.NodeID, path string, r io.Reader, size int64) error {
	_, err := c.Upload(ctx, node, path, r, size)
	return err
}

// Upload is like Put, and also returns the header of the response.
func (c *Client) Upload(ctx context.Context, node fsm.NodeID, path string, r io.Reader, size int64) (http.Header, error) {
	watchdog := newWatchdog(ctx, c.stallTimeout)
	defer watchdog.stop()
	req, err := http.NewRequestWithContext(watchdog.ctx, http.MethodPut, nodeURL(node, path), requestBody{r, watchdog})
	if err != nil {
		return nil, err
	}
	req.ContentLength = size
	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		return nil, fmt.Errorf("upload to node %s: %w", node, watchdog.explain(err))
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusNoContent {
		watchdog.reset() // for the body of the error
		return nil, fmt.Errorf("upload to node %s: %w", node, ReadError(resp))
	}
	return resp.Header, nil
}
