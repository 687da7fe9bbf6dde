package storage

import (
	"context"
	"hash/maphash"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/lib/errmark"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/internal/peer"
)

// unneededCall asks the leader which of some files in a store of archives can be deleted.
var unneededCall = peer.Call[[]string, unneededFiles]{Path: "/node/v1/unneeded", Timeout: time.Minute}

// maxUnsettled is the jump of the clock that pauses the sweeps, because the state then hides reusable results.
// It is more than the downtime of a host that is off every night and weekend.
const maxUnsettled = 10 * 24 * time.Hour

// unneededFiles is the response of unneededCall.
type unneededFiles struct {
	Digests []string `json:"digests"`
	// Unreserved lists the needed files that may be evicted like caches; see reservedFiles.
	Unreserved []string `json:"unreserved,omitempty"`
	// Epoch and Index identify the state that does not need the files.
	Epoch uint64 `json:"epoch"`
	Index uint64 `json:"index"`
	// OldestAttempt is a log index. All attempts that were placed before it have ended.
	OldestAttempt uint64 `json:"oldest_attempt"`
}

func (s *Storage) serveUnneeded(ctx context.Context, digests []string) (unneededFiles, error) {
	if err := s.deps.Cluster.VerifyLeader(ctx); err != nil {
		return unneededFiles{}, errmark.With(err, peer.ErrUnavailable)
	}

	unneeded, err := s.unneeded(ctx, s.deps.State(), digests, time.Now())
	if err != nil && ctx.Err() == nil {
		s.log.Warn("cannot find the unneeded files; will retry", "error", err)
	}
	return unneeded, err
}

// unneeded selects the digests to which neither the state nor an archived build has an unexpired reference.
func (s *Storage) unneeded(
	ctx context.Context, state *fsm.State, digests []string, now time.Time,
) (unneededFiles, error) {
	if !mayDelete(state, now) || state.Manifest().LostBuilds() > 0 { // a lost build can refer to any file, and may return
		return unneededFiles{}, nil
	}

	if s.deps.Clock != nil {
		now = s.deps.Clock.Settled()
	}
	if state.Now().Sub(now) > maxUnsettled {
		return unneededFiles{}, nil
	}

	archived, err := s.archivedArtifacts(ctx, state, now)
	if err != nil {
		return unneededFiles{}, err
	}

	needed := neededFiles(state, now)
	reserved := reservedFiles(state, now)
	files := unneededFiles{Epoch: state.Epoch(), Index: state.Index(), OldestAttempt: oldestAttempt(state)}
	for _, digest := range digests {
		switch {
		case !needed[digest] && !archived.unexpired.mayHave(digest):
			files.Digests = append(files.Digests, digest)
		case !reserved[digest] && !archived.reserved.mayHave(digest):
			files.Unreserved = append(files.Unreserved, digest)
		}
	}
	return files, nil
}

// neededFiles returns the digests to which the state has an unexpired reference.
func neededFiles(state *fsm.State, now time.Time) map[string]bool {
	needed := state.Needed()
	for b := range state.Builds(0) { // Blobs selects checkpoints by the state's time, which may have jumped
		for j := range state.Jobs(b.ID) {
			for _, c := range j.KeptCheckpoints(now) {
				needed[c.Blob.Digest] = true
			}
		}
	}

	for ref, b := range state.Blobs() {
		if ref.Kind.Store() == fsm.BlobArchive && !expired(state, ref, 0, now) {
			needed[b.Digest] = true
		}
	}
	return needed
}

// mayDelete reports whether a state is a reliable basis for deletions. An earlier version does not record an
// unconfirmed restore. A state whose time is ahead hides checkpoints and results that have not expired.
func mayDelete(state *fsm.State, now time.Time) bool {
	const maxSkew = 5 * time.Minute

	isConfirmed := state.Version() >= stateversion.SafeDefaults && state.UnconfirmedRestore() == ""
	return isConfirmed && state.Now().Sub(now) < maxSkew
}

// oldestAttempt returns unneededFiles.OldestAttempt.
func oldestAttempt(state *fsm.State) uint64 {
	oldest := state.Index() + 1
	for j := range state.AllPlaced() {
		a, _ := j.Current()
		if a.Token.Epoch != state.Epoch() { // its index is of another log
			return 0
		}
		oldest = min(oldest, a.Token.Index)
	}
	return oldest
}

// artifactCache is the last result of archivedArtifacts, so that the requests of all nodes share a read of the history.
type artifactCache struct {
	sync.Mutex
	manifest *fsm.Manifest
	at       time.Time
	digests  archivedDigests
}

// archivedDigests holds the artifacts of archived builds.
type archivedDigests struct {
	unexpired digestSet
	reserved  digestSet // see reservedFiles
}

// archivedArtifacts returns at least the unexpired artifacts of archived builds.
func (s *Storage) archivedArtifacts(ctx context.Context, state *fsm.State, now time.Time) (archivedDigests, error) {
	c := &s.artifacts
	c.Lock()
	defer c.Unlock()

	if age := now.Sub(c.at); c.manifest == state.Manifest() && age >= 0 && age < s.sweepInterval()/2 {
		return c.digests, nil
	}

	view := s.History.View(ctx, state)
	filter := history.BlobFilter{Now: now, LogsSince: now}
	digests := archivedDigests{unexpired: newDigestSet(view.Blobs(filter))}

	filter.ArtifactsSince = now.Add(-reservedFor)
	digests.reserved = newDigestSet(view.Blobs(filter))
	if view.Err() != nil {
		return archivedDigests{}, view.Err()
	}

	c.manifest = state.Manifest()
	c.at = now.Round(0) // compare wall times, so that a corrected clock discards the result
	c.digests = digests
	return digests, nil
}

// digestSet stores hashes of digests. It may have a digest too many, but needs only 8 bytes for each.
type digestSet struct {
	seed   maphash.Seed
	hashes []uint64 // sorted
}

func newDigestSet(blobs iter.Seq2[fsm.BlobRef, fsm.Blob]) digestSet {
	set := digestSet{seed: maphash.MakeSeed()}
	for _, b := range blobs {
		set.hashes = append(set.hashes, maphash.String(set.seed, b.Digest))
	}

	slices.Sort(set.hashes)
	return set
}

func (set digestSet) mayHave(digest string) bool {
	_, found := slices.BinarySearch(set.hashes, maphash.String(set.seed, digest))
	return found
}
