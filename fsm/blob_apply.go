package fsm

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

func (tx *txn) setBlobHolders(c *SetBlobHolders) error {
	if c.Digest == "" || len(c.Holders) == 0 {
		return fmt.Errorf("%w: a blob requires a digest and at least one holder", ErrInvalid)
	}
	switch c.Ref.Kind {
	case BlobCache:
		key := nameKey(c.Ref.Repo, c.Ref.Scope, c.Ref.Key)
		if old, ok := tx.caches.Get(key); ok && old.Blob.Digest == c.Digest {
			next := *old
			next.Blob.Holders = slices.Clone(c.Holders)
			tx.caches.Insert(key, &next)
		}
		tx.setResultHolders(c)
	case BlobBundle:
		if old, ok := tx.builds.Get(c.Ref.Job.Build.key()); ok {
			next := *old
			if next.Commit, ok = old.Commit.withBundleHolders(c.Digest, c.Holders); ok {
				tx.putBuild(&next)
			}
		}
		if tx.version >= stateversion.Replacement {
			tx.setScheduleHolders(c)
		}
	case BlobLog, BlobArchive:
		tx.setAttemptHolders(c)
	case BlobCheckpoint:
		tx.setCheckpointHolders(c)
	default:
		return fmt.Errorf("%w: unknown blob kind %q", ErrInvalid, c.Ref.Kind)
	}
	return nil
}

// setScheduleHolders updates the holders of the bundle in every schedule that builds from it.
func (tx *txn) setScheduleHolders(c *SetBlobHolders) {
	var found []*Schedule
	it := tx.schedules.Root().Iterator()
	for _, s, ok := it.Next(); ok; _, s, ok = it.Next() {
		if commit, ok := s.Commit.withBundleHolders(c.Digest, c.Holders); ok {
			next := *s
			next.Commit = commit
			found = append(found, &next)
		}
	}
	for _, next := range found {
		tx.schedules.Insert(scheduleKey(next.Repo, next.Branch, &next.Spec), next)
	}
}

func (tx *txn) setAttemptHolders(c *SetBlobHolders) {
	j, ok := tx.jobs.Get(c.Ref.Job.key())
	if !ok || c.Ref.N < 1 || c.Ref.N > len(j.Attempts) {
		return
	}
	next := *j
	next.Attempts = slices.Clone(j.Attempts)
	a := &next.Attempts[c.Ref.N-1]
	switch {
	case c.Ref.Kind == BlobLog && a.Log != nil && a.Log.Digest == c.Digest:
		log := *a.Log
		log.Holders = slices.Clone(c.Holders)
		a.setLog(log)
	case c.Ref.Kind == BlobArchive && a.Artifacts != nil && a.Artifacts.Archive.Digest == c.Digest:
		artifacts := *a.Artifacts
		artifacts.Archive.Holders = slices.Clone(c.Holders)
		a.Artifacts = &artifacts
	default:
		return
	}
	tx.putJob(&next)
}
