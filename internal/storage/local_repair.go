package storage

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"slices"
	"time"

	"github.com/shirou/gopsutil/v4/disk"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/runner"
)

// LocalRepairer finds and repairs this node's corrupt and missing blobs. Its three loops run on every node.
type LocalRepairer struct {
	stores        map[fsm.BlobKind]Store
	state         func() *fsm.State
	history       *history.Store
	hasSpace      func(bytes int64) bool
	scrubInterval time.Duration
	scrubFile     string // stores the time at which the last scrub ended
	logRetention  time.Duration
	rate          int64 // bytes per second
	corrupt       corruptBlobs
	refetchFailed chan struct{} // signals that a corrupt blob was deleted but could not be downloaded again
	log           *slog.Logger
}

// NewLocalRepairer returns the repairer of this node's stores.
func (s *Storage) NewLocalRepairer() *LocalRepairer {
	return &LocalRepairer{
		stores: s.stores(), state: s.deps.State, hasSpace: s.hasSpace, logRetention: s.cfg.Logs.Retention,
		history:       s.History,
		scrubInterval: s.cfg.Repair.ScrubInterval, scrubFile: s.scrubFile(), rate: s.cfg.Repair.Rate / 4,
		corrupt: s.corrupt, refetchFailed: make(chan struct{}, 1), log: s.log.With("part", "scrub"),
	}
}

// corruptBlobs is the queue of blobs that failed verification while another node was reading them.
type corruptBlobs chan corruptBlob

type corruptBlob struct {
	store  fsm.BlobKind
	digest string
}

// add never blocks. If the queue is full, the next read of the blob reports it again.
func (c corruptBlobs) add(store fsm.BlobKind, digest string) {
	select {
	case c <- corruptBlob{store, digest}:
	default:
	}
}

// RepairCorrupt repairs the blobs that failed verification during a read, until ctx is done.
func (r *LocalRepairer) RepairCorrupt(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case b := <-r.corrupt:
			r.verify(ctx, b.store, b.digest)
		}
	}
}

// verify checks a blob's digest. A corrupt blob is deleted and downloaded again. If the download fails, RefetchMissing
// retries it.
func (r *LocalRepairer) verify(ctx context.Context, kind fsm.BlobKind, digest string) {
	if err := r.stores[kind].Verify(ctx, digest, -1); !errors.Is(err, blob.ErrCorrupt) {
		return
	}
	r.log.Warn("blob is corrupt on this disk; fetching it again", "kind", kind, "digest", digest)
	if err := r.refetch(ctx, kind, digest); err != nil {
		r.log.Warn("cannot replace a corrupt blob; will retry", "kind", kind, "digest", digest, "error", err)
		select {
		case r.refetchFailed <- struct{}{}:
		default: // a retry is already pending
		}
	}
}

// refetch downloads a blob from another holder.
func (r *LocalRepairer) refetch(ctx context.Context, kind fsm.BlobKind, digest string) error {
	b, _ := findBlob(r.state(), kind, digest) // without recorded holders, Path asks every node
	_, err := r.stores[kind].Path(ctx, b)
	return err
}

const (
	// maxRefetchInterval is the longest time between two checks for missing blobs. A check is cheap, because it only
	// tests whether files exist.
	maxRefetchInterval = 10 * time.Minute

	// refetchRetryDelay is the wait after a corrupt blob could not be replaced. This node may not have applied the entry
	// that lists the blob's holders yet, or the other holder may be restarting.
	refetchRetryDelay = 5 * time.Second
)

// RefetchMissing periodically downloads the blobs that this node should hold according to the state, but does not. These
// are blobs that were corrupt while the other holder was down, were deleted by hand, or were evicted from a disk that
// now has space again. It runs until ctx is done.
func (r *LocalRepairer) RefetchMissing(ctx context.Context) error {
	ticker := time.NewTicker(min(r.scrubInterval, maxRefetchInterval))
	defer ticker.Stop()
	var retry <-chan time.Time
	archivedAt := time.Now()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.refetchFailed:
			retry = time.After(refetchRetryDelay)
		case <-retry:
			retry = nil
			r.refetchAll(ctx, time.Now())
			r.refetchArchived(ctx)
		case <-ticker.C:
			r.refetchAll(ctx, time.Now())
			if time.Since(archivedAt) >= r.scrubInterval { // there can be millions
				archivedAt = time.Now()
				r.refetchArchived(ctx)
			}
		}
	}
}

