package history

import (
	"cmp"
	"slices"

	"github.com/codepr/narwhal/fsm"
)

// retryIndex lists the builds of a segment that are retries.
type retryIndex struct {
	Originals []fsm.BuildID `json:"originals"` // sorted
	Positions []uint16      `json:"positions"` // of the retries; parallel to Originals
}

// add records the build at a position, if it is a retry.
func (x *retryIndex) add(b *fsm.Build, position uint16) {
	if b.RetryOf != 0 {
		i, _ := slices.BinarySearch(x.Originals, b.RetryOf+1)
		x.Originals, x.Positions = slices.Insert(x.Originals, i, b.RetryOf), slices.Insert(x.Positions, i, position)
	}
}

// maxRetryCandidates limits the builds that Retries decodes from segments that have no retryIndex. A schedule can
// build one commit thousands of times.
const maxRetryCandidates = 100

// Retries returns the first limit builds that retry b, oldest first.
func (v *View) Retries(b *fsm.Build, limit int) (retries []*fsm.Build) {
	isRetry := func(other *fsm.Build) bool { return other.RetryOf == b.ID && other.Commit.Repo == b.Commit.Repo }
	for _, e := range v.archivedRetries(b, limit) {
		if other, ok := v.Build(e); ok && isRetry(other) {
			retries = append(retries, other)
		}
	}
	for other := range v.state.Builds(0) {
		if other.ID <= b.ID {
			break
		}
		if isRetry(other) {
			retries = append(retries, other)
		}
	}
	slices.SortFunc(retries, func(a, b *fsm.Build) int { return cmp.Compare(a.ID, b.ID) })
	return retries[:min(len(retries), limit)]
}

// archivedRetries returns the archived builds that may be among the first limit retries of b. In a segment without a
// retryIndex, they are the next builds of the same commit.
func (v *View) archivedRetries(b *fsm.Build, limit int) (found []Entry) {
	candidates := 0
	for i, entry := range slices.Backward(v.segments) {
		if entry.Last <= b.ID {
			continue
		}
		s := v.open(i)
		if s == nil {
			break
		}
		if x := s.index.Retries; x != nil {
			first, _ := slices.BinarySearch(x.Originals, b.ID)
			for n, taken := first, 0; n < len(x.Originals) && x.Originals[n] == b.ID && taken < limit; n++ {
				if position := int(x.Positions[n]); !s.Deleted.Has(position) {
					found, taken = append(found, s.entry(position)), taken+1
				}
			}
		} else if candidates < maxRetryCandidates {
			later := v.laterBuildsOfCommit(s, b)
			later = later[:min(len(later), maxRetryCandidates-candidates)]
			found, candidates = append(found, later...), candidates+len(later)
		}
	}
	return found
}

// laterBuildsOfCommit returns the builds after b that have its ref and the start of its SHA, oldest first.
func (v *View) laterBuildsOfCommit(s *segment, b *fsm.Build) (later []Entry) {
	sha := b.Commit.SHA[:min(len(b.Commit.SHA), shaPrefix)] // a longer one would decode every match
	c := v.newCursor(s, &Query{Before: s.Last + 1, Repo: b.Commit.Repo, Ref: b.Commit.Ref, SHA: sha})
	for c != nil && c.previous() && c.id() > b.ID {
		later = append(later, s.entry(c.position))
	}
	slices.Reverse(later)
	return later
}
