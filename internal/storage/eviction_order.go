package storage

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
)

// The classes in which a store of archives evicts its files, lowest first. Within a class, the ranks of
// fsm.State.EvictionRanks apply.
const (
	rankCache      = -100          // also the checkpoints of finished builds, and old artifacts without an expiry
	rankForkExcess = rankCache + 1 // before the caches in the shares of trusted builds
	rankExpired    = 0             // an archived build may have the same file, which only the sweep can tell
	rankArtifact   = 1             // also the checkpoints of unfinished builds

	// forkShare is the percentage of the store up to which the artifacts of forks displace the files of other builds.
	forkShare = 25
)

// reservedFor is how long after their build artifacts without an expiry displace caches. They last as long as the build,
// so without a limit they would fill the store, and every new cache would be evicted at once.
const reservedFor = 30 * 24 * time.Hour

// reservedFiles returns the digests in a state that displace caches: the files of unfinished builds, artifacts until
// their expiry, and those without an expiry for reservedFor.
func reservedFiles(state *fsm.State, now time.Time) map[string]bool {
	reserved := state.Needed()
	for b := range state.Builds(0) {
		isRecent := now.Sub(state.CorrectedTime(b.EndedAt)) <= reservedFor

		for j := range state.Jobs(b.ID) {
			for i := range j.Attempts {
				if a := j.Attempts[i].Artifacts; a != nil && (a.ExpireAt.After(now) || a.ExpireAt.IsZero() && isRecent) {
					reserved[a.Archive.Digest] = true
				}
			}
		}
	}
	return reserved
}

// evictionOrder ranks caches before artifacts.
type evictionOrder struct {
	marked map[string]bool // the results of hasCacheMarker, by digest; guarded by the store's lock

	// unreserved is from the last sweep, because only the leader reads the expiry of archived artifacts.
	unreserved atomic.Pointer[[]blob.Info]
}

// stillUnreserved returns the unreserved files of the last sweep that have no newer use or reference.
func (o *evictionOrder) stillUnreserved(store *blob.Store, state *fsm.State) map[string]bool {
	files := o.unreserved.Load()
	if files == nil {
		return nil
	}

	reserved := reservedFiles(state, state.Now())
	unreserved := make(map[string]bool)
	for _, f := range *files {
		unreserved[f.Digest] = !reserved[f.Digest] && store.Unchanged(f)
	}
	return unreserved
}

// ranks implements blob.Config.Rank. A file that is not known to be a cache counts as an unexpired artifact, because
// the state has no archived builds and is empty on a non-voter.
func (o *evictionOrder) ranks(store *blob.Store, state *fsm.State, stored []fsm.Blob, budget int64) map[string]int {
	ranks := state.EvictionRanks(stored, budget)
	uses := fileUses(state)
	unreserved := o.stillUnreserved(store, state)
	marked := make(map[string]bool)

	var forkBytes int64
	for _, b := range slices.Backward(stored) {
		isMarked, known := o.marked[b.Digest]
		if !known {
			isMarked = hasCacheMarker(store, b.Digest)
		}
		marked[b.Digest] = isMarked

		switch use := uses[b.Digest]; {
		case use == useCache, use == useUnknown && isMarked, unreserved[b.Digest]:
			ranks[b.Digest] += rankCache
		case use == useFork && forkBytes*100 >= budget*forkShare:
			ranks[b.Digest] = rankForkExcess
		case use == useFork:
			forkBytes += b.Size
			ranks[b.Digest] += rankArtifact
		case use == useExpired:
			ranks[b.Digest] = rankExpired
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
