package history

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

const (
	// reviewInterval is how often a node looks for files to delete.
	reviewInterval = time.Minute
	// unusedGrace is how long a file must be absent from the manifest before it is deleted. It covers the time from
	// writing a segment to committing it, and requests and backups that still read an older state.
	unusedGrace = 10 * time.Minute
	// lostAfter is how long the leader tries to fetch a segment before it marks the segment as lost.
	lostAfter = time.Minute
)

// Syncer keeps a node's segment files equal to the manifest. It runs on every node.
type Syncer struct {
	Store *Store
	State func() *fsm.State // empty on a node without the Raft log
	// Leader returns the digests of the leader's manifest.
	Leader func(ctx context.Context) ([]string, error)

	unusedSince map[string]time.Time
}

// Run fetches missing segments and deletes unused ones, until ctx is done.
func (s *Syncer) Run(ctx context.Context) error {
	var complete *fsm.Manifest
	reviewed := time.Now()
	for wait := time.Duration(0); backoff.Sleep(ctx, wait); {
		wait = checkInterval
		if time.Since(reviewed) >= reviewInterval {
			reviewed, complete = time.Now(), nil
			if err := s.Review(ctx, reviewed); err != nil && ctx.Err() == nil {
				s.Store.log.Warn("cannot check the files of the build history; will retry", "error", err)
			}
		}
		if m := s.State().Manifest(); m != complete {
			if err := s.Store.Load(ctx, m); err == nil {
				complete = m
			} else if wait = retryInterval; ctx.Err() == nil {
				s.Store.log.Warn("the build history is incomplete on this node; will retry", "error", err)
			}
		}
	}
	return nil
}

// Load fetches the missing segments of a manifest and loads their indexes, newest first. It continues after a
// failure, and returns the first error that concerns a segment that is not marked as lost.
func (s *Store) Load(ctx context.Context, m *fsm.Manifest) (first error) {
	listed := make(map[string]bool, len(m.Segments))
	for _, segment := range slices.Backward(m.Segments) {
		listed[segment.Digest] = true
		var err error
		if !s.files.Has(segment.Digest) {
			err = s.fetch(ctx, segment.Digest)
		}
		if err == nil {
			_, err = s.index(ctx, segment)
		}
		if first == nil && !segment.Lost {
			first = err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.indexes, func(digest string, _ *index) bool { return !listed[digest] })
	return first
}

// Review deletes the files that have been unused for unusedGrace. Only the leader can tell that a file is unused,
// because this node's state may be behind.
func (s *Syncer) Review(ctx context.Context, now time.Time) error {
	digests, err := s.Leader(ctx)
	if err != nil {
		s.Store.log.Debug("cannot get the history manifest from the leader", "error", err)
		return nil
	}
	used := make(map[string]bool)
	for _, segment := range s.State().Manifest().Segments {
		used[segment.Digest] = true
	}
	for _, digest := range digests {
		used[digest] = true
	}
	files, err := s.Store.files.List()
	if err != nil {
		return err
	}
	previous := s.unusedSince
	s.unusedSince = make(map[string]time.Time)
	for _, f := range files {
		if used[f.Digest] {
			continue
		}
		since, known := previous[f.Digest]
		if !known {
			since = now
		}
		// A leader that retries a proposal writes the same file again, which renews UsedAt.
		if now.Sub(since) < unusedGrace || now.Sub(f.UsedAt) < unusedGrace {
			s.unusedSince[f.Digest] = since
		} else if err := s.Store.files.Remove(f.Digest); err != nil {
			return err
		}
	}
	return nil
}

// MarkLost marks the segments that the leader has failed to fetch for lostAfter, so that reads of the rest of the
// history succeed. It clears the mark if the file returns. missingSince is updated for the next call.
func (a *Archiver) MarkLost(ctx context.Context, missingSince map[string]time.Time) error {
	store, now := a.cfg.Store, a.cfg.Now()
	for _, s := range a.cfg.State().Manifest().Segments {
		lost := false
		if store.files.Has(s.Digest) || !s.Lost && store.fetch(ctx, s.Digest) == nil {
			delete(missingSince, s.Digest)
		} else {
			missingSince[s.Digest] = cmp.Or(missingSince[s.Digest], now)
			lost = s.Lost || now.Sub(missingSince[s.Digest]) >= lostAfter
		}
		if lost == s.Lost {
			continue
		}
		if _, err := a.propose(ctx, fsm.ChangeHistory{Mark: &fsm.MarkSegment{Digest: s.Digest, Lost: lost}}); err != nil {
			return err
		}
		if lost {
			a.cfg.Log.Error("no reachable node has a history segment; its builds are hidden until the file is back",
				"file", store.path(s.Digest), "builds", s.Remaining(), "first", s.First, "last", s.Last)
		}
	}
	return nil
}
