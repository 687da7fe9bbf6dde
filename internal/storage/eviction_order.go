package storage

import (
	"slices"
	"time"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
)

// The classes in which a store of archives evicts its files, lowest first. Within a class, the ranks of
// fsm.State.EvictionRanks apply.
const (
	rankCache      = -100          // also the checkpoints of finished builds
	rankForkExcess = rankCache + 1 // before the caches in the shares of trusted builds
	rankExpired    = 0             // an archived build may have the same file, which only the sweep can tell
	rankArtifact   = 1             // also the checkpoints of unfinished builds

	// forkShare is the percentage of the store up to which the artifacts of forks displace the files of other builds.
	forkShare = 25
)

// evictionOrder ranks caches before artifacts. The store's lock guards it.
type evictionOrder struct {
	marked map[string]bool // the results of hasCacheMarker, by digest
}

// ranks implements blob.Config.Rank. A file that is not known to be a cache counts as an unexpired artifact, because
// the state has no archived builds and is empty on a non-voter.
func (o *evictionOrder) ranks(store *blob.Store, state *fsm.State, stored []fsm.Blob, budget int64) map[string]int {
	ranks := state.EvictionRanks(stored, budget)
	uses := fileUses(state)
	marked := make(map[string]bool)

	var forkBytes int64
	for _, b := range slices.Backward(stored) {
		isMarked, known := o.marked[b.Digest]
		if !known {
			isMarked = hasCacheMarker(store, b.Digest)
		}
		marked[b.Digest] = isMarked

		switch use := uses[b.Digest]; {
		case use == useFork && forkBytes*100 >= budget*forkShare:
			ranks[b.Digest] = rankForkExcess
		case use == useFork:
			forkBytes += b.Size
			ranks[b.Digest] += rankArtifact
		case use == useExpired:
			ranks[b.Digest] = rankExpired
		case use == useCache, use == useUnknown && isMarked:
			ranks[b.Digest] += rankCache
		default:
			ranks[b.Digest] += rankArtifact
		}
	}

	o.marked = marked
	return ranks
}

// fileUse is a kind of reference to a file. If a file has several, the highest counts.
type fileUse int

const (
	useUnknown fileUse = iota
	useCache
	useExpired
	useFork    // like useTrusted, for a fork
	useTrusted // an unexpired artifact, or a checkpoint of an unfinished build
)

func fileUses(state *fsm.State) map[string]fileUse {
	uses := make(map[string]fileUse)
	for c := range state.Caches() { // those from older releases have no marker
		uses[c.Blob.Digest] = useCache
	}

	for ref, b := range state.Blobs() {
		if ref.Kind != fsm.BlobArchive && ref.Kind != fsm.BlobCheckpoint {
			continue
		}

		use := useTrusted
		switch build, _ := state.Build(ref.Job.Build); {
		case ref.Kind == fsm.BlobCheckpoint && build.Status.Terminal():
			use = useCache
		case expired(state, ref, 0, state.Now()):
			use = useExpired
		case state.Trust(build) == fsm.TrustFork:
			use = useFork
		}
		uses[b.Digest] = max(uses[b.Digest], use)
	}
	return uses
}

// recordEviction implements blob.Config.Evicted.
func (s *Storage) recordEviction(digest string, rank int) {
	if rank < rankArtifact {
		return
	}

	s.log.Warn("evicted artifacts that have not expired; raise --keep-files or free disk space", "digest", digest)
	if now := time.Now(); now.Sub(s.ArtifactsEvictedAt()) > time.Minute { // each change is gossiped
		s.evictedAt.Store(&now)
		s.deps.OnArtifactsEvicted()
	}
}

// ArtifactsEvictedAt returns when this process last evicted unexpired artifacts, or the zero time.
func (s *Storage) ArtifactsEvictedAt() time.Time {
	if at := s.evictedAt.Load(); at != nil {
		return *at
	}
	return time.Time{}
}
