package remote

// A worker's stores are only caches. Each file is on two nodes before anything refers to it.

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/checkout"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/lib/errmark"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/storage"
	"github.com/codepr/narwhal/internal/storage/cacheindex"
	"github.com/codepr/narwhal/internal/worker/tunnel"
	"github.com/codepr/narwhal/runner"
)

// downloadRetries is how long a download is retried. It covers the failure of a node.
const downloadRetries = 30 * time.Second

// files implements runner.Blobs.
type files struct {
	*blob.Store
	c    *Client
	kind fsm.BlobKind
}

func openFiles(c *Client, kind fsm.BlobKind, dir string, budget int64, log *slog.Logger) (f files, err error) {
	f = files{c: c, kind: kind}
	cfg := blob.Config{Dir: filepath.Join(c.cfg.Dir, dir), Budget: budget, Limit: storage.MaxArchiveSize, Fetch: f.download}
	f.Store, err = blob.Open(cfg, log)
	return f, err
}

func (f files) route(digest string) string { return tunnel.FilesPath + string(f.kind) + "/" + digest }

// ticketKey is the context key of the ticket for a download.
type ticketKey struct{}

func (f files) download(ctx context.Context, node fsm.NodeID, digest string) (io.ReadCloser, error) {
	route := f.route(digest)
	if ticket, ok := ctx.Value(ticketKey{}).(fsm.NodeID); ok {
		route += "?" + tunnel.TicketParameter + "=" + url.QueryEscape(string(ticket))
	}

	body, err := f.c.peers.Get(ctx, node, route)
	if errors.Is(err, peer.ErrNotFound) || hasStatus(err, http.StatusForbidden) {
		err = errmark.With(err, blob.ErrNotFound)
	}
	return body, err
}

func hasStatus(err error, status int) bool {
	response, ok := errors.AsType[*peer.StatusError](err)
	return ok && response.Status == status
}

// Path implements runner.Blobs.
func (f files) Path(ctx context.Context, b fsm.Blob) (string, error) {
	if len(b.Holders) == 1 && strings.HasPrefix(string(b.Holders[0]), tunnel.TicketPrefix) {
		ctx = context.WithValue(ctx, ticketKey{}, b.Holders[0])
	}

	b.Holders = []fsm.NodeID{tunnel.AnyNode}
	var deadline time.Time
	for {
		path, err := f.Store.Path(ctx, b)
		if deadline.IsZero() { // the first try may have taken long
			deadline = time.Now().Add(downloadRetries)
		}
		if !errors.Is(err, blob.ErrUnreachable) || time.Now().After(deadline) || !backoff.Sleep(ctx, time.Second) {
			return path, storage.TranslateError(err)
		}
		f.c.preferNext()
	}
}

// maxRejectedUploads is how often nodes may respond to an upload with an error, such as for a full disk.
const maxRejectedUploads = 5

// Copy implements runner.Blobs. It uploads the file, and returns the receipt in place of a holder. While the cluster is
// unavailable, it waits.
func (f files) Copy(ctx context.Context, b fsm.Blob) (fsm.NodeID, error) {
	defer f.Pin(b.Digest)()
	delays := backoff.Exponential{First: firstDelay, Max: 5 * maxDelay}
	for rejections := 0; ; {
		file, size, err := f.Open(b.Digest)
		if err != nil {
			return "", err
		}
		header, err := f.c.peers.Upload(ctx, tunnel.AnyNode, f.route(b.Digest), file, size)
		_ = file.Close() // opened read-only
		if err == nil {
			return fsm.NodeID(header.Get(tunnel.ReceiptHeader)), nil
		}
		if _, responded := errors.AsType[*peer.StatusError](err); responded && !errors.Is(err, peer.ErrUnavailable) {
			rejections++
		}
		if rejections == maxRejectedUploads || hasStatus(err, http.StatusForbidden) || !backoff.Sleep(ctx, delays.Next()) {
			return "", err
		}

		f.c.cfg.Log.Warn("cannot upload a job's files; retrying", "bytes", size, "error", err)
		f.c.preferNext()
	}
}

// bundles implements checkout.BundleSource.
type bundles struct{ files }

func (b bundles) Path(ctx context.Context, digest string, _ []fsm.NodeID) (string, error) {
	return b.files.Path(ctx, fsm.Blob{Digest: digest})
}

// caches implements runner.Caches. It lacks SetHolders, because Save has already made all copies.
type caches struct {
	runner.Caches
	cacheindex.Lister
	archives files
}

// Find implements runner.Caches. A worker may not read the index of actions, so it finds nothing there.
func (c caches) Find(ctx context.Context, repo string, scopes []string, key string, restore []string) (fsm.CacheEntry, bool, error) {
	e, found, err := c.Caches.Find(ctx, repo, scopes, key, restore)
	if hasStatus(err, http.StatusForbidden) {
		err = nil
	}
	return e, found, err
}

// cacheUploadTimeout keeps an unavailable cluster from delaying a job's result for long.
const cacheUploadTimeout = 15 * time.Minute

// Save implements runner.Caches.
func (c caches) Save(ctx context.Context, e fsm.CacheEntry) error {
	ctx, cancel := context.WithTimeout(ctx, cacheUploadTimeout)
	defer cancel()
	receipt, err := c.archives.Copy(ctx, e.Blob)
	if err != nil {
		return err
	}
	e.Blob.Holders = []fsm.NodeID{receipt}
	return c.Caches.Save(ctx, e)
}

// relayGit implements checkout.Config.Relay.
func (c *Client) relayGit(ctx context.Context, cloneURL string, nodes []fsm.NodeID) (io.ReadWriteCloser, error) {
	var first error
	for _, node := range append(nodes[:len(nodes):len(nodes)], tunnel.AnyNode) {
		conn, err := c.open(ctx, node, tunnel.GitPath+"?url="+url.QueryEscape(cloneURL))
		switch {
		case err == nil:
			return conn, nil
		case hasStatus(err, http.StatusUnprocessableEntity):
			return nil, errmark.With(err, checkout.ErrForbidden)
		case first == nil:
			first = err
		}
	}
	return nil, fmt.Errorf("%w: through a node: %w", checkout.ErrTransport, first)
}

func (c *Client) forgeLogin(ctx context.Context, cloneURL string) (string, error) {
	login, err := tunnel.LoginCall.OnLeader(ctx, c.peers, cloneURL)
	if err != nil {
		return "", fmt.Errorf("%w: %w", checkout.ErrTransport, err)
	}
	return login, nil
}
