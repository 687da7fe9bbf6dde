package storage

import (
	"slices"
	"time"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/checkpoint"
)

// sparedFor is how long after their last use a full disk does not evict logs and artifacts. Unlike a cache, they cannot
// be rebuilt, and the other copy may be lost or on a disk that is full too.
const sparedFor = 24 * time.Hour

// expendable returns those of the archive store's blobs that are known to be caches, checkpoints or expired artifacts.
// It recognizes the first two by their contents, because the state has no archived builds and is empty on a non-voter.
func expendable(blobs []blob.Info, store *blob.Store, state *fsm.State) []blob.Info {
	needed := make(map[string]bool) // has a key for every artifact in the state
	for ref, b := range state.Blobs() {
		if ref.Kind == fsm.BlobArchive {
			needed[b.Digest] = needed[b.Digest] || !expired(state, ref, 0, state.Now())
		}
	}
	caches := make(map[string]bool) // those from older releases have no marker
	for c := range state.Caches() {
		caches[c.Blob.Digest] = true
	}
	return slices.DeleteFunc(blobs, func(b blob.Info) bool {
		if isNeeded, isArtifact := needed[b.Digest]; isArtifact {
			return isNeeded || b.UsedAt.After(state.Now()) // a lagging state may lack a newer job with the same files
		}
		return !caches[b.Digest] && !hasCacheMarker(store, b.Digest)
	})
}

// hasCacheMarker reports whether a file starts like a cache or a checkpoint.
func hasCacheMarker(store *blob.Store, digest string) bool {
	return store.HasPrefix(digest, archive.CacheMarker) || store.HasPrefix(digest, checkpoint.Magic)
}