// refetchAll makes one pass of RefetchMissing. It skips blobs that are in the bucket, which needs no second copy.
func (r *LocalRepairer) refetchAll(ctx context.Context, now time.Time) {
	state := r.state()
	r.refetchEach(ctx, state, state.Blobs(), now)
}

// refetchArchived is refetchAll for the blobs of archived builds.
func (r *LocalRepairer) refetchArchived(ctx context.Context) {
	state := r.state()
	view := r.history.View(ctx, state)
	r.refetchEach(ctx, state, archivedBlobs(view, history.BlobFilter{}, r.logRetention), time.Now())
	if view.Err() != nil && ctx.Err() == nil {
		r.log.Warn("cannot check for missing blobs of archived builds", "error", view.Err())
	}
}

func (r *LocalRepairer) refetchEach(ctx context.Context, state *fsm.State, blobs iter.Seq2[fsm.BlobRef, fsm.Blob], now time.Time) {
	limiter := newLimiter(r.rate)
	for ref, b := range blobs {
		store := r.stores[ref.Kind.Store()]
		if !slices.Contains(b.Holders, store.self) || slices.ContainsFunc(b.Holders, fsm.NodeID.IsBucket) ||
			store.Has(b.Digest) || expired(state, ref, r.logRetention, now) {
			continue
		}
		if used, budget := store.Size(); used+b.Size > budget || !r.hasSpace(b.Size) {
			continue // it would evict blobs that were used more recently
		}
		if waitBytes(ctx, limiter, b.Size) != nil {
			return
		}
		switch _, err := store.Path(ctx, b); {
		case ctx.Err() != nil:
			return
		case err == nil:
			r.log.Info("restored a missing blob", "kind", ref.Kind, "digest", b.Digest)
		case errors.Is(err, blob.ErrGone), errors.Is(err, blob.ErrNotFound):
			r.log.Debug("no other holder has a missing blob", "kind", ref.Kind, "digest", b.Digest, "error", err)
		default:
			r.log.Warn("cannot restore a missing blob; will retry", "kind", ref.Kind, "digest", b.Digest, "error", err)
		}
	}
}

// expired reports whether a blob is past its retention. The state can still refer to such a blob.
func expired(state *fsm.State, ref fsm.BlobRef, logRetention time.Duration, now time.Time) bool {
	j, ok := state.Job(ref.Job)
	if ref.Kind == fsm.BlobCheckpoint {
		return !ok || len(j.KeptCheckpoints(now)) == 0
	}
	if !ok || ref.N < 1 || ref.N > len(j.Attempts) {
		return false
	}
	a := &j.Attempts[ref.N-1]
	switch ref.Kind {
	case fsm.BlobLog:
		return now.Sub(a.EndedAt) > logRetention
	case fsm.BlobArchive:
		return a.Artifacts != nil && state.Expired(ref.Job, a.Artifacts, now)
	}
	return false
}

// hasSpace reports whether disk usage would stay below the low watermark after writing the given number of bytes.
func (s *Storage) hasSpace(bytes int64) bool { return bytes <= s.spaceBelow(s.cfg.Watermarks.Low) }

// spaceBelow returns the number of bytes that can be written before disk usage reaches mark. It is negative if usage is
// above mark.
func (s *Storage) spaceBelow(mark runner.Watermark) int64 {
	usage, err := disk.Usage(s.dir)
	if err != nil {
		return -1 // a disk that cannot be measured cannot be written to either
	}
	if mark.Percent > 0 {
		return min(int64(usage.Free), int64(usage.Total/100*uint64(mark.Percent))-int64(usage.Used))
	}
	return int64(usage.Free) - mark.Free
}
