package history

import (
	"iter"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// BlobFilter selects blob references. The zero value selects all.
type BlobFilter struct {
	// Segment, if not empty, is the digest of the only segment to read.
	Segment string
	// Now omits the artifacts that have expired by then.
	Now time.Time
	// LogsSince omits the logs and bundles of attempts and builds that ended before it.
	LogsSince time.Time
	// ArtifactsSince omits the artifacts without an expiry of builds that ended before it.
	ArtifactsSince time.Time
	// Holders, if not nil, selects by the holders at the time of archiving.
	Holders func([]fsm.NodeID) bool
}

// Blobs yields the blob references of the archived builds, like fsm.State.Blobs does for the others. The holders are
// those at the time of archiving; repairs may have added copies on other nodes since.
func (v *View) Blobs(f BlobFilter) iter.Seq2[fsm.BlobRef, fsm.Blob] {
	now, logsSince := unixNano(f.Now), unixNano(f.LogsSince)
	return func(yield func(fsm.BlobRef, fsm.Blob) bool) {
		for i, entry := range v.segments {
			if f.Segment != "" && f.Segment != entry.Digest {
				continue
			}
			s := v.open(i)
			if s == nil {
				return
			}
			x := s.index
			if x.LastEnded < logsSince && x.LastArtifacts < now || f.Holders != nil && !slices.ContainsFunc(x.Holders, f.Holders) {
				continue
			}
			for _, b := range v.storedBlobs(s) {
				e, holders := s.entry(int(b.Position)), x.Holders[b.Holders]
				expired := v.isTooOld(&f, b, e)
				if expired || s.Deleted.Has(e.position) || e.Repo == "" || f.Holders != nil && !f.Holders(holders) {
					continue
				}
				ref := fsm.BlobRef{Kind: b.Kind, Job: fsm.JobID{Build: e.ID, Seq: b.Seq}, N: b.N}
				if !yield(ref, fsm.Blob{Digest: b.Digest, Size: b.Size, Holders: holders}) {
					return
				}
			}
		}
	}
}

// isTooOld reports whether one of the filter's times omits a blob of the build e.
func (v *View) isTooOld(f *BlobFilter, b storedBlob, e Entry) bool {
	switch {
	case b.Kind != fsm.BlobArchive:
		return b.At < unixNano(f.LogsSince)
	case b.At != 0:
		return b.At < unixNano(f.Now)
	}
	return !f.ArtifactsSince.IsZero() && v.state.CorrectedTime(v.Times(e).EndedAt).Before(f.ArtifactsSince)
}

func (v *View) storedBlobs(s *segment) (blobs []storedBlob) {
	encoded, err := decompressor().DecodeAll(v.read(s, s.index.Blobs), nil)
	if v.ok(err) {
		v.ok(decoding.Unmarshal(encoded, &blobs))
	}
	return blobs
}
