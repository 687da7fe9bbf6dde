package storage

import (
	"context"
	"errors"
	"fmt"
	"io"

	"golang.org/x/time/rate"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
)

// Replicator copies local blobs to other holders when the leader requests a repair. All copies share one rate limit.
type Replicator struct {
	stores  map[fsm.BlobKind]Store
	limiter *rate.Limiter
}

// NewReplicator returns a replicator that sends at most [RepairConfig.Rate] bytes per second.
func (s *Storage) NewReplicator() Replicator {
	return Replicator{s.stores(), newLimiter(s.cfg.Repair.Rate)}
}

// Give implements api.BlobReplicator. It copies a blob to another node or to the bucket.
func (r Replicator) Give(ctx context.Context, kind fsm.BlobKind, digest string, to fsm.NodeID) error {
	store, ok := r.stores[kind.Store()]
	if !ok {
		return fmt.Errorf("%w: unknown kind %q", api.ErrNoBlob, kind)
	}
	if err := store.Verify(ctx, digest, -1); errors.Is(err, blob.ErrCorrupt) {
		return fmt.Errorf("%w: %w", api.ErrNoBlob, err) // never replicate a corrupt copy
	}
	f, size, err := store.Open(digest)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	body := rateLimitedReader{ctx, f, r.limiter}
	if to.IsBucket() {
		return store.uploadFrom(ctx, to, digest, body)
	}
	return store.peers.SendBlob(ctx, to, store.kind, digest, body, size)
}

// chunkSize is the size of the largest rate-limited read, and therefore the burst of each limiter.
const chunkSize = 256 << 10

func newLimiter(bytesPerSecond int64) *rate.Limiter {
	return rate.NewLimiter(rate.Limit(bytesPerSecond), chunkSize)
}

// waitBytes blocks until the limiter allows n bytes. Unlike WaitN, it accepts more than the limiter's burst.
func waitBytes(ctx context.Context, limiter *rate.Limiter, n int64) error {
	for ; n > 0; n -= chunkSize {
		if err := limiter.WaitN(ctx, int(min(n, chunkSize))); err != nil {
			return err
		}
	}
	return nil
}

type rateLimitedReader struct {
	ctx     context.Context
	r       io.Reader
	limiter *rate.Limiter
}

func (r rateLimitedReader) Read(p []byte) (int, error) {
	n, err := r.r.Read(p[:min(len(p), chunkSize)])
	if waitErr := r.limiter.WaitN(r.ctx, n); waitErr != nil {
		return n, waitErr
	}
	return n, err
}
