package storage

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/storage/replication"
)

// The state records the holders of recent files. A history segment is immutable, so it lists the holders that a file
// had when its build was archived, and nothing lists the holders of a segment. If the recorded holders are too few,
// the nodes and the bucket are asked. A reader that fails at the recorded holders tries them all too.

const (
	// maxConcurrentQueries limits the nodes that are asked at the same time. Each gets one request.
	maxConcurrentQueries = 64
	// maxBucketQueries limits the concurrent requests to the bucket, which takes one for each file.
	maxBucketQueries = 16
	// likelyDestinations is the number of nodes that are asked first for a copy that a repair has made. The repair chose
	// the node with the highest rank, but nodes that have joined since may rank higher.
	likelyDestinations = 3
)

// ask requests the given digests from each node, and adds the nodes that have a file to found, by digest. It returns
// the nodes that failed, and the first error.
func (s Store) ask(
	ctx context.Context, digests map[fsm.NodeID][]string, found map[string][]fsm.NodeID,
) (failed []fsm.NodeID, err error) {
	var g errgroup.Group
	g.SetLimit(maxConcurrentQueries)
	nodes := slices.Sorted(maps.Keys(digests))
	held, errs := make([][]string, len(nodes)), make([]error, len(nodes))
	for i, id := range nodes {
		g.Go(func() error {
			held[i], errs[i] = s.heldBy(ctx, id, digests[id])
			return errs[i]
		})
	}
	err = g.Wait()
	for i, id := range nodes {
		if errs[i] != nil {
			failed = append(failed, id)
		}
		for _, digest := range held[i] {
			if !slices.Contains(found[digest], id) { // several builds can share a file
				found[digest] = append(found[digest], id)
			}
		}
	}
	return failed, err
}

// heldBy returns digests of files that a node has, including all of the given ones that it has.
func (s Store) heldBy(ctx context.Context, node fsm.NodeID, digests []string) ([]string, error) {
	held, err := heldCall.On(ctx, s.peers, node, heldRequest{s.kind, digests})
	if err != nil || len(held) > 0 || s.kind != replication.Segment {
		return held, err
	}
	// A node of release b1312b20 reports its segments only in its inventory.
	list, err := inventoryCall.On(ctx, s.peers, node, kinds[s.kind].name)
	if errors.Is(err, peer.ErrConflict) { // it is leaving
		err = nil
	}
	return list.Digests, err
}

// search finds the present holders of the files whose recorded holders match.
type search struct {
	*Storage
	planner   *replication.Planner
	state     *fsm.State
	match     func(holders []fsm.NodeID) bool
	confirmed confirmedCopies // the archived files to skip; may be nil
	err       error           // the first failure; some holders or files are then missing from the results
}

// locatedFile is a file with its present holders.
type locatedFile struct {
	replication.File
	recorded []fsm.NodeID
}

// locate returns the files that match, with their present holders.
func (s *search) locate(ctx context.Context, files iter.Seq2[fsm.BlobRef, fsm.Blob]) (located []locatedFile) {
	byStore := make(map[fsm.BlobKind][]locatedFile)
	for ref, b := range files {
		if s.match(b.Holders) {
			f := locatedFile{replication.File{Ref: ref, Blob: b}, b.Holders}
			byStore[ref.Kind.Store()] = append(byStore[ref.Kind.Store()], f)
		}
	}
	for kind, files := range byStore {
		for batch := range slices.Chunk(files, maxHeldDigests) {
			s.askNodes(ctx, s.stores()[kind], batch)
			s.askBucket(ctx, s.stores()[kind], batch)
		}
		located = append(located, files...)
	}
	return located
}

// askNodes sets the holders of files to the nodes that have them. It asks the likely holders of each file first, and
// the other nodes only for the files that still have too few.
func (s *search) askNodes(ctx context.Context, store Store, files []locatedFile) {
	withLog, others := store.peers.ByLog()
	withLog = append(withLog, store.self)
	all := slices.Concat(withLog, others)
	likely, requests := make([][]fsm.NodeID, len(files)), make(map[fsm.NodeID][]string)
	for i, f := range files {
		likely[i] = withLog // they have every segment
		if store.kind != replication.Segment {
			likely[i] = likelyHolders(f.Blob, all)
		}
		for _, id := range likely[i] {
			requests[id] = append(requests[id], f.Digest)
		}
	}
	found := make(map[string][]fsm.NodeID)
	silent, firstErr := store.ask(ctx, requests, found)
	clear(requests)
	for i, f := range files {
		holders := s.planner.Located(f.File, found[f.Digest], silent).Holders
		if len(found[f.Digest]) > 0 && !(s.match(holders) && s.planner.Unsafe(holders)) {
			continue
		}
		for _, id := range all {
			if !slices.Contains(likely[i], id) {
				requests[id] = append(requests[id], f.Digest)
			}
		}
	}
	failed, err := store.ask(ctx, requests, found)
	silent, s.err = append(silent, failed...), cmp.Or(s.err, firstErr, err)
	for i, f := range files {
		files[i].File = s.planner.Located(f.File, found[f.Digest], silent)
	}
}

