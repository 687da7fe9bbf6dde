package storage

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/storage/replication"
)

// confirmedCopies remembers the archived files that were found to have enough copies, so that a change of membership
// causes requests only for the files that it can affect. A segment lists a lost holder for as long as it exists.
//
// The value lists the holders of all files of a group. A nil map remembers nothing.
type confirmedCopies map[fileGroup][]fsm.NodeID

// fileGroup identifies the files of a segment that have the same recorded holders. An entry for each file would take
// too much memory.
type fileGroup struct {
	segment, recorded string
	target            replication.Target
}

func groupOf(p *replication.Planner, segment string, recorded []fsm.NodeID) fileGroup {
	return fileGroup{segment, fmt.Sprint(recorded), p.Target()}
}

// covers reports whether a group was confirmed, and all of its holders still count. A full disk may evict a copy, so it
// ends the confirmation.
func (c confirmedCopies) covers(p *replication.Planner, group fileGroup) bool {
	holders, ok := c[group]
	if anyIsFull(p, holders) {
		delete(c, group)
		return false
	}
	return ok && !slices.ContainsFunc(holders, p.IsGone)
}

func anyIsFull(p *replication.Planner, holders []fsm.NodeID) bool {
	return slices.ContainsFunc(holders, func(id fsm.NodeID) bool { return slices.Contains(p.Full, id) })
}

// confirm remembers the groups of a segment in which no file lacks a copy. files must have all files of those groups.
func (s *search) confirm(segment string, files []locatedFile) {
	if s.confirmed == nil {
		return
	}
	holders, incomplete := make(confirmedCopies), make(map[fileGroup]bool)
	for _, f := range files {
		group := groupOf(s.planner, segment, f.recorded)
		if s.lacksCopy(f.File) {
			incomplete[group] = true
		}
		for _, id := range f.Holders {
			if !s.planner.IsGone(id) && !slices.Contains(holders[group], id) {
				holders[group] = append(holders[group], id)
			}
		}
	}
	for group, ids := range holders {
		if !incomplete[group] && !anyIsFull(s.planner, ids) {
			s.confirmed[group] = ids
		}
	}
}

// lacksCopy reports whether a located file still matches. One that does not belong in the bucket lacks no upload.
func (s *search) lacksCopy(f replication.File) bool {
	return s.match(f.Holders) && (replication.BelongsInBucket(f.Ref.Kind) || s.planner.Unsafe(f.Holders))
}
