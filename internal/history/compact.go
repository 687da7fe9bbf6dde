package history

import (
	"cmp"
	"context"
	"slices"

	"github.com/codepr/narwhal/fsm"
)

const (
	// mergeCount small segments are merged into one. This keeps the manifest at about one entry for 4,000 builds.
	mergeCount = 16
	// maxMergedSize limits a merged segment, which is built in memory, in bytes.
	maxMergedSize = 16 << 20
)

// toCompact returns the segments to replace with one: a segment of which a quarter is deleted, or many small ones.
func toCompact(segments []*fsm.Segment) []*fsm.Segment {
	var small []*fsm.Segment
	for _, s := range segments {
		switch {
		case s.Lost:
		case 4*s.Deleted.Count() >= s.Builds:
			return []*fsm.Segment{s}
		case s.Remaining() <= fsm.MaxSegmentBuilds/2 && s.Size <= maxMergedSize/2:
			small = append(small, s)
		}
	}
	if len(small) < mergeCount {
		return nil
	}
	slices.SortFunc(small, func(a, b *fsm.Segment) int { return cmp.Compare(a.Last, b.Last) })
	builds, size := 0, int64(0)
	for i, s := range small {
		if builds, size = builds+s.Remaining(), size+s.Size; builds > fsm.MaxSegmentBuilds || size > maxMergedSize {
			return small[:i]
		}
	}
	return small
}

// Compact rewrites segments if that frees disk space or shortens the manifest.
func (a *Archiver) Compact(ctx context.Context) (changed bool, err error) {
	state := a.cfg.State()
	old := toCompact(state.Manifest().Segments)
	if old == nil {
		return false, nil
	}
	v := &View{ctx: ctx, store: a.cfg.Store, state: state, segments: old}
	merge := &fsm.MergeSegments{}
	var entries []Entry
	for i := range old {
		s := v.open(i)
		if s == nil {
			return false, v.err
		}
		merge.Old = append(merge.Old, fsm.SegmentBuilds{Digest: s.Digest, Positions: s.Deleted})
		for position := range s.Builds {
			if e := s.entry(position); !s.Deleted.Has(position) && e.Repo != "" {
				entries = append(entries, e)
			}
		}
	}
	if len(entries) == 0 {
		return false, nil // Expire drops segments that have only builds of removed repositories
	}
	slices.SortFunc(entries, func(a, b Entry) int { return cmp.Compare(a.ID, b.ID) })
	var w Writer
	for _, e := range entries {
		r, ok := v.Record(e)
		if !ok {
			return false, v.err
		}
		w.Add(r)
	}
	file, written := w.Finish(len(state.Manifest().Renames))
	merge.New = written.Segment
	if err := a.store(ctx, file, &merge.New); err != nil {
		return false, err
	}
	return a.propose(ctx, fsm.ChangeHistory{Compact: merge})
}
