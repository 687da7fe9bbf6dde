package storage

import (
	"slices"
	"time"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
)

// sparedFor is how long after their last use a full disk does not evict logs and artifacts. Unlike a cache, they cannot
// be rebuilt, and the other copy may be lost or on a disk that is full too.
const sparedFor = 24 * time.Hour

// withoutArtifacts removes the unexpired artifacts from a list of the archive store's blobs. On a voter,
// it also removes the blobs that are newer than the state, which lags after a restart.
func withoutArtifacts(blobs []blob.Info, state *fsm.State, voter bool) []blob.Info {
	artifacts := make(map[string]bool)
	for ref, b := range state.Blobs() {
		if ref.Kind == fsm.BlobArchive && !expired(state, ref, 0, state.Now()) {
			artifacts[b.Digest] = true
		}
	}
	return slices.DeleteFunc(blobs, func(b blob.Info) bool {
		return artifacts[b.Digest] || voter && b.UsedAt.After(state.Now())
	})
}
