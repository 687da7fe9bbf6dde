package blob

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// Pin protects a blob from eviction until unpin is called. The blob need not exist yet. Calling unpin more than once
// is safe.
func (s *Store) Pin(digest string) (unpin func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pinned[digest]++
	done := false
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if done {
			return
		}
		done = true
		if s.pinned[digest]--; s.pinned[digest] == 0 {
			delete(s.pinned, digest)
		}
	}
}

// Free evicts the least recently used blobs until it has freed the given number of bytes or nothing is evictable. It
// returns the bytes freed. Use it when the disk is filling up.
func (s *Store) Free(bytes int64) (int64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	list, err := s.list()
	if err != nil {
		return 0, err
	}
	firstRecent := slices.IndexFunc(list, func(b Info) bool { return time.Since(b.UsedAt) < s.cfg.Spared })
	if firstRecent < 0 {
		firstRecent = len(list)
	}
	evictable := list[:firstRecent]
	if s.cfg.Unspared != nil {
		evictable = slices.Concat(evictable, s.cfg.Unspared(list[firstRecent:]))
	}
	return s.removeOldest(evictable, bytes, "")
}

// Expire evicts the blobs last used before the given time, except pinned ones.
func (s *Store) Expire(before time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	list, err := s.list()
	if err != nil {
		return fmt.Errorf("list blobs: %w", err)
	}
	expired := slices.IndexFunc(list, func(b Info) bool { return !b.UsedAt.Before(before) })
	if expired < 0 {
		expired = len(list)
	}
	_, err = s.removeOldest(list[:expired], math.MaxInt64, "")
	return err
}

// evict brings the store back within its budget after the blob keep, of the given size, was added. It logs errors.
// It lists the directory only if the size estimate exceeds the budget.
func (s *Store) evict(keep string, bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.bytes += DiskUsage(bytes); s.bytes <= s.cfg.Budget {
		return
	}
	list, err := s.list()
	if err != nil {
		s.log.Warn("cannot list blobs", "error", err)
		return
	}
	s.bytes = totalSize(list)
	freed, err := s.removeOldest(list, s.bytes-s.cfg.Budget, keep)
	if s.bytes -= freed; err != nil {
		s.log.Warn("cannot evict old blobs", "error", err)
	}
}

func totalSize(list []Info) (total int64) {
	for _, b := range list {
		total += DiskUsage(b.Size)
	}
	return total
}

// DiskUsage estimates the disk space of a file. Even a small file uses one block.
func DiskUsage(bytes int64) int64 { return max(bytes, 4<<10) }

// removeOldest evicts blobs from the front of list until the given number of bytes is freed. It evicts a blob only if
// none of a lower rank remains. The caller must hold s.mu.
func (s *Store) removeOldest(list []Info, bytes int64, keep string) (freed int64, err error) {
	if len(list) == 0 || bytes <= 0 {
		return 0, nil
	}
	ranks := s.ranks(list)
	slices.SortStableFunc(list, func(a, b Info) int { return ranks[a.Digest] - ranks[b.Digest] })

	var deferred int64 // the size of the blobs that can be rebuilt, but not evicted yet
	for _, b := range list {
		rank := ranks[b.Digest]
		if freed >= bytes || rank >= 0 && freed+deferred >= bytes {
			break
		}

		if b.Digest == keep || s.inUse(b) {
			if rank < 0 {
				deferred += DiskUsage(b.Size)
			}
			continue
		}

		if rmErr := os.Remove(s.path(b.Digest)); rmErr != nil {
			err = errors.Join(err, rmErr)
			continue
		}
		freed += b.Size
		if s.cfg.Evicted != nil {
			s.cfg.Evicted(b.Digest, rank)
		}
	}
	return freed, err
}

// inUse reports whether a blob is pinned, waits for upload or was used within Config.Floor. The caller must hold s.mu.
func (s *Store) inUse(b Info) bool {
	_, waiting := s.waiting[b.Digest]
	recent := time.Since(b.UsedAt).Abs() < s.cfg.Floor+s.touchInterval()
	return waiting || recent || s.pinned[b.Digest] > 0
}

// RemoveUnused deletes a blob that List has returned, unless it is in use, or was used or stored again since.
func (s *Store) RemoveUnused(b Info) (removed bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if !s.Unchanged(b) || s.inUse(b) {
		return false, nil
	}

	if err := os.Remove(s.path(b.Digest)); err != nil {
		return false, fmt.Errorf("remove blob: %w", err)
	}
	s.bytes -= DiskUsage(b.Size)
	return true, nil
}

// ranks returns the ranks from Config.Rank or Config.Needed.
func (s *Store) ranks(list []Info) map[string]int {
	if s.cfg.Rank != nil {
		stored := make([]fsm.Blob, len(list))
		for i, b := range list {
			stored[i] = fsm.Blob{Digest: b.Digest, Size: DiskUsage(b.Size)}
		}
		return s.cfg.Rank(stored, s.cfg.Budget)
	}
	ranks := make(map[string]int)
	if s.cfg.Needed != nil {
		for digest, needed := range s.cfg.Needed() {
			if needed {
				ranks[digest] = 1
			}
		}
	}
	return ranks
}

func (s *Store) list() ([]Info, error) {
	entries, err := os.ReadDir(s.cfg.Dir)
	if err != nil {
		return nil, err
	}
	var list []Info
	for _, e := range entries {
		digest, ok := s.digestOf(filepath.Base(e.Name()))
		info, err := e.Info()
		if err != nil || !ok {
			continue
		}
		list = append(list, Info{digest, info.Size(), info.ModTime()})
	}
	slices.SortFunc(list, func(a, b Info) int { return a.UsedAt.Compare(b.UsedAt) })
	return list, nil
}

// Size returns the bytes stored, which may be a slight overestimate, and the budget.
func (s *Store) Size() (bytes, budget int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.bytes, s.cfg.Budget
}
