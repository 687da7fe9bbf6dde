package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/bucket"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
)

// A history segment is immutable, so it lists the holders that a blob had when its build was archived. If too few of
// them remain, the leader asks every node which of those blobs it has, and orders the missing copies. The new holders
// are not recorded: a reader that fails at the listed holders tries all other nodes and the bucket.

const (
	// archivedCheckInterval is the longest time between two checks of the membership and the manifest.
	archivedCheckInterval = time.Minute
	// archivedReplicas is the number of nodes that should have each blob, if the cluster has that many.
	archivedReplicas = 2
)

// archivedBlobs yields the blobs of archived builds that are not past their retention. The caller must check view.Err.
func archivedBlobs(view *history.View, f history.BlobFilter, logRetention time.Duration) iter.Seq2[fsm.BlobRef, fsm.Blob] {
	f.Now = time.Now()
	f.LogsSince = f.Now.Add(-logRetention)
	return view.Blobs(f)
}

// otherHolders returns the places that may have a blob although the state does not say so.
func (s *Storage) otherHolders() []fsm.NodeID {
	others := s.deps.Peers.Available()
	if b := s.deps.Bucket; b != nil && b.Health().Err == nil {
		others = append(others, b.Holder())
	}
	return others
}

// HasBlob reports whether this node has a blob. It does not count as a use.
func (s *Storage) HasBlob(kind fsm.BlobKind, digest string) bool {
	switch kind.Store() {
	case fsm.BlobLog:
		return s.SealedLogs.Has(digest)
	case fsm.BlobBundle:
		return s.Bundles.Has(digest)
	}
	return s.Archives.Has(digest)
}

// archivedReferences returns a function that reports whether an archived build of a state needs a bucket object. It
// compares hashes, so it may keep an object too many, but needs only 8 bytes for each blob.
func (s *Storage) archivedReferences(ctx context.Context, state *fsm.State) (func(bucket.Object) bool, error) {
	if state.Manifest().LostBuilds() > 0 { // their references are unknown, and the builds may return
		return func(bucket.Object) bool { return true }, nil
	}
	var hashes []uint64
	seed := maphash.MakeSeed()
	view := s.deps.History.View(ctx, state)
	for _, b := range archivedBlobs(view, history.BlobFilter{}, s.cfg.Logs.Retention) {
		hashes = append(hashes, maphash.String(seed, b.Digest))
	}
	slices.Sort(hashes)
	return func(o bucket.Object) bool {
		_, found := slices.BinarySearch(hashes, maphash.String(seed, o.Digest))
		return found
	}, view.Err()
}

// archivedRepairer is the state of RepairArchived.
type archivedRepairer struct {
	*Storage
	alive, left, full, uploaders []fsm.NodeID
	lastAlive                    map[fsm.NodeID]time.Time // or when an absent holder was first noticed
	checked                      map[string]bool          // segments that need no repair under the present conditions
}

// RepairArchived re-replicates the blobs of archived builds until ctx is done. It runs only on the leader. It checks
// a segment when it is new, after a change of membership, and once per scrub interval.
func (s *Storage) RepairArchived(ctx context.Context) error {
	r := &archivedRepairer{Storage: s, lastAlive: make(map[fsm.NodeID]time.Time)}
	ticker := time.NewTicker(max(time.Second, min(archivedCheckInterval, s.cfg.Repair.After/2)))
	defer ticker.Stop()
	var conditions string
	var checkedAt time.Time
	for {
		_, left, changed := repairMembers{s.deps.Cluster}.Watch()
		if slices.Equal(left, r.left) { // the blobs of a node that has left are repaired at once
			select {
			case <-ctx.Done():
				return nil
			case <-changed:
				continue
			case <-ticker.C:
			}
		}
		if now := r.observe(); now != conditions || time.Since(checkedAt) > s.cfg.Repair.ScrubInterval {
			conditions, checkedAt, r.checked = now, time.Now(), make(map[string]bool)
		}
		if err := r.repairAll(ctx); err != nil && ctx.Err() == nil {
			s.log.Warn("cannot re-replicate the files of archived builds; will retry", "part", "mend", "error", err)
		}
	}
}

// observe reads the membership. It returns a value that changes if a checked segment may need repair again.
func (r *archivedRepairer) observe() string {
	members := repairMembers{r.deps.Cluster}
	r.alive, r.left, _ = members.Watch()
	r.full = members.Full()
	if b := r.deps.Bucket; b != nil {
		r.uploaders = b.uploaders(r.deps.Cluster)
	}
	for _, id := range r.alive {
		r.lastAlive[id] = time.Now()
	}
	lost := slices.DeleteFunc(slices.Sorted(maps.Keys(r.lastAlive)), r.counts)
	return fmt.Sprint(slices.Sorted(slices.Values(r.alive)), lost, len(r.uploaders), len(r.full))
}

