package storage

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/storage/replication"
)

// Census counts the files that are not safe: those of the builds in the state, and those of the history with its
// segments. It stops when ctx is done.
func (s *Storage) Census(ctx context.Context, state *fsm.State) (recent, archived replication.Census) {
	return s.count(ctx, s.members().Planner, state, make(map[string]bool), nil)
}

// count implements Census. It skips the builds of the segments in settled, and adds the segments in which it finds no
// file with one copy.
func (s *Storage) count(
	ctx context.Context, planner replication.Planner, state *fsm.State, settled map[string]bool,
	confirmed confirmedCopies,
) (recent, archived replication.Census) {
	search := search{Storage: s, planner: &planner, state: state, match: planner.Unsafe, confirmed: confirmed}
	// count reports whether it is certain that none of the files has one copy.
	count := func(c *replication.Census, files []locatedFile) bool {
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
	// the same nodes are alive. confirmed is valid for that interval with any nodes.
	settled   map[string]bool
	confirmed confirmedCopies
	since     time.Time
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
	outdated := start.Sub(c.since) > s.cfg.Repair.ScrubInterval
	if outdated {
		c.confirmed, c.since = make(confirmedCopies), start
	}
	if outdated || !slices.Equal(planner.Alive, c.alive) {
		c.alive, c.settled = planner.Alive, make(map[string]bool)
	} else if start.Before(c.until) {
		return c.single, c.checked
	}
	ctx, cancel := context.WithTimeout(ctx, quickCensusTimeout)
	defer cancel()
	before := len(c.settled)
	recent, archived := s.count(ctx, planner, state, c.settled, c.confirmed)
	c.single, c.checked = recent.Single+archived.Single, recent.Err == nil && archived.Err == nil
	c.until = time.Now().Add(censusReuseFactor * time.Since(start))
	if !c.checked && len(c.settled) > before { // the next call gets further
		c.until = start
	}
	return c.single, c.checked
}
