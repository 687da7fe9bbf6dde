package supervise

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/buildcache"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/pipeline"
)

// RecordKind is the type of a journal record.
type RecordKind string

// Record kinds.
const (
	RecordBegun       RecordKind = "begun"   // a waiting supervisor received its job (see Await)
	RecordStart       RecordKind = "start"   // a step is about to start; from now on it may have run
	RecordProcess     RecordKind = "process" // a step started a process session
	RecordWait        RecordKind = "wait"    // a step is awaiting approval
	RecordDecided     RecordKind = "go"      // a step was approved or rejected
	RecordStep        RecordKind = "step"    // a step ended
	RecordStop        RecordKind = "stop"    // narwhal requested a stop
	RecordInterrupted RecordKind = "told"    // the supervisor received a stop request, from any source
	RecordSaved       RecordKind = "saved"   // an archive is complete
	RecordEnd         RecordKind = "end"     // the job ended; if there are several, the last one counts
)

// Record is one line of the journal.
type Record struct {
	Kind RecordKind `json:"kind"`
	At   time.Time  `json:"at"`
	Step int        `json:"step,omitempty"`
	// Pid is the session leader. Start and Boot distinguish it from a later process with the same PID.
	Pid     int             `json:"pid,omitempty"`
	Start   uint64          `json:"start,omitempty"` // clock ticks since boot
	Boot    string          `json:"boot,omitempty"`
	Result  *fsm.StepResult `json:"result,omitempty"`
	Outcome *fsm.Outcome    `json:"outcome,omitempty"`
	Saved   *Saved          `json:"saved,omitempty"`
}

// Journal is an append-only file of JSON records. Each record is one line and is written with one system call.
type Journal struct{ file *os.File }

// OpenJournal opens the journal at path, and creates it if necessary. Like the job log, it is writable for all
// users, because the container may run as any user.
func OpenJournal(path string) (*Journal, error) {
	file, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o666)
	if err != nil {
		return nil, fmt.Errorf("open journal: %w", err)
	}
	return &Journal{file}, nil
}

// Append adds a record.
func (j *Journal) Append(r Record) error {
	r.At = time.Now().UTC()
	line, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("append to journal: %w", err)
	}
	// The job may have written an incomplete line. The leading line feed keeps this record separate from it.
	if _, err := j.file.Write(slices.Concat([]byte{'\n'}, line, []byte{'\n'})); err != nil {
		return fmt.Errorf("append to journal: %w", err)
	}
	return nil
}

// Close closes the journal.
func (j *Journal) Close() error { return j.file.Close() }

// AppendRecord appends one record to the journal at path.
func AppendRecord(path string, r Record) error {
	j, err := OpenJournal(path)
	if err != nil {
		return err
	}
	return errors.Join(j.Append(r), j.Close())
}

// A job can write to its own journal, so the reader limits what it reads and skips invalid records. If a journal is
// longer than maxJournal, only its beginning and its last journalTail bytes are read. The tail has room for the
// largest end record, and no process of the job is left to write after that record.
const (
	maxJournal  = 16 << 20
	journalTail = 4 << 20
	// maxRecords is the minimum number of records that are kept from each end of a journal. It is twice the number
	// that the largest job writes.
	maxRecords = 32 << 10
	maxMessage = 4 << 10
	maxSteps   = 1000
)

// ReadJournal returns the valid records of the journal at path. It returns no records and no error if the file does
// not exist.
func ReadJournal(path string) ([]Record, error) {
	file, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read journal: %w", err)
	}
	defer func() { _ = file.Close() }()
	info, err := file.Stat()
	if err != nil {
		return nil, fmt.Errorf("read journal: %w", err)
	}
	first, last := int64(maxJournal), int64(0)
	if info.Size() > maxJournal {
		first, last = maxJournal-journalTail, journalTail
	}
	var buf recordBuffer
	err = buf.read(io.LimitReader(file, first))
	if err == nil && last > 0 {
		err = buf.read(io.NewSectionReader(file, info.Size()-last, last))
	}
	if err != nil {
		return nil, fmt.Errorf("read journal: %w", err)
	}
	return append(buf.first, buf.last...), nil
}

// recordBuffer keeps the first maxRecords records of a journal, and at least the last maxRecords.
type recordBuffer struct{ first, last []Record }

func (b *recordBuffer) read(from io.Reader) error {
	in := bufio.NewReader(from)
	for {
		line, err := in.ReadBytes('\n')
		if errors.Is(err, io.EOF) {
			return nil // a last line without a line feed was torn by a crash
		}
		if err != nil {
			return err
		}
		var r Record
		switch {
		case json.Unmarshal(bytes.TrimSpace(line), &r) != nil || !r.sanitize():
		case len(b.first) < maxRecords:
			b.first = append(b.first, r)
		default:
			if len(b.last) == 2*maxRecords {
				b.last = slices.Clone(b.last[maxRecords:])
			}
			b.last = append(b.last, r)
		}
	}
}