// counts reports whether a holder is alive or may still return.
func (r *archivedRepairer) counts(id fsm.NodeID) bool {
	if _, known := r.lastAlive[id]; !known {
		r.lastAlive[id] = time.Now()
	}
	return slices.Contains(r.alive, id) || !slices.Contains(r.left, id) && time.Since(r.lastAlive[id]) < r.cfg.Repair.After
}

// tooFew reports whether a blob with these holders needs a copy on another node.
func (r *archivedRepairer) tooFew(holders []fsm.NodeID) bool {
	remaining := slices.DeleteFunc(slices.Clone(holders), func(id fsm.NodeID) bool { return !r.counts(id) })
	return len(remaining) < min(archivedReplicas, len(r.alive))
}

// suspect reports whether a blob with these recorded holders may need a copy on another node or in the bucket.
func (r *archivedRepairer) suspect(holders []fsm.NodeID) bool {
	return !slices.ContainsFunc(holders, fsm.NodeID.IsBucket) && (r.tooFew(holders) || len(r.uploaders) > 0)
}

// repairAll repairs the unchecked segments, newest first. It continues after a failure, and returns the first.
func (r *archivedRepairer) repairAll(ctx context.Context) (first error) {
	state := r.deps.State()
	for _, segment := range slices.Backward(state.Manifest().Segments) {
		if r.checked[segment.Digest] || segment.Lost || ctx.Err() != nil {
			continue
		}
		view := r.deps.History.View(ctx, state)
		suspects := make(map[fsm.BlobKind][]fsm.Blob)
		filter := history.BlobFilter{Segment: segment.Digest, Holders: r.suspect}
		for ref, b := range archivedBlobs(view, filter, r.cfg.Logs.Retention) {
			suspects[ref.Kind] = append(suspects[ref.Kind], b)
		}
		err := view.Err()
		for kind, blobs := range suspects {
			for batch := range slices.Chunk(blobs, api.MaxHeldDigests) {
				err = cmp.Or(err, r.repairBatch(ctx, kind, batch))
			}
		}
		r.checked[segment.Digest], first = err == nil, cmp.Or(first, err)
	}
	return first
}

// repairBatch finds the nodes that have each blob, and makes the missing copies.
func (r *archivedRepairer) repairBatch(ctx context.Context, kind fsm.BlobKind, blobs []fsm.Blob) error {
	sources, first := r.locate(ctx, kind, blobs, r.alive)
	for _, b := range blobs {
		if from := sources[b.Digest]; len(from) > 0 && ctx.Err() == nil { // otherwise it has been evicted everywhere
			delete(sources, b.Digest) // several builds can share a blob
			first = cmp.Or(first, r.repairBlob(ctx, kind, b, from))
		}
	}
	return cmp.Or(first, ctx.Err())
}

// repairBlob uploads a blob to the bucket if possible, and otherwise copies it to another node if necessary.
func (r *archivedRepairer) repairBlob(ctx context.Context, kind fsm.BlobKind, b fsm.Blob, sources []fsm.NodeID) error {
	copyTo := func(from, to fsm.NodeID) error {
		return r.deps.Peers.Replicate(ctx, from, api.ReplicateRequest{Kind: kind, Digest: b.Digest, To: to})
	}
	uploader := slices.IndexFunc(sources, func(id fsm.NodeID) bool { return slices.Contains(r.uploaders, id) })
	if uploader >= 0 && kind != fsm.BlobBundle {
		_, err := r.deps.Bucket.PutAt(ctx, bucket.ObjectOf(kind, b.Digest))
		if errors.Is(err, bucket.ErrNotFound) {
			err = copyTo(sources[uploader], r.deps.Bucket.Holder())
		}
		return err
	}
	// A recorded holder counts even without the file: it fetches the blob again itself, if it has space.
	holders := slices.Compact(slices.Sorted(slices.Values(slices.Concat(b.Holders, sources))))
	if !r.tooFew(holders) {
		return nil
	}
	var err error
	for _, to := range fsm.Rank(b.Digest, r.alive) {
		if !slices.Contains(holders, to) && !slices.Contains(r.full, to) {
			if err = copyTo(sources[0], to); err == nil {
				break
			}
		}
	}
	return err
}
