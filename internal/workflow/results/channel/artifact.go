package channel

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// Limits on the artifacts of one attempt. They keep its outcome within a Raft log entry.
const (
	MaxArtifacts = 200
	MaxDeleted   = 2000
	// UnpackedRatio limits the total size of the files, as a multiple of the limit for the archives.
	UnpackedRatio   = 16
	MaxManifestSize = 1 << 20 // bytes
	MaxRetention    = 400 * 24 * time.Hour

	maxNameLength      = 255 // bytes
	maxMediaTypeLength = 100
	maxID              = 1<<53 - 1 // clients convert IDs to floating-point numbers
)

// Artifact describes an artifact. In its archive, the files are in a directory with the artifact's name.
type Artifact struct {
	ID    uint64 `json:"id"` // a later upload has a higher one
	Name  string `json:"name"`
	Bytes int64  `json:"bytes"` // total size of the files
	// MediaType is set if the artifact is one file that was uploaded without a zip archive around it.
	MediaType string `json:"media_type,omitempty"`
	// Digest is "sha256:HEX" of that file. A zipped artifact has none: its download has the same files, in other bytes.
	Digest string `json:"digest,omitempty"`

	Retention time.Duration `json:"retention,omitempty"` // 0 means the cluster's retention

	// Offset and Length are those of fsm.NamedArtifact. The node ignores them in a Manifest.
	Offset int64 `json:"offset,omitempty"`
	Length int64 `json:"length,omitempty"`
}

// An ID consists of the milliseconds since idEpoch and the low seqBits of the job's number. It is unique in the build
// without a request to the leader.
const seqBits = 12

var idEpoch = time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC)

// NextID returns an ID above last, for an artifact of the job with the number seq.
func NextID(last uint64, seq uint32) uint64 {
	now := uint64(max(time.Since(idEpoch).Milliseconds(), 0))
	return max(now, last>>seqBits+1)<<seqBits | uint64(seq)%(1<<seqBits)
}

// CreatedAt returns the time of the upload.
func (a Artifact) CreatedAt() time.Time {
	return idEpoch.Add(time.Duration(a.ID>>seqBits) * time.Millisecond)
}

// File returns the name in the output directory of the archive of an artifact that the job has uploaded.
func (a Artifact) File() string { return "artifact-" + strconv.FormatUint(a.ID, 10) + ".tar.zst" }

// Subset returns the artifact's name in the form of archive.Entry.Subsets.
func (a Artifact) Subset() string { return strings.ReplaceAll(a.Name, ",", "/") }

var digestPattern = lazyregexp.New(`^sha256:[0-9a-f]{64}$`)

// Check returns an error if the name, the media type, the digest or the retention is invalid.
func (a Artifact) Check() error {
	const forbidden = `"\/:<>|*?`
	switch {
	case slices.Contains([]string{"", ".", "..", "~"}, a.Name), len(a.Name) > maxNameLength,
		!isPrintable(a.Name), strings.ContainsAny(a.Name, forbidden):
		return fmt.Errorf("an artifact's name is invalid; use a directory name of at most %d bytes, without any of %s",
			maxNameLength, forbidden)
	case len(a.MediaType) > maxMediaTypeLength || !isPrintable(a.MediaType):
		return fmt.Errorf("an artifact's media type is invalid; use at most %d printable bytes", maxMediaTypeLength)
	case a.Digest != "" && !digestPattern.MatchString(a.Digest):
		return errors.New("an artifact's digest is invalid; use sha256: and 64 hexadecimal digits")
	case a.Retention < 0 || a.Retention > MaxRetention:
		return fmt.Errorf("an artifact's retention is invalid; set retention-days to at most %.0f", MaxRetention.Hours()/24)
	}
	return nil
}

// DeclaredName is the name of a job's "artifacts" that have none, if the job has also uploaded some.
const DeclaredName = "job-files"

// ManifestFile has a Manifest in the output directory. In the input directory, it has a list of the artifacts of
// earlier jobs.
const ManifestFile = "artifacts.json"

// Manifest lists the changes that a job has made to the artifacts of its workflow's run.
type Manifest struct {
	Uploaded []Artifact `json:"uploaded,omitempty"`
	Deleted  []uint64   `json:"deleted,omitempty"` // IDs of the artifacts of other jobs
}

// Check returns an error if the manifest exceeds a limit, or has an invalid artifact.
func (m Manifest) Check() error {
	if len(m.Uploaded) > MaxArtifacts {
		return fmt.Errorf("a job can upload at most %d artifacts; put more files into each", MaxArtifacts)
	}
	if len(m.Deleted) > MaxDeleted {
		return fmt.Errorf("a job can delete at most %d artifacts", MaxDeleted)
	}
	if slices.Contains(m.Deleted, 0) {
		return errors.New("a deleted artifact has an invalid ID")
	}
	for i, a := range m.Uploaded {
		if err := a.Check(); err != nil {
			return err
		}
		conflicts := func(other Artifact) bool { return other.Name == a.Name || other.ID == a.ID }
		if a.ID == 0 || a.ID > maxID || slices.ContainsFunc(m.Uploaded[:i], conflicts) {
			return fmt.Errorf("artifact %d has an invalid ID, or the ID or name of another", a.ID)
		}
	}
	return nil
}
