package storage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/storage/replication"
)

// Copy makes a second copy of a local file and returns its holder. It uploads the file to the bucket. If there is no
// bucket or the upload fails, it sends the file to the first other node that accepts it. The holder is empty if no
// other node is available.
func (s Store) Copy(ctx context.Context, b fsm.Blob) (fsm.NodeID, error) {
	var errs []error
	if s.bucket != nil {
		id, err := s.upload(ctx, b)
		if err == nil || ctx.Err() != nil {
			return id, err
		}
		errs = append(errs, err)
	}
	for _, id := range s.nodes(b.Digest) {
		err := s.sendTo(ctx, id, b)
		if err == nil || ctx.Err() != nil {
			return id, err
		}
		errs = append(errs, err)
	}
	return "", errors.Join(errs...)
}

// holderTimeout is how long Replicate waits for a recorded holder to confirm its copy.
const holderTimeout = 3 * time.Second

// Replicate makes sure that a file has its copies now, as far as other nodes are available, and returns their holders.
// The file must be on this node or on some other. If it is not, the error matches api.ErrNoBlob.
func (s Store) Replicate(ctx context.Context, b fsm.Blob) ([]fsm.NodeID, error) {
	recorded := make(map[fsm.NodeID][]string)
	for _, id := range s.nodes(b.Digest) {
		if slices.Contains(b.Holders, id) {
			recorded[id] = []string{b.Digest}
		}
	}
	found := make(map[string][]fsm.NodeID)
	limited, cancel := context.WithTimeout(ctx, holderTimeout)
	defer cancel()
	_, _ = s.ask(limited, recorded, found) // a node that does not respond is no holder
	others := found[b.Digest]
	if len(others) >= replication.Copies {
		return others, nil
	}
	if !s.Has(b.Digest) {
		if _, err := s.Path(ctx, b); err != nil {
			return nil, err
		}
	}
	if len(others) == 0 {
		second, err := s.Copy(ctx, b)
		if err != nil {
			return nil, err
		}
		if second != "" {
			others = append(others, second)
		}
	}
	return append([]fsm.NodeID{s.self}, others...), nil
}

// sendTo copies a local file to another holder, without a rate limit.
func (s Store) sendTo(ctx context.Context, to fsm.NodeID, b fsm.Blob) error {
	return s.send(ctx, to, b.Digest, rate.NewLimiter(rate.Inf, 0))
}

// send copies a local file to another node or to the bucket.
func (s Store) send(ctx context.Context, to fsm.NodeID, digest string, limiter *rate.Limiter) error {
	defer s.Pin(digest)()
	f, size, err := s.Store.Open(digest)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	body := rateLimitedReader{ctx, f, limiter}
	if to.IsBucket() {
		return s.uploadFrom(ctx, to, digest, body)
	}
	return s.peers.Put(ctx, to, kinds[s.kind].route+digest, body, size)
}

// resend copies an older file for a repair or a handoff. It never sends a corrupt copy, and all such transfers share
// one rate limit. It returns blob.ErrNotFound if this node has no good copy.
func (s *Storage) resend(ctx context.Context, kind fsm.BlobKind, digest string, to fsm.NodeID) error {
	store, ok := s.stores()[kind.Store()]
	if !ok {
		return fmt.Errorf("%w: unknown kind %q", blob.ErrNotFound, kind)
	}
	if err := store.Verify(ctx, digest, -1); errors.Is(err, blob.ErrCorrupt) {
		return fmt.Errorf("%w: %w", blob.ErrNotFound, err)
	}
	return store.send(ctx, to, digest, s.limiter)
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
