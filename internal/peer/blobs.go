package peer

import (
	"context"
	"encoding/json"
	"errors"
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
	return c.Get(ctx, node, blobPath(fsm.BlobBundle, digest))
}

// FetchBlob downloads a blob from one of a node's stores. It returns [ErrNotFound] if the node does not have it.
func (c *Client) FetchBlob(
	ctx context.Context, node fsm.NodeID, store fsm.BlobKind, digest string,
) (io.ReadCloser, error) {
	return c.Get(ctx, node, blobPath(store, digest))
}

// SendBlob uploads a blob of the given size to one of a node's stores.
func (c *Client) SendBlob(
	ctx context.Context, node fsm.NodeID, store fsm.BlobKind, digest string, r io.Reader, size int64,
) error {
	return c.Put(ctx, node, blobPath(store, digest), r, size)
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
	body, err := c.Get(ctx, leader, api.HoldersPath(string(store), digest))
	if err != nil {
		return b, err
	}
	err = json.NewDecoder(body).Decode(&b)
	return b, errors.Join(err, body.Close())
}
