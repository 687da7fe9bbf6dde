package apitest

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/inbox"
	"github.com/codepr/narwhal/internal/lib/errmark"
	"github.com/codepr/narwhal/joblog"
)

// Logs is a directory of attempt logs. A ".done" file next to a log marks the log as complete.
type Logs string

func (d Logs) Path(job fsm.JobID, n int) string {
	return filepath.Join(string(d), fmt.Sprintf("%s-%d", job, n))
}

func (d Logs) Open(job fsm.JobID, n int, offset int64) (*joblog.Reader, error) {
	return joblog.Open(d.Path(job, n), offset)
}

func (d Logs) Follow(ctx context.Context, job fsm.JobID, n int, offset int64) (iter.Seq2[joblog.Line, error], error) {
	if _, err := os.Stat(d.Path(job, n)); err != nil {
		return nil, err
	}
	return joblog.Follow(ctx, d.Path(job, n), offset, nil), nil
}

func (d Logs) Write(t *testing.T, job fsm.JobID, n int, lines ...string) {
	t.Helper()
	f, err := os.OpenFile(d.Path(job, n), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	for _, line := range lines {
		fmt.Fprintf(f, "2026-11-24T09:00:00.000Z\t0\t%s\n", line)
	}
}

// clusterBlobs serves a node's own blobs. Its Fetch also reads from the other reachable nodes.
type clusterBlobs struct{ n *Node }

func (b clusterBlobs) Put(ctx context.Context, r io.Reader, limit int64) (string, int64, error) {
	return b.n.Blobs.Put(ctx, r, limit)
}

func (b clusterBlobs) Open(digest string) (io.ReadCloser, int64, error) {
	f, size, err := b.n.Blobs.Open(digest)
	if err != nil {
		err = api.ErrNoBlob
	}
	return f, size, err
}

func (b clusterBlobs) Fetch(_ context.Context, want fsm.Blob) (io.ReadCloser, error) {
	failure := api.ErrNoBlob
	for _, id := range append([]fsm.NodeID{b.n.ID}, want.Holders...) {
		if holder := b.n.World.Nodes[id]; holder.Down {
			failure = errmark.With(api.ErrNoBlob, blob.ErrUnreachable)
		} else if f, _, err := (clusterBlobs{holder}).Open(want.Digest); err == nil {
			return f, nil
		}
	}
	return nil, failure
}

// sealedLogs reads blobs as sealed logs.
type sealedLogs struct{ clusterBlobs }

func (s sealedLogs) Read(ctx context.Context, b fsm.Blob, offset int64) (*joblog.Reader, error) {
	f, err := s.Fetch(ctx, b)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(f)
	path := filepath.Join(s.n.World.T.TempDir(), "sealed")
	if err := errors.Join(err, f.Close(), os.WriteFile(path, data, 0o600)); err != nil {
		return nil, err
	}
	return joblog.OpenSealed(path, offset)
}

// deliveries is a node's inbox. A replay returns the known build 7, or a new build 8 if again is set.
type deliveries struct {
	*inbox.Inbox
	n *Node
}

func (d deliveries) Replay(_ context.Context, id, again string) (inbox.Delivery, error) {
	found, _, err := d.Find(id)
	if err != nil {
		return found, err
	}
	if !found.Verified {
		return found, inbox.ErrUnverified
	}
	o := inbox.Outcome{Status: inbox.Known, Build: 7}
	if again != "" {
		o = inbox.Outcome{Status: inbox.Accepted, Build: 8}
		d.n.ReplayKeys = append(d.n.ReplayKeys, again)
	}
	if err := d.Replayed(id, o); err != nil {
		return found, err
	}
	found, _, err = d.Find(id)
	found.Outcome = o
	return found, err
}

// Blobs is an in-memory store of bundles, caches or artifacts, keyed by digest.
type Blobs struct {
	Puts atomic.Int32 // how often a blob was stored

	mu sync.Mutex
	m  map[string][]byte
}

func (b *Blobs) Put(_ context.Context, r io.Reader, _ int64) (string, int64, error) {
	data, err := io.ReadAll(r)
	if err != nil {
		return "", 0, fmt.Errorf("put: %w", err)
	}
	sum := sha256.Sum256(data)
	digest := hex.EncodeToString(sum[:])
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.m == nil {
		b.m = map[string][]byte{}
	}
	b.m[digest] = data
	b.Puts.Add(1)
	return digest, int64(len(data)), nil
}

func (b *Blobs) Open(digest string) (io.ReadCloser, int64, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	data, ok := b.m[digest]
	if !ok {
		return nil, 0, api.ErrNoBundle
	}
	return memoryFile{bytes.NewReader(data)}, int64(len(data)), nil
}

// memoryFile can be read at any offset, like the file of a real blob.
type memoryFile struct{ *bytes.Reader }

func (memoryFile) Close() error { return nil }

// Delete removes a blob, as an eviction does.
func (b *Blobs) Delete(digest string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.m, digest)
}

// Digests returns the digests of all stored blobs.
func (b *Blobs) Digests() (out []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for digest := range b.m {
		out = append(out, digest)
	}
	return out
}

// testWebhook simulates a webhook receiver that requires the secret "shared key".
func (n *Node) testWebhook(_ context.Context, l *fsm.NotificationTarget) fsm.DeliveryResult {
	if secret, err := Box(n.World.T).Open("", l.SealedFor(), l.Sealed); err != nil || secret != "shared key" {
		return fsm.DeliveryResult{Fate: fsm.DeliveryFailed, Code: http.StatusForbidden}
	}
	return fsm.DeliveryResult{Fate: fsm.Delivered, Code: http.StatusNoContent}
}