// likelyHolders returns those of the nodes that are recorded holders of a file, or likely destinations of its repair.
func likelyHolders(b fsm.Blob, nodes []fsm.NodeID) (likely []fsm.NodeID) {
	destinations := 0
	for _, id := range fsm.Rank(b.Digest, nodes) {
		if slices.Contains(b.Holders, id) {
			likely = append(likely, id)
		} else if destinations < likelyDestinations {
			likely = append(likely, id)
			destinations++
		}
	}
	return likely
}

// askBucket adds the bucket to the holders of the files that still match, if it has them.
func (s *search) askBucket(ctx context.Context, store Store, files []locatedFile) {
	if !store.bucketIsUp() {
		return
	}
	var g errgroup.Group
	g.SetLimit(maxBucketQueries)
	for i, f := range files {
		if !s.match(f.Holders) || slices.Contains(f.Holders, store.bucket.Holder()) {
			continue
		}
		g.Go(func() error {
			stored, err := store.bucket.Has(ctx, store.kind, f.Digest)
			if stored {
				files[i].Holders = append(f.Holders, store.bucket.Holder())
			}
			return err
		})
	}
	s.err = cmp.Or(s.err, g.Wait())
}

// irreplaceable reports whether a file of the state is within its retention, and no job can rebuild it.
func (s *search) irreplaceable(ref fsm.BlobRef, now time.Time) bool {
	rebuildable := ref.Kind == fsm.BlobCache || ref.Kind == fsm.BlobCheckpoint
	return !rebuildable && !expired(s.state, ref, s.cfg.Logs.Retention, now)
}

// segments locates the history segments.
func (s *search) segments(ctx context.Context) []locatedFile {
	return s.locate(ctx, func(yield func(fsm.BlobRef, fsm.Blob) bool) {
		for _, segment := range s.state.Manifest().Segments {
			b := fsm.Blob{Digest: segment.Digest, Size: segment.Size}
			if !segment.Lost && !yield(fsm.BlobRef{Kind: replication.Segment}, b) {
				return
			}
		}
	})
}

// archived locates the files of the builds in one segment, except those whose copies are confirmed.
func (s *search) archived(ctx context.Context, segment *fsm.Segment) []locatedFile {
	s.err = cmp.Or(s.err, ctx.Err())
	if segment.Lost || ctx.Err() != nil {
		return nil
	}
	view := s.History.View(ctx, s.state)
	filter := history.BlobFilter{Segment: segment.Digest, Holders: func(recorded []fsm.NodeID) bool {
		return s.match(recorded) && !s.confirmed.covers(s.planner, groupOf(s.planner, segment.Digest, recorded))
	}}
	files := s.locate(ctx, archivedBlobs(view, filter, s.cfg.Logs.Retention))
	s.err = cmp.Or(s.err, view.Err())
	if s.err == nil {
		s.confirm(segment.Digest, files)
	}
	return files
}

// archivedBlobs yields the blobs of archived builds that are not past their retention. The caller must check view.Err.
func archivedBlobs(view *history.View, f history.BlobFilter, logRetention time.Duration) iter.Seq2[fsm.BlobRef, fsm.Blob] {
	if f.Now.IsZero() {
		f.Now = time.Now()
	}
	f.LogsSince = f.Now.Add(-logRetention)
	return view.Blobs(f)
}

// VisitArchived calls visit for each blob of an archived build that lists node as a holder. If none of the listed
// holders is alive, it adds those that have the blob now.
func (s *Storage) VisitArchived(ctx context.Context, node fsm.NodeID, visit func(fsm.BlobRef, fsm.Blob)) error {
	planner := s.members().Planner
	search := search{Storage: s, planner: &planner, match: func(holders []fsm.NodeID) bool {
		return planner.Level(holders) < replication.Single
	}}
	view := s.History.View(ctx, s.deps.State())
	filter := history.BlobFilter{Holders: func(holders []fsm.NodeID) bool { return slices.Contains(holders, node) }}
	for _, f := range search.locate(ctx, func(yield func(fsm.BlobRef, fsm.Blob) bool) {
		for ref, b := range archivedBlobs(view, filter, s.cfg.Logs.Retention) {
			if !search.match(b.Holders) {
				visit(ref, b)
			} else if !yield(ref, b) {
				return
			}
		}
	}) {
		visit(f.Ref, f.Blob)
	}
	return cmp.Or(search.err, view.Err())
}
