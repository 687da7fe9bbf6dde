package fsm

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"time"
)

// TimelineKind is the type of an event in a build's timeline. The numbers are stored in snapshots and must never be
// reused.
type TimelineKind uint8

// The kinds of timeline events.
const (
	TimelineAccepted       TimelineKind = 1  // the build is stored on a majority of voters
	TimelinePlanned        TimelineKind = 2  // the build's jobs are known
	TimelineQueued         TimelineKind = 3  // the job is waiting for a node
	TimelineHeld           TimelineKind = 4  // the job is awaiting approval
	TimelineApproved       TimelineKind = 5  // a user approved the job
	TimelineRejected       TimelineKind = 6  // a user rejected the job, or the approval expired
	TimelineAssigned       TimelineKind = 7  // attempt N was assigned to a node
	TimelineStarted        TimelineKind = 8  // the node confirmed the start
	TimelineFinished       TimelineKind = 9  // the node reported the outcome
	TimelineLost           TimelineKind = 10 // the node was lost
	TimelineReturned       TimelineKind = 11 // the node never started the attempt
	TimelineExpired        TimelineKind = 12 // the attempt timed out without a report from its node
	TimelineRetried        TimelineKind = 13 // the job was requeued after attempt N
	TimelineCanceled       TimelineKind = 14 // a user requested cancellation
	TimelineReplaced       TimelineKind = 15 // a newer build requested cancellation
	TimelineEnded          TimelineKind = 16 // the job or build reached its final status
	TimelineMoved          TimelineKind = 17 // attempt N must stop because its node is being drained
	TimelineReused         TimelineKind = 18 // the job's result was reused from the build being retried
	timelineBlocked        TimelineKind = 19 // the job waits for its dependencies again, usually because of a retry
	TimelineNotifyRejected TimelineKind = 40 // a forge or webhook rejected the final status with HTTP status N
)

var timelineKindNames = [...]string{
	TimelineAccepted: "accepted", TimelinePlanned: "planned", TimelineQueued: "queued", TimelineHeld: "held", TimelineApproved: "approved",
	TimelineRejected: "rejected", TimelineAssigned: "assigned", TimelineStarted: "started",
	TimelineFinished: "finished", TimelineLost: "lost",
	TimelineReturned: "returned", TimelineExpired: "expired", TimelineRetried: "retried", TimelineCanceled: "canceled",
	TimelineReplaced: "replaced", TimelineEnded: "ended", TimelineMoved: "moved", TimelineReused: "taken", TimelineNotifyRejected: "untold",
	timelineBlocked: "blocked",
}

// String returns the kind's name, as used in the API.
func (k TimelineKind) String() string {
	if int(k) < len(timelineKindNames) {
		return timelineKindNames[k]
	}
	return ""
}

// wholeBuild is the Seq of a record that concerns the build and not one of its jobs.
const wholeBuild = ^uint32(0)

// timelineRecord is the stored form of a timeline event. It takes only 32 bytes, because thousands of builds are
// kept. Timeline adds the user, node and cause from the build, its jobs and their attempts.
type timelineRecord struct {
	_     struct{} `cbor:",toarray"`
	Index uint64
	Term  uint64
	At    int64  // nanoseconds since 1970
	Seq   uint32 // the job's Seq, or wholeBuild
	N     uint16 // attempt number or 0; the HTTP status for TimelineNotifyRejected
	Kind  TimelineKind
}

// timeline is the stored history of a build.
type timeline struct {
	_       struct{} `cbor:",toarray"`
	Build   BuildID
	Omitted uint32 // number of records omitted after the first GapAt
	Records []timelineRecord
}

// maxTimelineRecords limits a build's timeline. A longer timeline keeps its first GapAt records and its latest
// records, and omits the middle.
const (
	maxTimelineRecords = 512
	GapAt              = maxTimelineRecords / 2
)

