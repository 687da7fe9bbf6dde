package storage

// This file orders the stored files among the other data that a full disk evicts, such as images and mirrors.

import (
	"maps"
	"slices"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/diskusage"
)

// EvictableFiles is a store as the disk monitor sees it.
type EvictableFiles struct {
	Store
	// replaceable returns the digests of those files whose eviction loses no data. If it is nil, there are none.
	replaceable func([]blob.Info) map[string]bool
}

// List is like blob.Store.List, but a file whose eviction loses data has the time of diskusage.EvictLast.
func (e EvictableFiles) List() ([]blob.Info, error) {
	files, err := e.Store.List()
	if err != nil || e.bucket != nil {
		return files, err
	}

	var replaceable map[string]bool
	if e.replaceable != nil {
		replaceable = e.replaceable(files)
	}

	for i, f := range files {
		if !replaceable[f.Digest] {
			files[i].UsedAt = diskusage.EvictLast(f.UsedAt)
		}
	}
	return files, nil
}

// EvictableLogs returns the sealed logs.
func (s *Storage) EvictableLogs() EvictableFiles { return EvictableFiles{Store: s.SealedLogs.Store} }

// EvictableArchives returns the caches, checkpoints and artifacts.
func (s *Storage) EvictableArchives() EvictableFiles {
	return EvictableFiles{s.Archives, func(files []blob.Info) map[string]bool {
		return s.order.replaceable(s.Archives.Store, s.deps.State(), files)
	}}
}

// replaceable returns the digests of the files that are no artifacts, or that are evicted like caches.
func (o *evictionOrder) replaceable(store *blob.Store, state *fsm.State, files []blob.Info) map[string]bool {
	digests := make(map[string]bool)
	maps.Copy(digests, o.stillUnreserved(store, state))

	for _, f := range expendable(slices.Clone(files), store, state) {
		digests[f.Digest] = true
	}
	return digests
}
