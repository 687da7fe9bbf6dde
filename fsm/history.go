package fsm

import (
	"fmt"
	"math/bits"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// Manifest lists the segments of the build history. A segment is an immutable file of finished builds that are no
// longer in the state; package internal/history owns its format. A Manifest is immutable, so an equal pointer means
// an equal history.
type Manifest struct {
	Segments []*Segment `json:"segments,omitempty"` // in the order in which they were added
	// Renames lists every rename and removal of a repository, oldest first. Readers apply them to the segments.
	Renames []Rename `json:"renames,omitempty"`
}

// Segment is the manifest's entry for one file. It is immutable.
type Segment struct {
	Digest string  `json:"digest"` // SHA-256 of the file, in hex
	Size   int64   `json:"size"`   // bytes
	Builds int     `json:"builds"` // number of builds in the file, including deleted ones
	First  BuildID `json:"first"`  // the lowest ID; the ranges of segments can overlap
	Last   BuildID `json:"last"`
	// Renames is the number of entries of Manifest.Renames that the file already reflects.
	Renames int `json:"renames,omitempty"`
	// Deleted holds the positions of the builds that have expired or have returned to the state.
	Deleted Bitmap `json:"deleted,omitempty"`
	// Lost is true while no node has the file. Readers skip a lost segment.
	Lost bool `json:"lost,omitempty"`
}

// Remaining returns the number of builds that are not deleted.
func (s *Segment) Remaining() int { return s.Builds - s.Deleted.Count() }

// Rename records that a repository's name or clone URL has changed.
type Rename struct {
	From    string `json:"from"`
	To      string `json:"to,omitempty"` // empty if the repository was removed
	FromURL string `json:"from_url,omitempty"`
	ToURL   string `json:"to_url,omitempty"`
}

// Bitmap is a set of small non-negative numbers.
type Bitmap []byte

// Has reports whether i is in the set.
func (b Bitmap) Has(i int) bool { return i/8 < len(b) && b[i/8]&(1<<(i%8)) != 0 }

// Set adds i to the set, in place.
func (b *Bitmap) Set(i int) {
	for len(*b) <= i/8 {
		*b = append(*b, 0)
	}
	(*b)[i/8] |= 1 << (i % 8)
}

// Count returns the size of the set.
func (b Bitmap) Count() (n int) {
	for _, octet := range b {
		n += bits.OnesCount8(octet)
	}
	return n
}

var emptyManifest = &Manifest{}

// Manifest returns the manifest of the build history. It is never nil.
func (s *State) Manifest() *Manifest {
	if s.manifest == nil {
		return emptyManifest
	}
	return s.manifest
}

// Archives reports whether finished builds are archived. If not, Apply prunes them: before state version 7, and in a
// state that has its own limit from NewWithHistory.
func (s *State) Archives() bool {
	return s.version >= stateversion.Repos && s.history == DefaultHistory
}

// Segment looks up a segment by digest.
func (m *Manifest) Segment(digest string) (*Segment, bool) {
	i := slices.IndexFunc(m.Segments, func(s *Segment) bool { return s.Digest == digest })
	if i < 0 {
		return nil, false
	}
	return m.Segments[i], true
}

// Builds counts the archived builds. Those of a removed repository count until the leader has expired them.
func (m *Manifest) Builds() (n int) {
	for _, s := range m.Segments {
		n += s.Remaining()
	}
	return n
}

// LostBuilds counts the archived builds whose segments no node has at present.
func (m *Manifest) LostBuilds() (n int) {
	for _, s := range m.Segments {
		if s.Lost {
			n += s.Remaining()
		}
	}
	return n
}

// putSegment adds or replaces a segment. It drops a segment whose builds are all deleted.
func (tx *txn) putSegment(s *Segment) {
	next := *tx.Manifest()
	next.Segments = slices.Clone(next.Segments)
	if i := slices.IndexFunc(next.Segments, func(old *Segment) bool { return old.Digest == s.Digest }); i >= 0 {
		next.Segments[i] = s
	} else {
		next.Segments = append(next.Segments, s)
	}
	next.Segments = slices.DeleteFunc(next.Segments, func(s *Segment) bool { return s.Remaining() == 0 })
	tx.manifest = &next
}

// deleteArchived marks builds of a segment as deleted. It ignores positions outside the segment.
func (tx *txn) deleteArchived(s *Segment, deleted func(position int) bool) {
	next := *s
	next.Deleted = slices.Clone(s.Deleted)
	for i := range s.Builds {
		if deleted(i) {
			next.Deleted.Set(i)
		}
	}
	tx.putSegment(&next)
}

// renameArchived makes the archived builds of a repository follow its rename. If to has no name, they disappear.
// It also records the rename if there are no segments yet, because the leader may be writing the first one.
func (tx *txn) renameArchived(from, to *Repo) {
	next := *tx.Manifest()
	next.Renames = append(slices.Clip(next.Renames), Rename{from.Name, to.Name, from.CloneURL, to.CloneURL})
	tx.manifest = &next
}

func (s *State) verifyManifest() error {
	seen := make(map[string]bool)
	for _, segment := range s.Manifest().Segments {
		if err := s.checkSegment(segment); err != nil {
			return err
		}
		if seen[segment.Digest] || segment.Remaining() <= 0 {
			return fmt.Errorf("segment %s is listed twice or is empty", segment.Digest)
		}
		seen[segment.Digest] = true
	}
	return nil
}

func (s *State) checkSegment(segment *Segment) error {
	if segment.Digest == "" || segment.Builds < 1 || segment.Builds > MaxSegmentBuilds || segment.First > segment.Last ||
		segment.Last >= s.nextBuild || segment.Renames < 0 || segment.Renames > len(s.Manifest().Renames) {
		return fmt.Errorf("%w: segment %q with builds %d to %d", ErrInvalid, segment.Digest, segment.First, segment.Last)
	}
	return nil
}

// MaxSegmentBuilds is the largest number of builds in one segment.
const MaxSegmentBuilds = 4096
