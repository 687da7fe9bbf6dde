package storage

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"slices"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/errmark"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/storage/replication"
	"github.com/codepr/narwhal/runner"
)

// Store is a local blob store that can also fetch blobs from, and copy them to, other nodes and the bucket.
type Store struct {
	*blob.Store
	self    fsm.NodeID
	kind    fsm.BlobKind
	bucket  *Bucket // nil if the blobs are stored only on nodes
	peers   *peer.Client
	corrupt corruptBlobs // receives the blobs that fail verification during a read
}

var _ runner.Blobs = Store{}

// Open implements api.Blobs and api.Bundles. The receiving node verifies the digest. This node verifies it too while it sends the blob,
// so that it can repair its own copy.
func (s Store) Open(digest string) (io.ReadCloser, int64, error) {
	f, size, err := s.Store.Open(digest)
	if err != nil {
		return nil, 0, TranslateError(err)
	}
	onCorrupt := func() { s.corrupt.add(s.kind, digest) }
	return &verifyingReader{file: f, hash: sha256.New(), digest: digest, onCorrupt: onCorrupt}, size, nil
}

// Fetch implements api.Blobs.
func (s Store) Fetch(ctx context.Context, want fsm.Blob) (io.ReadCloser, error) {
	path, err := s.Path(ctx, want)
	if err != nil {
		return nil, err
	}
	return os.Open(path)
}

// Path returns the local file of a blob. If the blob is not on this node, Path first downloads it from a holder.
func (s Store) Path(ctx context.Context, want fsm.Blob) (string, error) {
	want.Holders = slices.DeleteFunc(slices.Clone(want.Holders), func(id fsm.NodeID) bool { return id == s.self })
	path, err := s.Store.Path(ctx, want)
	return path, TranslateError(err)
}

// TranslateError makes an error of package blob match the corresponding errors of packages api and runner.
func TranslateError(err error) error {
	if errors.Is(err, blob.ErrNotFound) || errors.Is(err, blob.ErrGone) {
		return errmark.With(err, api.ErrNoBlob, api.ErrNoBundle, runner.ErrNoBlob)
	}
	if errors.Is(err, blob.ErrUnreachable) { // the holder may return, so the runner must not treat the blob as lost
		return errmark.With(err, api.ErrNoBlob)
	}
	return err
}

// download reads a blob from one holder, which is a node or the bucket.
func (s Store) download(ctx context.Context, holder fsm.NodeID, digest string) (io.ReadCloser, error) {
	if holder.IsBucket() {
		return s.bucket.fetch(ctx, holder, s.kind, digest)
	}
	if s.peers.HasLeft(holder) { // unlike a node that is down, it will not return with the blob
		return nil, fmt.Errorf("%w: the node has left the cluster", blob.ErrNotFound)
	}
	body, err := s.peers.Get(ctx, holder, kinds[s.kind].route+digest)
	if errors.Is(err, peer.ErrNotFound) {
		err = errmark.With(err, blob.ErrNotFound)
	}
	return body, err
}

// nodes returns the other available nodes, in the order in which they should get or be asked for a file.
func (s Store) nodes(digest string) []fsm.NodeID {
	if s.kind == replication.Segment { // nodes with the Raft log need every segment anyway
		return slices.Concat(s.peers.ByLog())
	}
	return s.peers.Ranked(digest)
}

// otherHolders returns the places that may have a file although the state does not say so.
func (s Store) otherHolders() []fsm.NodeID {
	others := s.nodes("")
	if s.bucketIsUp() {
		others = append(others, s.bucket.Holder())
	}
	return others
}

func (s Store) bucketIsUp() bool { return s.bucket != nil && s.bucket.Health().Err == nil }

// verifyingReader calls onCorrupt if a read fails or if the complete file does not match its digest.
type verifyingReader struct {
	file      *os.File // not embedded, so that io.Copy cannot bypass Read
	hash      hash.Hash
	digest    string
	onCorrupt func()
}

func (r *verifyingReader) Read(p []byte) (int, error) {
	n, err := r.file.Read(p)
	r.hash.Write(p[:n])
	if err != nil && (!errors.Is(err, io.EOF) || hex.EncodeToString(r.hash.Sum(nil)) != r.digest) {
		r.onCorrupt()
	}
	return n, err
}

func (r *verifyingReader) Close() error { return r.file.Close() }
