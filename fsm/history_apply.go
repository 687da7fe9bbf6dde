package fsm

import (
	"bytes"
	"compress/flate"
	"fmt"
	"io"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// ChangeHistory is a change to the build history. Exactly one of its pointers is set. Only the leader's history loop
// and its proposer create these commands, so they are not in the audit log.
type ChangeHistory struct {
	Archive *ArchiveBuilds `json:"archive,omitempty"`
	Recall  *RecallBuild   `json:"recall,omitempty"`
	Expire  *ExpireBuilds  `json:"expire,omitempty"`
	Compact *MergeSegments `json:"compact,omitempty"`
	Mark    *MarkSegment   `json:"mark,omitempty"`
}

// ArchiveBuilds adds a segment to the manifest and removes its builds from the state. A build that has changed since
// the segment was written stays in the state, and is marked as deleted in the segment.
type ArchiveBuilds struct {
	Segment Segment         `json:"segment"`
	Builds  []ArchivedBuild `json:"builds"` // in the order of the segment
}

// ArchivedBuild identifies the version of a build that a segment contains.
type ArchivedBuild struct {
	_        struct{} `cbor:",toarray"`
	ID       BuildID
	Checksum uint64 // see RecordChecksum
}

// RecallBuild moves an archived build back into the state, because a later command depends on it. It fails with
// ErrStale if the manifest has changed in a way that affects the build.
type RecallBuild struct {
	Segment  string `json:"segment"` // digest
	Position int    `json:"position"`
	Renames  int    `json:"renames,omitempty"` // number of entries of Manifest.Renames that Record reflects
	Record   []byte `json:"record"`            // see BuildRecord.Pack
}

// ExpireBuilds deletes finished builds that are past their retention. It ignores unknown builds and segments.
type ExpireBuilds struct {
	Builds   []BuildID       `json:"builds,omitempty"` // in the state
	Archived []SegmentBuilds `json:"archived,omitempty"`
}

// SegmentBuilds names builds of a segment by position.
type SegmentBuilds struct {
	Digest    string `json:"digest"`
	Positions Bitmap `json:"positions,omitempty"`
}

// MergeSegments replaces segments with one that has their remaining builds. Old lists the builds that were deleted
// when the leader read them; the command fails with ErrStale if more have been deleted since.
type MergeSegments struct {
	Old []SegmentBuilds `json:"old"`
	New Segment         `json:"new"`
}

// MarkSegment sets Segment.Lost.
type MarkSegment struct {
	Digest string `json:"digest"`
	Lost   bool   `json:"lost,omitempty"`
}

func (tx *txn) changeHistory(c *ChangeHistory) error {
	switch {
	case tx.version < stateversion.Repos:
		return fmt.Errorf("%w: builds are archived after all nodes are upgraded", ErrVersionTooNew)
	case c.Archive != nil:
		return tx.archiveBuilds(c.Archive)
	case c.Recall != nil:
		return tx.recallBuild(c.Recall)
	case c.Expire != nil:
		tx.expireBuilds(c.Expire)
	case c.Compact != nil:
		return tx.mergeSegments(c.Compact)
	case c.Mark != nil:
		if s, ok := tx.Manifest().Segment(c.Mark.Digest); ok {
			next := *s
			next.Lost = c.Mark.Lost
			tx.putSegment(&next)
		}
	default:
		return fmt.Errorf("%w: empty history change", ErrInvalid)
	}
	return nil
}

func (tx *txn) checkNewSegment(s *Segment) error {
	if _, exists := tx.Manifest().Segment(s.Digest); exists {
		return fmt.Errorf("%w: segment %s is already in the manifest", ErrStale, s.Digest)
	}
	return tx.checkSegment(s)
}

func (tx *txn) archiveBuilds(c *ArchiveBuilds) error {
	if err := tx.checkNewSegment(&c.Segment); err != nil {
		return err
	}
	if len(c.Builds) != c.Segment.Builds {
		return fmt.Errorf("%w: the segment has %d builds, the command %d", ErrInvalid, c.Segment.Builds, len(c.Builds))
	}
	var changed Bitmap
	var archived []*Build
	for i, want := range c.Builds {
		b, ok := tx.builds.Get(want.ID.key())
		if ok && b.Status.Terminal() && RecordChecksum(tx.recordOf(b).Encode()) == want.Checksum {
			archived = append(archived, b)
		} else {
			changed.Set(i)
		}
	}
	tx.removeFinished(archived)
	tx.deleteArchived(&c.Segment, changed.Has)
	return nil
}

// removeFinished removes finished builds from the state and its indexes.
func (tx *txn) removeFinished(builds []*Build) {
	freedKeys := make(map[string]bool)
	for _, b := range builds {
		if !tx.deleteBuild(b) {
			continue
		}
		for seq := range b.Jobs {
			tx.jobs.Delete(JobID{Build: b.ID, Seq: seq}.key())
		}
		if id, _ := tx.keys.Get([]byte(b.Key)); id == b.ID {
			tx.keys.Delete([]byte(b.Key))
			freedKeys[b.Key] = true
		}
		if b.IsPush() {
			tx.pushes.Delete(pushKey(b))
		}
		tx.deleteTimeline(b.ID)
		tx.endedCount--
	}
	tx.sweepCommitRecords()
	each(tx.builds.Root(), nil, func(b *Build) { // an older build can have the same key
		if freedKeys[b.Key] {
			tx.keys.Insert([]byte(b.Key), b.ID)
		}
	})
}

// maxPackedRecord limits the size of an unpacked record in a command, in bytes.
const maxPackedRecord = 64 << 20

// Pack compresses a record for RecallBuild.
func (r *BuildRecord) Pack() []byte {
	var packed bytes.Buffer
	w := must(flate.NewWriter(&packed, flate.DefaultCompression))
	_, _ = w.Write(r.Encode()) // writing to a buffer cannot fail
	_ = w.Close()
	return packed.Bytes()
}

func (tx *txn) recallBuild(c *RecallBuild) error {
	encoded, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(c.Record)), maxPackedRecord))
	if err != nil {
		return fmt.Errorf("%w: unpack archived build: %w", ErrInvalid, err)
	}
	r, err := DecodeRecord(encoded)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if _, exists := tx.builds.Get(r.Build.ID.key()); exists {
		return nil
	}
	s, ok := tx.Manifest().Segment(c.Segment)
	if !ok || c.Position < 0 || c.Position >= s.Builds || s.Deleted.Has(c.Position) ||
		r.Build.ID < s.First || r.Build.ID > s.Last || c.Renames != len(tx.Manifest().Renames) {
		return fmt.Errorf("%w: the history of build %d has changed", ErrStale, r.Build.ID)
	}
	tx.insertRecord(r)
	tx.storeResults(r.Build)
	tx.migrateRecalled(r.Build)
	tx.deleteArchived(s, func(i int) bool { return i == c.Position })
	return nil
}

func (tx *txn) expireBuilds(c *ExpireBuilds) {
	var expired []*Build
	for _, id := range c.Builds {
		if b, ok := tx.builds.Get(id.key()); ok && b.Status.Terminal() {
			expired = append(expired, b)
		}
	}
	tx.removeFinished(expired)
	for _, builds := range c.Archived {
		if s, ok := tx.Manifest().Segment(builds.Digest); ok {
			tx.deleteArchived(s, builds.Positions.Has)
		}
	}
}

func (tx *txn) mergeSegments(c *MergeSegments) error {
	if err := tx.checkNewSegment(&c.New); err != nil {
		return err
	}
	var old []*Segment
	for _, want := range c.Old {
		s, ok := tx.Manifest().Segment(want.Digest)
		if !ok || !bytes.Equal(s.Deleted, want.Positions) {
			return fmt.Errorf("%w: segment %s has changed", ErrStale, want.Digest)
		}
		old = append(old, s)
	}
	for _, s := range old {
		tx.deleteArchived(s, func(int) bool { return true })
	}
	tx.deleteArchived(&c.New, func(int) bool { return false })
	return nil
}
