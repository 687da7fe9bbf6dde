package storage

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/atomicfile"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

// Scrub verifies all local blobs once per scrub interval and repairs the corrupt ones, because disks can corrupt data
// silently. It runs until ctx is done.
func (r *LocalRepairer) Scrub(ctx context.Context) error {
	last, err := r.loadLastScrub(time.Now())
	if err != nil {
		r.log.Warn("cannot read the time of the last scrub", "error", err)
	}
	for backoff.Sleep(ctx, time.Until(last.Add(r.scrubInterval))) {
		for kind := range r.stores {
			r.scrubStore(ctx, kind)
		}
		if ctx.Err() != nil {
			break
		}
		last = time.Now()
		if err := r.saveLastScrub(last); err != nil {
			r.log.Warn("cannot save the time of the last scrub", "error", err)
		}
	}
	return nil
}

func (r *LocalRepairer) scrubStore(ctx context.Context, kind fsm.BlobKind) {
	list, err := r.stores[kind].List()
	if err != nil {
		r.log.Warn("cannot list blobs to scrub", "kind", kind, "error", err)
		return
	}
	limiter := newLimiter(r.rate)
	for _, b := range list {
		if waitBytes(ctx, limiter, b.Size) != nil {
			return
		}
		if r.verify(ctx, kind, b.Digest); ctx.Err() != nil {
			return
		}
	}
}

func (s *Storage) scrubFile() string { return filepath.Join(s.dir, "scrubbed") }

// loadLastScrub returns the time at which the last scrub ended. The time is kept on disk, because otherwise a node that
// restarts daily would never scrub. If the time is unknown or in the future, loadLastScrub saves and returns now.
func (r *LocalRepairer) loadLastScrub(now time.Time) (time.Time, error) {
	text, err := os.ReadFile(r.scrubFile)
	if err == nil {
		var last time.Time
		if last, err = time.Parse(time.RFC3339Nano, string(text)); err == nil && !last.After(now) {
			return last, nil
		}
	}
	if errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	return now, errors.Join(err, r.saveLastScrub(now))
}

func (r *LocalRepairer) saveLastScrub(t time.Time) error {
	return atomicfile.Write(r.scrubFile, []byte(t.UTC().Format(time.RFC3339Nano)))
}
