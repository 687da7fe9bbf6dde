package fsm

import (
	"iter"
	"strings"
	"time"
)

// Blob is a content-addressed file stored on nodes, such as a log, an artifact archive or a cache.
type Blob struct {
	Digest  string   `json:"digest"`            // SHA-256, in hex
	Size    int64    `json:"size"`              // bytes
	Holders []NodeID `json:"holders,omitempty"` // the nodes and bucket that store it; see BucketHolder
}

// bucketPrefix marks a holder as a bucket. Node IDs never contain a colon.
const bucketPrefix = "bucket:"

// BucketHolder returns the entry in Blob.Holders that stands for a bucket. id is the ID stored in the bucket's
// marker object.
func BucketHolder(id string) NodeID { return NodeID(bucketPrefix + id) }

// IsBucket reports whether a holder is a bucket.
func (id NodeID) IsBucket() bool { return strings.HasPrefix(string(id), bucketPrefix) }

// Artifacts describes the archive of files that an attempt produced.
type Artifacts struct {
	Archive  Blob      `json:"archive"` // tar, zstd
	Files    int       `json:"files"`
	Bytes    int64     `json:"bytes"` // total size of the files
	ExpireAt time.Time `json:"expire_at,omitzero"`
	// ExpireIn is set only in an Outcome. Apply computes ExpireAt from it, because the node's clock may be wrong.
	ExpireIn time.Duration `json:"expire_in,omitempty" since:"12" optional:"true" hidden:"true"`
	// Named lists the named artifacts that have files. They are subsets of the archive, and may overlap.
	Named []NamedArtifact `json:"named,omitempty" since:"9"`
}

// NamedArtifact describes the files in an archive that have one name.
type NamedArtifact struct {
	Name  string `json:"name"`
	Files int    `json:"files"`
	Bytes int64  `json:"bytes"` // total size of the files

	// ID is set for an artifact that a workflow's job has uploaded. Its files are in a directory with its name.
	ID uint64 `json:"id,omitempty" since:"11"`
	// MediaType is set if that upload was one file without a zip archive around it.
	MediaType string `json:"media_type,omitempty" since:"11"`
	// Digest is "sha256:HEX" of that file, as the job has reported it.
	Digest string `json:"digest,omitempty" since:"12" optional:"true"`
	// Offset and Length locate the part of the archive that has only this upload, for archive.Part. If Length is 0, a
	// reader must search the whole archive.
	Offset int64 `json:"offset,omitempty" since:"12" optional:"true"`
	Length int64 `json:"length,omitempty" since:"12" optional:"true"`
}

// Find looks up a named artifact.
func (a *Artifacts) Find(name string) (NamedArtifact, bool) {
	for _, named := range a.Named {
		if named.Name == name {
			return named, true
		}
	}
	return NamedArtifact{}, false
}

// Expired reports whether an attempt's artifacts may be deleted: their expiry time has passed, and their build has
// no open jobs that could need them.
func (s *State) Expired(j JobID, a *Artifacts, now time.Time) bool {
	b, ok := s.Build(j.Build)
	return !a.ExpireAt.IsZero() && a.ExpireAt.Before(now) && !(ok && !b.Status.Terminal())
}

// BlobKind is the type of a blob. It determines which of a node's stores holds the blob.
type BlobKind string

// The blob kinds.
const (
	BlobLog     BlobKind = "log"     // an attempt's sealed log
	BlobArchive BlobKind = "archive" // an attempt's artifacts
	BlobCache   BlobKind = "cache"   // a repository's cache
	BlobBundle  BlobKind = "bundle"  // a git bundle uploaded by `narwhal push`

	BlobCheckpoint BlobKind = "checkpoint" // a copy of a job's workspace
)

// Store returns the kind that names the store for blobs of kind k. Caches and checkpoints share the store of archives.
func (k BlobKind) Store() BlobKind {
	if k == BlobCache || k == BlobCheckpoint {
		return BlobArchive
	}
	return k
}

// BlobRef identifies the place in the state that references a blob.
type BlobRef struct {
	Kind  BlobKind `json:"kind"`
	Job   JobID    `json:"job"`             // for logs, archives and checkpoints; bundles use only Job.Build
	N     int      `json:"n,omitempty"`     // attempt number, for logs and archives
	Repo  string   `json:"repo,omitempty"`  // for caches
	Scope string   `json:"scope,omitempty"` // for caches
	Key   string   `json:"key,omitempty"`   // for caches
}

// Needed returns the digests of the blobs that unfinished builds and schedules still need: their bundles, and the
// artifacts and checkpoints of their jobs.
func (s *State) Needed() map[string]bool {
	needed := make(map[string]bool)
	for sch := range s.Schedules() {
		for bundle := range sch.Commit.Bundles() {
			needed[bundle.Digest] = true
		}
	}
	it := s.live.Root().Iterator()
	for key, _, ok := it.Next(); ok; key, _, ok = it.Next() {
		b, _ := s.builds.Get(key)
		for bundle := range b.Commit.Bundles() {
			needed[bundle.Digest] = true
		}
		for j := range s.Jobs(b.ID) {
			for _, c := range j.Checkpoints {
				needed[c.Blob.Digest] = true
			}
			for _, a := range j.Attempts {
				if a.Artifacts != nil {
					needed[a.Artifacts.Archive.Digest] = true
				}
			}
		}
	}
	return needed
}

// Blobs yields every blob that the state references: those of builds, newest first, then caches, the bundles of
// schedules and the artifacts of reusable results. A blob with two references is yielded twice.
func (s *State) Blobs() iter.Seq2[BlobRef, Blob] {
	return func(yield func(BlobRef, Blob) bool) {
		for b := range s.Builds(0) {
			if !yieldBundles(yield, b.ID, &b.Commit) {
				return
			}
			for j := range s.Jobs(b.ID) {
				for _, c := range j.KeptCheckpoints(s.now) {
					if !yield(BlobRef{Kind: BlobCheckpoint, Job: j.ID}, c.Blob) {
						return
					}
				}
				for i := range j.Attempts {
					a := &j.Attempts[i]
					if a.Log != nil && !yield(BlobRef{Kind: BlobLog, Job: j.ID, N: a.N}, *a.Log) {
						return
					}
					if a.Artifacts != nil && !yield(BlobRef{Kind: BlobArchive, Job: j.ID, N: a.N}, a.Artifacts.Archive) {
						return
					}
				}
			}
		}
		for e := range values(s.caches) {
			if !yield(BlobRef{Kind: BlobCache, Repo: e.Repo, Scope: e.Scope, Key: e.Key}, e.Blob) {
				return
			}
		}
		for sch := range s.Schedules() { // a schedule outlives the build that defined it
			if !yieldBundles(yield, sch.Build, &sch.Commit) {
				return
			}
		}
		s.resultBlobs(yield)
	}
}