// CompactJournal rewrites an oversized journal with only the records that describe a finished job. It must not be
// called while anything writes to the journal.
func CompactJournal(path string) error {
	info, err := os.Stat(path)
	if err != nil || info.Size() <= maxJournal {
		return nil
	}
	records, err := ReadJournal(path)
	if err != nil {
		return err
	}
	var text bytes.Buffer
	for _, r := range essentialRecords(records) {
		line, err := json.Marshal(r)
		if err != nil {
			return fmt.Errorf("compact journal: %w", err)
		}
		text.Write(append(line, '\n'))
	}
	tmp := path + ".short"
	if err := errors.Join(os.WriteFile(tmp, text.Bytes(), 0o666), os.Rename(tmp, path)); err != nil {
		return fmt.Errorf("compact journal: %w", err)
	}
	return nil
}

// essentialRecords returns the records that describe a job's result. It drops process records, and keeps the last
// maxSteps records of every other kind.
func essentialRecords(records []Record) (kept []Record) {
	count := make(map[RecordKind]int)
	for _, r := range slices.Backward(records) {
		if r.Kind != RecordProcess && count[r.Kind] < maxSteps {
			count[r.Kind]++
			kept = append(kept, r)
		}
	}
	slices.Reverse(kept)
	return kept
}

// Outcome returns the outcome in the last end record. ok is false if there is no end record.
func Outcome(records []Record) (o fsm.Outcome, ok bool) {
	for _, r := range slices.Backward(records) {
		if r.Kind == RecordEnd {
			return *r.Outcome, true
		}
	}
	return fsm.Outcome{}, false
}

// Has reports whether records contains a record of the given kind.
func Has(records []Record, kind RecordKind) bool {
	for _, r := range records {
		if r.Kind == kind {
			return true
		}
	}
	return false
}

// sanitize clamps the record's fields to their limits, and reports whether the record is valid.
func (r *Record) sanitize() bool {
	switch r.Kind {
	case RecordBegun, RecordStart, RecordProcess, RecordStop, RecordInterrupted, RecordWait, RecordDecided:
		return true
	case RecordStep:
		return r.Result != nil && sanitizeStep(r.Result)
	case RecordSaved:
		return r.Saved != nil && r.Saved.Files >= 0 && r.Saved.Bytes >= 0 && len(r.Saved.Key) <= maxMessage
	case RecordEnd:
		return r.Outcome != nil && sanitizeOutcome(r.Outcome)
	default:
		return false
	}
}

func sanitizeOutcome(o *fsm.Outcome) bool {
	// A job that runs steps must not add jobs to the build or choose which blobs belong to it.
	o.Plan, o.Packed, o.Artifacts, o.Tests, o.Durations = nil, nil, nil, nil, nil
	o.Checkpoints, o.Coverage = nil, nil
	o.Message = display.Truncate(o.Message, maxMessage)
	if !pipeline.IsEnvironmentURL(o.EnvironmentURL) { // pages link to it
		o.EnvironmentURL = ""
	}
	o.LogUnwritten = min(max(o.LogUnwritten, 0), math.MaxInt64/4) // other counts are added to it
	o.PeakMemory, o.CPUTime, o.Throttled = max(o.PeakMemory, 0), max(o.CPUTime, 0), max(o.Throttled, 0)
	if !buildcache.Valid(o.BuildCache) {
		o.BuildCache = nil
	}
	if len(o.Steps) > maxSteps || !validValues(o) {
		return false
	}
	for i := range o.Steps {
		if !sanitizeStep(&o.Steps[i]) {
			return false
		}
	}
	return validResult(o.Status, o.Cause)
}

// validResult reports whether a job's steps, or the executor, can produce this status and cause. It rejects unknown
// values, and causes that only the cluster assigns, such as "replaced".
func validResult(status fsm.Status, cause fsm.Cause) bool {
	switch status {
	case fsm.Passed:
		return cause == "" || cause == fsm.CauseNotRunHere
	case fsm.Failed, fsm.Errored, fsm.Canceled:
		return slices.Contains(validCauses, cause)
	default:
		return false
	}
}

var validCauses = []fsm.Cause{"", fsm.CauseFailure, fsm.CauseTimeout, fsm.CauseOOM, fsm.CauseCanceled,
	fsm.CauseConfig, fsm.CauseRejected, fsm.CauseNodeLost, fsm.CauseDenied}

func sanitizeStep(s *fsm.StepResult) bool {
	s.Name, s.Title = display.Truncate(s.Name, maxMessage), display.Truncate(s.Title, maxMessage)
	s.PeakMemory, s.CPUTime, s.Tries = max(s.PeakMemory, 0), max(s.CPUTime, 0), max(s.Tries, 0)
	noImage := s.Status == fsm.Errored && s.Cause == fsm.CauseImagePull // valid for a step only: a job with this cause has no journal
	skipped := s.Status == fsm.Skipped && (s.Cause == "" || s.Cause == fsm.CauseNotRunHere)
	return skipped || noImage || validResult(s.Status, s.Cause)
}
