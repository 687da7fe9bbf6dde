package bundle

import (
	"context"
	"io"
	"log/slog"
	"time"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
)

// Errors returned by Store.
var (
	// ErrNotFound is returned when the bundle is not in the store.
	ErrNotFound = blob.ErrNotFound
	// ErrTooLarge is returned when a bundle is larger than its limit.
	ErrTooLarge = blob.ErrTooLarge
)

// Config holds the settings for Open.
type Config struct {
	Dir string
	// Budget is the total size, in bytes, above which bundles are evicted. The default is that of blob.Config.
	Budget int64
	// Needed returns the digests of the bundles that are still needed. They are evicted last.
	Needed func() map[string]bool
	// Limit is the maximum size of a fetched bundle, in bytes. The default is that of blob.Config.
	Limit int64
	// Fetch reads a bundle from a node that holds it.
	Fetch func(ctx context.Context, node fsm.NodeID, digest string) (io.ReadCloser, error)
	// Others is blob.Config.Others.
	Others func() []fsm.NodeID
	// Near is blob.Config.Near.
	Near func(holders []fsm.NodeID) []fsm.NodeID
}

// Store stores bundles on this node's disk, as blobs with the suffix ".bundle".
type Store struct{ *blob.Store }

// Open creates the directory if necessary and removes partial files left by a crash.
func Open(cfg Config, log *slog.Logger) (*Store, error) {
	s, err := blob.Open(blob.Config{Dir: cfg.Dir, Suffix: ".bundle", Floor: time.Hour, Budget: cfg.Budget,
		Needed: cfg.Needed, Limit: cfg.Limit, Fetch: cfg.Fetch, Others: cfg.Others, Near: cfg.Near}, log)
	if err != nil {
		return nil, err
	}
	return &Store{s}, nil
}

// Open opens a local bundle and returns its size.
func (s *Store) Open(digest string) (io.ReadCloser, int64, error) {
	f, size, err := s.Store.Open(digest)
	if err != nil {
		return nil, 0, err // returning f would yield a non-nil interface
	}
	return f, size, nil
}

// Path returns the bundle's local file. If necessary, it first fetches the bundle from one of the holders.
func (s *Store) Path(ctx context.Context, digest string, holders []fsm.NodeID) (string, error) {
	return s.Store.Path(ctx, fsm.Blob{Digest: digest, Holders: holders})
}
