package storage

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/bucket"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/job/failedstart"
	"github.com/codepr/narwhal/internal/lib/atomicfile"
	"github.com/codepr/narwhal/internal/lib/errmark"
)

// Bucket is this node's client for the object store. A nil *Bucket means that none is configured. Claim, Close, Status
// and fetch accept a nil receiver; the other methods do not.
type Bucket struct {
	*bucket.Bucket
	recordFile string
	urlHash    string
}

// bucketRecord is the content of bucket.json. It lets a node start while its bucket is down.
type bucketRecord struct {
	URLHash string      `json:"url_sha256"` // hashed because the URL may contain secrets
	Mark    bucket.Mark `json:"mark"`
}

// OpenBucket opens the bucket at url and tests access to it. It returns nil if url is empty. dir is the data directory.
func OpenBucket(ctx context.Context, url, dir string, log *slog.Logger) (*Bucket, error) {
	if url == "" {
		return nil, nil
	}
	sum := sha256.Sum256([]byte(url))
	b := &Bucket{recordFile: filepath.Join(dir, "bucket.json"), urlHash: hex.EncodeToString(sum[:])}
	var known bucket.Mark
	data, err := os.ReadFile(b.recordFile)
	switch {
	case errors.Is(err, os.ErrNotExist):
	case err != nil:
		return nil, fmt.Errorf("--blob-bucket: read the bucket's saved identity: %w", err)
	default:
		var record bucketRecord
		if err := json.Unmarshal(data, &record); err != nil {
			return nil, fmt.Errorf("--blob-bucket: %s is corrupt; delete it: %w", b.recordFile, err)
		}
		if record.URLHash == b.urlHash {
			known = record.Mark
		}
	}
	if b.Bucket, err = bucket.Open(ctx, bucket.Config{URL: url, Known: known, Log: log}); err != nil {
		return nil, fmt.Errorf("--blob-bucket: %w", err)
	}
	return b, nil
}

// Claim marks the bucket as belonging to a cluster, and saves the bucket's identity in the data directory.
func (b *Bucket) Claim(ctx context.Context, clusterID string) error {
	if b == nil {
		return nil
	}
	mark, err := b.Bucket.Claim(ctx, clusterID)
	if err != nil {
		return fmt.Errorf("--blob-bucket: %w", err)
	}
	data, err := json.Marshal(bucketRecord{b.urlHash, mark})
	if err != nil {
		return err
	}
	if err := atomicfile.Write(b.recordFile, data); err != nil {
		return fmt.Errorf("--blob-bucket: save the bucket's identity: %w", err)
	}
	return nil
}

// Close closes the connection to the bucket.
func (b *Bucket) Close() error {
	if b == nil {
		return nil
	}
	return b.Bucket.Close()
}

// Status returns the bucket's health for the API.
func (b *Bucket) Status() *api.BucketHealth {
	if b == nil {
		return nil
	}
	status := &api.BucketHealth{URL: b.String(), ID: b.ID()}
	if h := b.Health(); h.Err != nil {
		status.Error, status.Since = h.Err.Error(), h.Since
	}
	return status
}

// fetch reads a blob from the bucket named by holder, which must be this node's bucket.
func (b *Bucket) fetch(ctx context.Context, holder fsm.NodeID, kind fsm.BlobKind, digest string) (io.ReadCloser, error) {
	switch {
	case b == nil:
		err := fmt.Errorf("the blob is stored in %s, but this node was started without --blob-bucket", holder)
		return nil, errmark.With(err, api.ErrBucket)
	case b.Holder() != holder:
		err := fmt.Errorf("the blob is stored in %s, but this node was started with another --blob-bucket: %s (%s)",
			holder, b.Holder(), b)
		return nil, errmark.With(err, api.ErrBucket)
	}
	body, err := b.Get(ctx, kind, digest)
	switch {
	case errors.Is(err, bucket.ErrNotFound):
		return nil, errmark.With(err, blob.ErrNotFound)
	case err != nil:
		return nil, errmark.With(err, api.ErrBucket, failedstart.ErrOutage)
	}
	return bucketBody{body}, nil
}

// bucketBody marks read errors as errors of the bucket.
type bucketBody struct{ io.ReadCloser }

func (b bucketBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = errmark.With(err, api.ErrBucket, failedstart.ErrOutage)
	}
	return n, err
}

// archivedReferences returns a function that reports whether an archived build of a state needs a bucket object.
func (s *Storage) archivedReferences(ctx context.Context, state *fsm.State) (func(bucket.Object) bool, error) {
	if state.Manifest().LostBuilds() > 0 { // their references are unknown, and the builds may return
		return func(bucket.Object) bool { return true }, nil
	}

	view := s.History.View(ctx, state)
	digests := newDigestSet(archivedBlobs(view, history.BlobFilter{Now: s.deps.Clock.Settled()}, s.cfg.Logs.Retention))
	return func(o bucket.Object) bool { return digests.mayHave(o.Digest) }, view.Err()
}

// SweepBucket periodically deletes expired and unreferenced blobs from the bucket, until ctx is done. It runs only on the
// leader, and only if there is a bucket.
func (s *Storage) SweepBucket(ctx context.Context) error {
	return bucket.NewSweeper(bucket.SweepConfig{
		Bucket: s.deps.Bucket.Bucket, State: s.deps.State, Propose: s.deps.Propose, Log: s.log.With("part", "bucket"),
		KeepLogs: s.cfg.Logs.Retention, Caches: s.cfg.Bucket.CacheBudget, Every: s.cfg.Bucket.SweepInterval,
		Archived: s.archivedReferences, Clock: s.deps.Clock,
	}).Run(ctx)
}