func (t *timeline) add(rec timelineRecord) {
	if len(t.Records) == maxTimelineRecords {
		copy(t.Records[GapAt:], t.Records[GapAt+1:])
		t.Records = t.Records[:maxTimelineRecords-1]
		t.Omitted++
	}
	t.Records = append(t.Records, rec)
}

// record appends an event to the timeline of build b. seq is a job's Seq, or wholeBuild.
func (tx *txn) record(b BuildID, seq uint32, n int, kind TimelineKind) {
	t, ok := tx.dirtyTimelines[b]
	if !ok {
		t = &timeline{Build: b}
		if old, exists := tx.timelines.Get(b.key()); exists {
			t.Omitted = old.Omitted
			t.Records = append(make([]timelineRecord, 0, len(old.Records)+4), old.Records...) // copy: older states share the slice
		}
		if tx.dirtyTimelines == nil {
			tx.dirtyTimelines = make(map[BuildID]*timeline)
		}
		tx.dirtyTimelines[b] = t
		tx.timelines.Insert(b.key(), t)
	}
	t.add(timelineRecord{Index: tx.index, Term: tx.term, At: tx.now.UnixNano(), Seq: seq, N: uint16(min(n, 1<<16-1)), Kind: kind})
}

func (tx *txn) recordBuild(b *Build, kind TimelineKind) { tx.record(b.ID, wholeBuild, 0, kind) }

func (tx *txn) recordJob(j *Job, kind TimelineKind) { tx.record(j.ID.Build, j.ID.Seq, 0, kind) }

// recordAttempt records an event of a job's current attempt.
func (tx *txn) recordAttempt(j *Job, kind TimelineKind) {
	tx.record(j.ID.Build, j.ID.Seq, len(j.Attempts), kind)
}

// recordCancel records that a user or a newer build requested cancellation.
func (tx *txn) recordCancel(b BuildID, seq uint32, replacedBy BuildID) {
	kind := TimelineCanceled
	if replacedBy != 0 {
		kind = TimelineReplaced
	}
	tx.record(b, seq, 0, kind)
}

// deleteTimeline deletes the timeline of a pruned build.
func (tx *txn) deleteTimeline(b BuildID) {
	tx.timelines.Delete(b.key())
	delete(tx.dirtyTimelines, b)
}

// LastTerm returns the highest Raft term in the timelines and the audit log, or 0 if they are empty. A new Raft log
// that is created from this state must continue from that term.
func (s *State) LastTerm() uint64 {
	term := uint64(0)
	it := s.timelines.Root().Iterator()
	for _, t, ok := it.Next(); ok; _, t, ok = it.Next() {
		term = max(term, t.Records[len(t.Records)-1].Term)
	}
	for event := range s.AuditEvents(0) { // the first event is the newest
		return max(term, event.Term)
	}
	return term
}

// TimelineEvent is an event in a build's timeline: a transition of the build or of one of its jobs. The field Turn
// holds the kind of the event.
type TimelineEvent struct {
	Index      uint64    // index of the Raft log entry
	Term       uint64    // term of that entry; a new term means a new leader
	At         time.Time // the proposer's clock
	Turn       TimelineKind
	Job        *Job // nil for an event of the build itself
	N          int  // attempt number, or 0
	Node       NodeID
	Status     Status // set for TimelineEnded and when an attempt ends
	Cause      Cause
	Message    string
	By         string // the requesting user; for TimelineAccepted, the trigger event if there was none
	ReplacedBy BuildID
}

// Timeline returns a build's events in Raft log order, and the number of events omitted after the first GapAt. A
// build from a version without timelines has only the events since the upgrade, if any.
func (s *State) Timeline(b *Build) (omitted int, events iter.Seq[TimelineEvent]) {
	t, ok := s.timelines.Get(b.ID.key())
	if !ok {
		return 0, func(func(TimelineEvent) bool) {}
	}
	return int(t.Omitted), func(yield func(TimelineEvent) bool) {
		for i := range t.Records {
			if !yield(s.timelineEvent(b, &t.Records[i])) {
				return
			}
		}
	}
}

