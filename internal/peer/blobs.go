package peer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// blobPath returns the URL path of a blob in the store of the given kind.
func blobPath(store fsm.BlobKind, digest string) string {
	switch store {
	case fsm.BlobLog:
		return api.SealedPath(digest)
	case fsm.BlobBundle:
		return api.BundlePath(digest)
	default:
		return api.BlobPath(digest)
	}
}

// FetchBundle downloads a git bundle. It returns [ErrNotFound] if the node does not have it.
func (c *Client) FetchBundle(ctx context.Context, node fsm.NodeID, digest string) (io.ReadCloser, error) {
	return c.get(ctx, node, blobPath(fsm.BlobBundle, digest), "bundle")
}

// FetchBlob downloads a blob from one of a node's stores. It returns [ErrNotFound] if the node does not have it.
func (c *Client) FetchBlob(
	ctx context.Context, node fsm.NodeID, store fsm.BlobKind, digest string,
) (io.ReadCloser, error) {
	return c.get(ctx, node, blobPath(store, digest), "blob")
}

// SendBlob uploads a blob of the given size to one of a node's stores.
func (c *Client) SendBlob(
	ctx context.Context, node fsm.NodeID, store fsm.BlobKind, digest string, r io.Reader, size int64,
) error {
	return c.put(ctx, node, blobPath(store, digest), r, size)
}

// put uploads a file to one of a node's routes.
func (c *Client) put(ctx context.Context, node fsm.NodeID, path string, r io.Reader, size int64) error {
	watchdog := newWatchdog(ctx, c.stallTimeout)
	defer watchdog.stop()
	url := nodeURL(node, path)
	req, err := http.NewRequestWithContext(watchdog.ctx, http.MethodPut, url, requestBody{r, watchdog})
	if err != nil {
		return err
	}
	req.ContentLength = size
	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		return fmt.Errorf("copy blob to node %s: %w", node, watchdog.explain(err))
	}
	_ = resp.Body.Close()
	if resp.StatusCode != http.StatusNoContent {
		return fmt.Errorf("copy blob to node %s: %w", node, statusError(resp))
	}
	return nil
}

// replicateTimeout is how long a node may take to copy one blob.
const replicateTimeout = 30 * time.Minute

// Replicate asks a node to copy one of its blobs to another holder, and waits until the copy is complete. It returns
// [ErrNotFound] if the node does not have the blob.
func (c *Client) Replicate(ctx context.Context, node fsm.NodeID, request api.ReplicateRequest) error {
	ctx, cancel := context.WithTimeout(ctx, replicateTimeout)
	defer cancel()
	resp, err := post(ctx, c.slowTransport, node, api.ReplicatePath, request)
	if err != nil {
		return err
	}
	_ = resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusNoContent:
		return nil
	case http.StatusNotFound:
		return ErrNotFound
	default:
		return statusError(resp)
	}
}

// BlobHolders asks the leader where a blob is stored. It returns [ErrNotFound] if the state does not refer to the blob.
func (c *Client) BlobHolders(ctx context.Context, store fsm.BlobKind, digest string) (b fsm.Blob, err error) {
	leader, ok := c.leader()
	if !ok {
		return b, errors.New("look up the blob's holders: the cluster has no leader")
	}
	body, err := c.get(ctx, leader, api.HoldersPath(string(store), digest), "holders")
	if err != nil {
		return b, err
	}
	err = json.NewDecoder(body).Decode(&b)
	return b, errors.Join(err, body.Close())
}
