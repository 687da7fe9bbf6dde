package fsm

import (
	"encoding/binary"
	"iter"
	"slices"
	"time"
)

// Limits on recorded test durations.
const (
	// MaxDurations is the maximum number of entries in a DurationTable.
	MaxDurations = 4096
	// maxDurationRecords is the maximum number of parallel jobs of a repository that have a DurationRecord.
	maxDurationRecords = 16
)

// DurationTable lists how long tests took, for `narwhal split`. Each entry has a 32-bit hash of the name of a test,
// class or file, and 32 bits of milliseconds, both big-endian. Package junit computes the hashes.
type DurationTable []byte

const durationEntrySize = 8

// Append returns t with one more entry. d is rounded up to a millisecond, and limited to 1,000 hours.
func (t DurationTable) Append(key uint32, d time.Duration) DurationTable {
	ms := (min(d, 1000*time.Hour) + time.Millisecond - 1).Milliseconds()
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(t, key), uint32(ms))
}

// All yields the entries in order. It ignores an incomplete entry at the end.
func (t DurationTable) All() iter.Seq2[uint32, time.Duration] {
	return func(yield func(uint32, time.Duration) bool) {
		for rest := t; len(rest) >= durationEntrySize; rest = rest[durationEntrySize:] {
			if !yield(binary.BigEndian.Uint32(rest), time.Duration(binary.BigEndian.Uint32(rest[4:]))*time.Millisecond) {
				return
			}
		}
	}
}

// mergeDurations returns the first MaxDurations entries with distinct keys. The entries of newer come first, so the
// tests that have not run for the longest time are evicted.
func mergeDurations(newer, older DurationTable) DurationTable {
	var merged DurationTable
	seen := make(map[uint32]bool)
	for _, table := range []DurationTable{newer, older} {
		for key, d := range table.All() {
			if !seen[key] && len(seen) < MaxDurations {
				seen[key], merged = true, merged.Append(key, d)
			}
		}
	}
	return slices.Clip(merged)
}

// DurationRecord holds the test durations of one parallel job. It is immutable.
type DurationRecord struct {
	Job   string        `json:"job"` // the job's name in the pipeline file
	Table DurationTable `json:"table,omitempty"`
}

// recordDurations adds the durations that an attempt of a parallel job has reported to its repository's record.
func (tx *txn) recordDurations(j *Job, table DurationTable) {
	if len(table) == 0 || !j.isShard() || tx.policy().trust(tx.buildOf(j)) == TrustFork {
		return
	}
	old, ok := tx.repos.Get(nameKey(j.Repo))
	if !ok {
		return
	}
	r := *old
	r.Durations = []*DurationRecord{{Job: j.Spec.Of, Table: mergeDurations(table, old.durationsOf(j).Table)}}
	for _, record := range old.Durations {
		if record.Job != j.Spec.Of && len(r.Durations) < maxDurationRecords {
			r.Durations = append(r.Durations, record)
		}
	}
	tx.putRepo(&r)
}

// durationsOf returns the record of a parallel job, which may be empty. r may be nil.
func (r *Repo) durationsOf(j *Job) *DurationRecord {
	if r != nil {
		for _, record := range r.Durations {
			if record.Job == j.Spec.Of {
				return record
			}
		}
	}
	return &DurationRecord{Job: j.Spec.Of}
}

func (j *Job) isShard() bool { return j.Spec != nil && j.Spec.Shard.Total > 0 }

// pinDurations copies the repository's current record into the first job of a parallel job, unless it already has the
// record of the build that is being re-run. Later reports then cannot change how the jobs divide their tests.
func (tx *txn) pinDurations(j *Job) {
	if j.isShard() && j.Durations == nil && pinnedDurations(tx.jobs.Get, j) == nil {
		r, _ := tx.repos.Get(nameKey(j.Repo))
		j.Durations = r.durationsOf(j)
	}
}

// pinnedDurations returns the record that j or an earlier sibling holds, or nil. The sibling may be a placeholder that
// has become a follow-up plan job.
func pinnedDurations(get jobLookup, j *Job) *DurationRecord {
	for seq := uint32(1); seq < j.ID.Seq; seq++ {
		first, ok := get(JobID{Build: j.ID.Build, Seq: seq}.key())
		if ok && first.Durations != nil && first.declared().siblingOf(j) {
			return first.Durations
		}
	}
	return j.Durations
}

// Durations returns the table by which a parallel job divides its tests. It is the same for all its siblings and
// attempts, also in builds that re-run only some jobs.
func (s *State) Durations(j *Job) DurationTable {
	if !j.isShard() {
		return nil
	}
	if record := pinnedDurations(s.jobs.Get, j); record != nil {
		return record.Table
	}
	return nil
}