// LastEntryEvents yields the timeline events that the last applied entry added. It yields nothing for a state that
// was just restored from a snapshot.
func (s *State) LastEntryEvents() iter.Seq2[*Build, TimelineEvent] {
	return func(yield func(*Build, TimelineEvent) bool) {
		for _, id := range s.changedBuilds {
			b, ok := s.Build(id)
			t, hasTimeline := s.timelines.Get(id.key())
			if !ok || !hasTimeline {
				continue // pruned by the same entry
			}
			first := len(t.Records)
			for first > 0 && t.Records[first-1].Index == s.index {
				first--
			}
			for i := first; i < len(t.Records); i++ {
				if !yield(b, s.timelineEvent(b, &t.Records[i])) {
					return
				}
			}
		}
	}
}

// timelineEvent expands a record with details from the build, its jobs and their attempts.
func (s *State) timelineEvent(b *Build, rec *timelineRecord) TimelineEvent {
	e := TimelineEvent{Index: rec.Index, Term: rec.Term, At: time.Unix(0, rec.At).UTC(), Turn: rec.Kind, N: int(rec.N)}
	if rec.Seq == wholeBuild {
		e.fillFromBuild(b)
	} else if j, ok := s.Job(JobID{Build: b.ID, Seq: rec.Seq}); ok {
		e.fillFromJob(j.asOf(rec.Index))
		e.Job = j
	}
	return e
}

func (e *TimelineEvent) fillFromBuild(b *Build) {
	switch e.Turn {
	case TimelineAccepted:
		e.By = cmp.Or(b.By, string(b.Commit.Event))
		if b.RetryJob != 0 {
			e.Message = "retry of job " + JobID{Build: b.RetryOf, Seq: b.RetryJob}.String()
			if b.FromStep != 0 {
				e.Message += fmt.Sprintf(" from step %d", b.FromStep+1)
			}
		} else if b.RetryRun != "" {
			e.Message = "retry of " + b.RetryRun + " of " + buildName(b.RetryOf)
		} else if b.RetryOf != 0 {
			e.Message = "retry of " + buildName(b.RetryOf)
		}
	case TimelineCanceled, TimelineReplaced:
		e.By, e.ReplacedBy = b.CanceledBy, b.ReplacedBy
	case TimelineEnded:
		e.Status, e.Cause, e.Message = b.Status, b.Cause, b.Message
	case TimelineNotifyRejected:
		e.N, e.Message = 0, fmt.Sprintf("a forge or webhook rejected the final status (HTTP %d)", e.N)
	}
}

func (e *TimelineEvent) fillFromJob(j *Job) {
	if e.N > 0 && e.N <= len(j.Attempts) {
		e.fillFromAttempt(&j.Attempts[e.N-1])
	}
	switch e.Turn {
	case timelineBlocked:
		if i := slices.IndexFunc(j.EarlierRuns, func(r earlierRun) bool { return r.Index == e.Index }); i >= 0 {
			e.By, e.Message = j.EarlierRuns[i].By, "retry"
		}
	case TimelineApproved:
		e.By = j.ApprovedBy
	case TimelineRejected:
		e.By, e.Message = j.RejectedBy, j.Message
	case TimelineCanceled, TimelineReplaced:
		e.By, e.ReplacedBy = j.CanceledBy, j.ReplacedBy
	case TimelineEnded:
		e.Status, e.Cause, e.Message = j.Status, j.Cause, j.Message
	case TimelineReused:
		e.Status, e.Cause, e.Message = j.Status, j.Cause, "from job "+j.TakenFrom.String()
	}
}

func (e *TimelineEvent) fillFromAttempt(a *Attempt) {
	e.Node = a.Node
	switch e.Turn {
	case TimelineFinished, TimelineLost, TimelineReturned, TimelineExpired:
		e.Status, e.Cause, e.Message = a.Status, a.Cause, a.Message
	case TimelineRetried:
		e.Cause = a.Cause
	case TimelineMoved:
		e.Message = a.Moved
	}
}
