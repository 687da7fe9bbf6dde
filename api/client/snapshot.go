package client

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// Copy identifies a node's local copy of the replicated state.
type Copy struct {
	Index uint64 // index of the last applied entry
	Hash  string // SHA-256; equal on all nodes at the same index
}

// Copy reads the state of the responding node and returns its index and hash. A node that does not replicate the
// Raft log returns the leader's state.
func (c *Client) Copy(ctx context.Context) (Copy, error) {
	index, state, err := c.snapshot(ctx, url.Values{"stale": {"true"}})
	if err != nil {
		return Copy{}, err
	}
	defer func() { _ = state.Close() }()
	h := sha256.New()
	if _, err := io.Copy(h, state); err != nil {
		return Copy{}, fmt.Errorf("read snapshot: %w", err)
	}
	return Copy{Index: index, Hash: hex.EncodeToString(h.Sum(nil))}, nil
}

// Snapshot downloads the leader's current state, followed by the files of its archived builds, and returns the index of
// its last applied entry. The caller must close state. Reading returns an error if the stream is truncated. Snapshot
// fails while some archived builds are lost or the keys are being rotated.
func (c *Client) Snapshot(ctx context.Context) (index uint64, state io.ReadCloser, err error) {
	return c.snapshot(ctx, url.Values{"consistent": {"true"}})
}

// Backup is like Snapshot, but omits lost builds instead of failing, works during a key rotation, and can append all
// finished logs and artifacts.
func (c *Client) Backup(ctx context.Context, withFiles bool) (index uint64, state io.ReadCloser, err error) {
	return c.snapshot(ctx, url.Values{
		"consistent": {"true"}, "history": {"true"}, "files": {strconv.FormatBool(withFiles)},
		"state_version": {strconv.Itoa(fsm.StateVersion)},
	})
}

// ConfirmRestore confirms that a restored or recovered cluster has replaced its original. Pools, scheduled backups and
// deletions in the bucket then resume.
func (c *Client) ConfirmRestore(ctx context.Context) error {
	return c.call(ctx, &request{method: http.MethodPost, path: prefix + "/snapshot/confirm", key: NewKey()}, nil)
}

// ForgetLostBuilds deletes the archived builds that no node has. It fails if there are more than accepted.
func (c *Client) ForgetLostBuilds(ctx context.Context, accepted int) error {
	return c.call(ctx, &request{
		method: http.MethodPost, path: prefix + "/history/forget-lost", key: NewKey(),
		query: url.Values{"accept_lost_builds": {strconv.Itoa(accepted)}},
	}, nil)
}

func (c *Client) snapshot(ctx context.Context, q url.Values) (index uint64, state io.ReadCloser, err error) {
	resp, err := c.send(ctx, &request{method: http.MethodGet, path: prefix + "/snapshot", query: q}, 0)
	if err != nil {
		return 0, nil, fmt.Errorf("read snapshot: %w", err)
	}
	text := resp.Header.Get(api.HeaderIndex)
	if index, err = strconv.ParseUint(text, 10, 64); err != nil {
		_ = resp.Body.Close()
		return 0, nil, fmt.Errorf("read snapshot: the response has no index (%s: %q)", api.HeaderIndex, text)
	}
	return index, resp.Body, nil
}
