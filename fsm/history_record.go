package fsm

import (
	"fmt"
	"hash/crc64"
	"slices"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// BuildRecord is a finished build with its jobs and its timeline. It is the unit that moves between the state and the
// segments of the history.
type BuildRecord struct {
	Build    *Build
	Jobs     []*Job
	timeline *timeline // nil for a build from a version without timelines
}

// recordDetails is the second CBOR item of an encoded record. The first is the Build, so that a list can decode it alone.
type recordDetails struct {
	Jobs     []*Job    `json:"jobs"`
	Timeline *timeline `json:"timeline,omitempty"`
}

// Record returns the record of one of the state's builds.
func (s *State) Record(b *Build) *BuildRecord {
	t, _ := s.timelines.Get(b.ID.key())
	return &BuildRecord{Build: b, Jobs: slices.Collect(s.Jobs(b.ID)), timeline: t}
}

// Encode returns the deterministic encoding of the record.
func (r *BuildRecord) Encode() []byte {
	var programs jobspec.Programs
	jobs := slices.Clone(r.Jobs)
	for i, j := range jobs {
		jobs[i] = j.sharingProgram(&programs)
	}
	// Neither can fail: snapshots contain the same values.
	return append(must(encMode.Marshal(r.Build)), must(encMode.Marshal(recordDetails{jobs, r.timeline}))...)
}

var recordCRC = crc64.MakeTable(crc64.ECMA)

// RecordChecksum returns the checksum of an encoded record, with which Apply detects that a build has changed.
func RecordChecksum(encoded []byte) uint64 { return crc64.Checksum(encoded, recordCRC) }

// DecodeRecordBuild decodes only the build of an encoded record.
func DecodeRecordBuild(encoded []byte) (*Build, error) {
	b := new(Build)
	if _, err := decMode.UnmarshalFirst(encoded, b); err != nil {
		return nil, fmt.Errorf("decode archived build: %w", err)
	}
	return b, nil
}

// DecodeRecord decodes the output of Encode.
func DecodeRecord(encoded []byte) (*BuildRecord, error) {
	b := new(Build)
	var details recordDetails
	rest, err := decMode.UnmarshalFirst(encoded, b)
	if err == nil {
		err = decMode.Unmarshal(rest, &details)
	}
	if err != nil {
		return nil, fmt.Errorf("decode archived build: %w", err)
	}
	if !b.Status.Terminal() || len(details.Jobs) != int(b.Jobs) {
		return nil, fmt.Errorf("decode archived build %d: it is unfinished or lacks jobs", b.ID)
	}
	var prev *pipeline.Job
	var programs jobspec.Programs
	for seq, j := range details.Jobs {
		if j == nil || j.ID != (JobID{Build: b.ID, Seq: uint32(seq)}) || !j.Status.Terminal() ||
			programs.Restore(j.workflow()) != nil {
			return nil, fmt.Errorf("decode archived build %d: job %d is invalid", b.ID, seq)
		}
		internJob(j.Spec, prev)
		prev = j.Spec
	}
	return &BuildRecord{Build: b, Jobs: details.Jobs, timeline: details.Timeline}, nil
}

// IsPush reports whether the build was created by a change of a ref on a remote, and so takes part in push ordering.
func (b *Build) IsPush() bool { return isPush(b.Key, &b.Commit) }

// Renamed returns the build as it is after the given renames. It returns b itself if none applies.
func (b *Build) Renamed(renames []Rename) *Build {
	for _, r := range renames {
		if b.Commit.Repo == r.From {
			b = b.movedTo(&Repo{Name: r.From, CloneURL: r.FromURL}, &Repo{Name: r.To, CloneURL: r.ToURL})
		}
	}
	return b
}

// movedTo returns a copy of the build in the repository to. The key of a push depends on the repository's name.
func (b *Build) movedTo(from, to *Repo) *Build {
	next := *b
	if next.Commit.moveTo(from, to); b.Key == b.Commit.Key() {
		next.Key = next.Commit.Key()
	}
	return &next
}

// Renamed is like Build.Renamed, and also updates the jobs.
func (r *BuildRecord) Renamed(renames []Rename) *BuildRecord {
	next := &BuildRecord{Build: r.Build.Renamed(renames), timeline: r.timeline}
	if next.Build == r.Build {
		return r
	}
	for _, j := range r.Jobs {
		renamed := *j
		renamed.Repo = next.Build.Commit.Repo
		next.Jobs = append(next.Jobs, &renamed)
	}
	return next
}

// WithRecords returns a copy of the state that also contains the given archived builds. The copy is only for reading;
// it must not be passed to Apply or be written as a snapshot.
func (s *State) WithRecords(records ...*BuildRecord) *State {
	if len(records) == 0 {
		return s
	}
	tx := begin(s, s.index)
	for _, r := range records {
		tx.insertRecord(r)
	}
	return tx.commit()
}

// insertRecord adds an archived build to the state, unless it is already there.
func (tx *txn) insertRecord(r *BuildRecord) {
	b := r.Build
	if _, exists := tx.builds.Get(b.ID.key()); exists {
		return
	}
	newest, _ := tx.keys.Get([]byte(b.Key))
	tx.putBuild(b)
	tx.indexBuild(b)
	tx.keys.Insert([]byte(b.Key), max(newest, b.ID))
	for _, j := range r.Jobs {
		tx.jobs.Insert(j.ID.key(), j)
		tx.noteDelayedPlan(j)
	}
	if t := r.timeline; t != nil {
		tx.timelines.Insert(b.ID.key(), &timeline{Build: b.ID, Omitted: t.Omitted, Records: t.Records})
	}
}

// recordOf is State.Record for use during Apply.
func (tx *txn) recordOf(b *Build) *BuildRecord {
	r := &BuildRecord{Build: b}
	r.timeline, _ = tx.timelines.Get(b.ID.key())
	each(tx.jobs.Root(), b.ID.key(), func(j *Job) { r.Jobs = append(r.Jobs, j) })
	return r
}

// LatestPush returns the state's newest build that was the head of c's ref when it was accepted.
func (s *State) LatestPush(c *Commit) (*Build, bool) {
	b := pushesOf(s.pushes.Root(), s.builds.Get, c, s.nextBuild).current()
	return b, b != nil
}

// Resolved returns c with the repository, clone URL and key under which Apply would store its build.
func (s *State) Resolved(c *AddBuild) *AddBuild {
	resolved, _ := begin(s, s.index).resolveRepo(c)
	return resolved
}
