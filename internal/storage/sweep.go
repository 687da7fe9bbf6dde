package storage

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

// maxSweepInterval limits the time between two sweeps of a node's disk.
const maxSweepInterval = 10 * time.Minute

func (s *Storage) sweepInterval() time.Duration {
	return min(s.cfg.Bucket.SweepInterval, maxSweepInterval)
}

// SweepArchives periodically deletes this node's artifacts, caches and checkpoints that nothing needs any more. It runs
// until ctx is done.
func (s *Storage) SweepArchives(ctx context.Context) error {
	sweeper := sweeper{store: s.Archives.Store, order: &s.order}
	sweeper.ask = func(ctx context.Context, digests []string) (unneededFiles, error) {
		unneeded, err := unneededCall.OnLeader(ctx, s.deps.Peers, digests)
		if err != nil { // expected during an election, or from a leader of an earlier release
			s.log.Debug("cannot ask the leader for unneeded files", "error", err)
		}
		return unneeded, err
	}

	for backoff.Sleep(ctx, s.sweepInterval()) {
		deleted, err := sweeper.sweep(ctx)
		if err != nil {
			s.log.Warn("cannot delete unneeded artifacts, caches and checkpoints; will retry", "error", err)
		}
		if deleted > 0 {
			s.log.Info("deleted unneeded artifacts, caches and checkpoints", "files", deleted)
		}
	}
	return nil
}

// sweeper deletes the files that the leader does not need. It does not read this node's state, which may be stale or
// empty.
//
// An attempt stores a file before it reports it, and that file can equal an expired one. The first sweep therefore only
// marks a file. A later one deletes it, after all attempts that ran at the time of the mark have ended.
type sweeper struct {
	store  *blob.Store
	order  *evictionOrder // receives the unreserved files
	ask    func(ctx context.Context, digests []string) (unneededFiles, error)
	marked map[string]sweepMark // by digest
}

// sweepMark records that a file is unneeded. A use of the file cancels it.
type sweepMark struct {
	usedAt time.Time
	since  fsm.Token
}

func (s *sweeper) sweep(ctx context.Context) (deleted int, err error) {
	files, err := s.store.List()
	if err != nil {
		return 0, err
	}

	var unreserved []blob.Info
	previous := s.marked
	s.marked = make(map[string]sweepMark)
	for batch := range slices.Chunk(files, maxHeldDigests) {
		byDigest := make(map[string]blob.Info)
		for _, f := range batch {
			byDigest[f.Digest] = f
		}

		unneeded, askErr := s.ask(ctx, slices.Collect(maps.Keys(byDigest)))
		if askErr != nil {
			break
		}

		for _, digest := range unneeded.Unreserved {
			unreserved = append(unreserved, byDigest[digest])
		}

		for _, digest := range unneeded.Digests {
			f := byDigest[digest]
			mark, ok := previous[digest]
			if !ok || !mark.usedAt.Equal(f.UsedAt) || mark.since.Epoch != unneeded.Epoch {
				s.marked[digest] = sweepMark{f.UsedAt, fsm.Token{Epoch: unneeded.Epoch, Index: unneeded.Index}}
				continue
			}

			s.marked[digest] = mark
			if unneeded.OldestAttempt <= mark.since.Index {
				continue
			}

			removed, removeErr := s.store.RemoveUnused(f)
			err = errors.Join(err, removeErr)
			if removed {
				deleted++
			}
		}
	}

	s.order.unreserved.Store(&unreserved)
	return deleted, err
}
