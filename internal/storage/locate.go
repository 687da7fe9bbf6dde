package storage

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"sync"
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

// maxConcurrentQueries limits the nodes that are asked at the same time.
const maxConcurrentQueries = 16

// ask adds those of the nodes that have a file to found, by digest. It returns the nodes that failed, and the first
// error.
func (s Store) ask(
	ctx context.Context, nodes []fsm.NodeID, digests []string, found map[string][]fsm.NodeID,
) (failed []fsm.NodeID, err error) {
	var g errgroup.Group
	g.SetLimit(maxConcurrentQueries)
	held, errs := make([][]string, len(nodes)), make([]error, len(nodes))
	for i, id := range nodes {
		g.Go(func() error {
			held[i], errs[i] = s.heldBy(ctx, id, digests)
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
	planner *replication.Planner
	state   *fsm.State
	match   func(holders []fsm.NodeID) bool
	err     error // the first failure; some holders or files are then missing from the results
}

// locate returns the files that match, with their present holders.
func (s *search) locate(ctx context.Context, files iter.Seq2[fsm.BlobRef, fsm.Blob]) (located []replication.File) {
	byStore := make(map[fsm.BlobKind][]replication.File)
	for ref, b := range files {
		if s.match(b.Holders) {
			byStore[ref.Kind.Store()] = append(byStore[ref.Kind.Store()], replication.File{Ref: ref, Blob: b})
		}
	}
	for kind, files := range byStore {
		for batch := range slices.Chunk(files, maxHeldDigests) {
			located = append(located, s.locateBatch(ctx, s.stores()[kind], batch)...)
		}
	}
	return located
}

func (s *search) locateBatch(ctx context.Context, store Store, files []replication.File) []replication.File {
	found := make(map[string][]fsm.NodeID)
	var silent []fsm.NodeID
	// The few nodes with the Raft log have the segments, so the others are rarely asked for those.
	withLog, others := store.peers.ByLog()
	for _, nodes := range [][]fsm.NodeID{append(withLog, store.self), others} {
		var digests []string
		for _, f := range files {
			if len(found[f.Digest]) == 0 || s.match(s.planner.Located(f, found[f.Digest], silent).Holders) {
				digests = append(digests, f.Digest)
			}
		}
		if len(digests) > 0 {
			failed, err := store.ask(ctx, nodes, digests, found)
			silent, s.err = append(silent, failed...), cmp.Or(s.err, err)
		}
	}
	for i, f := range files {
		f = s.planner.Located(f, found[f.Digest], silent)
		if store.bucketIsUp() && s.match(f.Holders) && !slices.Contains(f.Holders, store.bucket.Holder()) {
			stored, err := store.bucket.Has(ctx, store.kind, f.Digest)
			s.err = cmp.Or(s.err, err)
			if stored {
				f.Holders = append(f.Holders, store.bucket.Holder())
			}
		}
		files[i] = f
	}
	return files
}

// irreplaceable reports whether a file of the state is within its retention, and no job can rebuild it.
func (s *search) irreplaceable(ref fsm.BlobRef, now time.Time) bool {
	rebuildable := ref.Kind == fsm.BlobCache || ref.Kind == fsm.BlobCheckpoint
	return !rebuildable && !expired(s.state, ref, s.cfg.Logs.Retention, now)
}

// segments locates the history segments.
func (s *search) segments(ctx context.Context) []replication.File {
	return s.locate(ctx, func(yield func(fsm.BlobRef, fsm.Blob) bool) {
		for _, segment := range s.state.Manifest().Segments {
			b := fsm.Blob{Digest: segment.Digest, Size: segment.Size}
			if !segment.Lost && !yield(fsm.BlobRef{Kind: replication.Segment}, b) {
				return
			}
		}
	})
}

// archived locates the files of the builds in one segment.
func (s *search) archived(ctx context.Context, segment *fsm.Segment) []replication.File {
	s.err = cmp.Or(s.err, ctx.Err())
	if segment.Lost || ctx.Err() != nil {
		return nil
	}
	view := s.History.View(ctx, s.state)
	filter := history.BlobFilter{Segment: segment.Digest, Holders: s.match}
	files := s.locate(ctx, archivedBlobs(view, filter, s.cfg.Logs.Retention))
	s.err = cmp.Or(s.err, view.Err())
	return files
}

// archivedBlobs yields the blobs of archived builds that are not past their retention. The caller must check view.Err.
func archivedBlobs(view *history.View, f history.BlobFilter, logRetention time.Duration) iter.Seq2[fsm.BlobRef, fsm.Blob] {
	f.Now = time.Now()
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

// Census counts the files that are not safe: those of the builds in the state, and those of the history with its
// segments. It stops when ctx is done.
func (s *Storage) Census(ctx context.Context, state *fsm.State) (recent, archived replication.Census) {
	return s.count(ctx, s.members().Planner, state, make(map[string]bool))
}

// count implements Census. It skips the builds of the segments in settled, and adds the segments in which it finds no
// file with one copy.
func (s *Storage) count(
	ctx context.Context, planner replication.Planner, state *fsm.State, settled map[string]bool,
) (recent, archived replication.Census) {
	search := search{Storage: s, planner: &planner, state: state, match: planner.Unsafe}
	// count reports whether it is certain that none of the files has one copy.
	count := func(c *replication.Census, files []replication.File) bool {
		before, err := c.Single, search.err
		for _, f := range files {
			c.Add(f.Ref, planner.Level(f.Holders))
		}
		c.Err, search.err = cmp.Or(c.Err, err), nil
		return c.Single == before && err == nil
	}
	count(&recent, search.locate(ctx, func(yield func(fsm.BlobRef, fsm.Blob) bool) {
		now := time.Now()
		for ref, b := range state.Blobs() {
			if search.irreplaceable(ref, now) && !yield(ref, b) {
				return
			}
		}
	}))
	search.countUnsealedLogs(ctx, &recent)
	count(&archived, search.segments(ctx))
	for _, segment := range slices.Backward(state.Manifest().Segments) {
		if !segment.Lost && !settled[segment.Digest] && count(&archived, search.archived(ctx, segment)) {
			settled[segment.Digest] = true
		}
	}
	return recent, archived
}

const (
	// quickCensusTimeout limits the census for the cluster's status.
	quickCensusTimeout = time.Second
	// censusReuseFactor limits the share of time that frequent status requests spend on it.
	censusReuseFactor = 30
)

// censusCache is the last result of SingleCopies.
type censusCache struct {
	sync.Mutex
	alive   []fsm.NodeID
	until   time.Time
	single  int
	checked bool

	// settled lets the count of a long history span several calls. It is valid for one scrub interval after since, while
	// the same nodes are alive.
	settled map[string]bool
	since   time.Time
}

// SingleCopies returns the number of files that the loss of one node would destroy. checked is false if there may be
// more, because the count took too long or a node did not respond.
func (s *Storage) SingleCopies(ctx context.Context) (single int, checked bool) {
	return s.singleCopies(ctx, s.members().Planner, s.deps.State())
}

func (s *Storage) singleCopies(ctx context.Context, planner replication.Planner, state *fsm.State) (int, bool) {
	c := &s.census
	c.Lock()
	defer c.Unlock()
	start := time.Now()
	if !slices.Equal(planner.Alive, c.alive) || start.Sub(c.since) > s.cfg.Repair.ScrubInterval {
		c.alive, c.settled, c.since = planner.Alive, make(map[string]bool), start
	} else if start.Before(c.until) {
		return c.single, c.checked
	}
	ctx, cancel := context.WithTimeout(ctx, quickCensusTimeout)
	defer cancel()
	before := len(c.settled)
	recent, archived := s.count(ctx, planner, state, c.settled)
	c.single, c.checked = recent.Single+archived.Single, recent.Err == nil && archived.Err == nil
	c.until = time.Now().Add(censusReuseFactor * time.Since(start))
	if !c.checked && len(c.settled) > before { // the next call gets further
		c.until = start
	}
	return c.single, c.checked
}
