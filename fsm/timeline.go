package fsm

import (
	"cmp"
	"fmt"
	"iter"
	"time"
)

// Turn is what happened to a build or a job, as its timeline has it. Its number is
// what snapshots hold: never use one again.
type TimelineKind uint8

// The turns.
const (
	TimelineAccepted       TimelineKind = 1  // the build: its commit is on a majority's disks
	TimelinePlanned        TimelineKind = 2  // the build: its jobs are known
	TimelineQueued         TimelineKind = 3  // the job waits for a node
	TimelineHeld           TimelineKind = 4  // the job waits for a person
	TimelineApproved       TimelineKind = 5  // a person let it go on
	TimelineRejected       TimelineKind = 6  // a person ended it, or nobody decided in time
	TimelineAssigned       TimelineKind = 7  // attempt N was given to a node
	TimelineStarted        TimelineKind = 8  // its node confirmed
	TimelineFinished       TimelineKind = 9  // its node said how it ended
	TimelineLost           TimelineKind = 10 // its node is gone
	TimelineReturned       TimelineKind = 11 // its node never began it
	TimelineExpired        TimelineKind = 12 // its time was up, and its node did not say so
	TimelineRetried        TimelineKind = 13 // the job is queued once more, after attempt N
	TimelineCanceled       TimelineKind = 14 // somebody asked for the end
	TimelineReplaced       TimelineKind = 15 // a newer build asked for the end
	TimelineEnded          TimelineKind = 16 // nothing follows
	TimelineMoved          TimelineKind = 17 // its node is to be empty: attempt N is to stop, and the job to run elsewhere
	TimelineReused         TimelineKind = 18 // the job did not run: it had passed in the build that this one is a retry of
	TimelineNotifyRejected TimelineKind = 40 // the build has ended, and its forge, or a webhook, refused to hear it: with HTTP's status N
)

var timelineKindNames = [...]string{
	TimelineAccepted: "accepted", TimelinePlanned: "planned", TimelineQueued: "queued", TimelineHeld: "held", TimelineApproved: "approved",
	TimelineRejected: "rejected", TimelineAssigned: "assigned", TimelineStarted: "started", TimelineFinished: "finished", TimelineLost: "lost",
	TimelineReturned: "returned", TimelineExpired: "expired", TimelineRetried: "retried", TimelineCanceled: "canceled",
	TimelineReplaced: "replaced", TimelineEnded: "ended", TimelineMoved: "moved", TimelineReused: "taken", TimelineNotifyRejected: "untold",
}

// String gives the word that people see.
func (t TimelineKind) String() string {
	if int(t) < len(timelineKindNames) {
		return timelineKindNames[t]
	}
	return ""
}

// wholeBuild is the Seq of a mark that is of no single job.
const wholeBuild = ^uint32(0)

// mark is a line of a timeline, in 32 bytes: thousands of builds are kept. Who, where
// and why stand with the build, its jobs and their attempts; Timeline joins them.
type timelineRecord struct {
	_     struct{} `cbor:",toarray"`
	Index uint64
	Term  uint64
	At    int64  // nanoseconds since 1970
	Seq   uint32 // the job's, or wholeBuild
	N     uint16 // the attempt's, 0 where it is of none; HTTP's status with TurnUntold
	Kind  TimelineKind
}

// timeline is what happened to a build.
type timeline struct {
	_       struct{} `cbor:",toarray"`
	Build   BuildID
	Omitted uint32 // how many lines are left out, after the first GapAt of Marks
	Records []timelineRecord
}

// maxMarks bounds a build's timeline. Of a longer one the beginning and the end are
// kept: how it came here and what it came to. GapAt is how many lines the beginning is.
const (
	maxTimelineRecords = 512
	GapAt              = maxTimelineRecords / 2
)

func (t *timeline) add(m timelineRecord) {
	if len(t.Records) == maxTimelineRecords {
		copy(t.Records[GapAt:], t.Records[GapAt+1:])
		t.Records = t.Records[:maxTimelineRecords-1]
		t.Omitted++
	}
	t.Records = append(t.Records, m)
}

// mark notes what happened to a job, or to a build where seq is wholeBuild.
func (tx *txn) record(b BuildID, seq uint32, n int, kind TimelineKind) {
	t, ok := tx.dirtyTimelines[b]
	if !ok {
		t = &timeline{Build: b}
		if old, kept := tx.timelines.Get(b.key()); kept {
			t.Omitted = old.Omitted
			t.Records = append(make([]timelineRecord, 0, len(old.Records)+4), old.Records...) // readers hold the old ones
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

// markAttempt notes what happened to a job's current attempt.
func (tx *txn) recordAttempt(j *Job, kind TimelineKind) {
	tx.record(j.ID.Build, j.ID.Seq, len(j.Attempts), kind)
}

// markStop notes that somebody, or a newer build, asked for the end.
func (tx *txn) recordCancel(b BuildID, seq uint32, replaced BuildID) {
	kind := TimelineCanceled
	if replaced != 0 {
		kind = TimelineReplaced
	}
	tx.record(b, seq, 0, kind)
}

// forgetTimeline goes with its build.
func (tx *txn) deleteTimeline(b BuildID) {
	tx.timelines.Delete(b.key())
	delete(tx.dirtyTimelines, b)
}

// LastTerm is the highest term that timelines and the audit log tell of; 0 where they
// are empty. A log that is made anew around the state has to go on from it.
func (s *State) LastTerm() uint64 {
	term := uint64(0)
	it := s.timelines.Root().Iterator()
	for _, t, ok := it.Next(); ok; _, t, ok = it.Next() {
		term = max(term, t.Records[len(t.Records)-1].Term)
	}
	for d := range s.AuditEvents(0) { // the newest first
		return max(term, d.Term)
	}
	return term
}

// Moment is a line of a build's timeline: a transition of the build, or of one of its
// jobs.
type TimelineEvent struct {
	Index      uint64    // of the log entry that brought it
	Term       uint64    // of that entry: another one is another leader's
	At         time.Time // the proposer's clock
	Turn       TimelineKind
	Job        *Job // nil where it is of the build as a whole
	N          int  // the attempt's, 0 where it is of none
	Node       NodeID
	Status     Status // what it came to, with TurnEnded and the ends of attempts
	Cause      Cause
	Message    string
	By         string // who asked for it; with TurnAccepted, the event that did where it was nobody
	ReplacedBy BuildID
}

// Timeline yields what happened to a build, in the order of the log; left lines are
// missing after the first GapAt. A build that was accepted before timelines were kept
// has only what came since, or nothing.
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

// Turns yields what the log entry at Index has done to builds. A state that was restored
// from a snapshot has none.
func (s *State) LastEntryEvents() iter.Seq2[*Build, TimelineEvent] {
	return func(yield func(*Build, TimelineEvent) bool) {
		for _, id := range s.changedBuilds {
			b, ok := s.Build(id)
			t, hasTimeline := s.timelines.Get(id.key())
			if !ok || !hasTimeline {
				continue // forgotten by the same entry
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

// moment joins a mark with what the build, its jobs and their attempts hold.
func (s *State) timelineEvent(b *Build, m *timelineRecord) TimelineEvent {
	v := TimelineEvent{Index: m.Index, Term: m.Term, At: time.Unix(0, m.At).UTC(), Turn: m.Kind, N: int(m.N)}
	if m.Seq == wholeBuild {
		v.fillFromBuild(b)
	} else if j, ok := s.Job(JobID{Build: b.ID, Seq: m.Seq}); ok {
		v.fillFromJob(j)
	}
	return v
}

func (v *TimelineEvent) fillFromBuild(b *Build) {
	switch v.Turn {
	case TimelineAccepted:
		v.By = cmp.Or(b.By, string(b.Commit.Event))
		if b.RetryOf != 0 {
			v.Message = "retry of " + buildName(b.RetryOf)
		}
	case TimelineCanceled, TimelineReplaced:
		v.By, v.ReplacedBy = b.CanceledBy, b.ReplacedBy
	case TimelineEnded:
		v.Status, v.Cause, v.Message = b.Status, b.Cause, b.Message
	case TimelineNotifyRejected:
		v.N, v.Message = 0, fmt.Sprintf("who was to be told of its end refused it (HTTP %d)", v.N)
	}
}

func (v *TimelineEvent) fillFromJob(j *Job) {
	v.Job = j
	if v.N > 0 && v.N <= len(j.Attempts) {
		v.fillFromAttempt(&j.Attempts[v.N-1])
	}
	switch v.Turn {
	case TimelineApproved:
		v.By = j.ApprovedBy
	case TimelineRejected:
		v.By, v.Message = j.RejectedBy, j.Message
	case TimelineCanceled, TimelineReplaced:
		v.By, v.ReplacedBy = j.CanceledBy, j.ReplacedBy
	case TimelineEnded:
		v.Status, v.Cause, v.Message = j.Status, j.Cause, j.Message
	case TimelineReused:
		v.Status, v.Cause, v.Message = j.Status, j.Cause, "from job "+j.TakenFrom.String()
	}
}

func (v *TimelineEvent) fillFromAttempt(a *Attempt) {
	v.Node = a.Node
	switch v.Turn {
	case TimelineFinished, TimelineLost, TimelineReturned, TimelineExpired:
		v.Status, v.Cause, v.Message = a.Status, a.Cause, a.Message
	case TimelineRetried:
		v.Cause = a.Cause
	case TimelineMoved:
		v.Message = a.Moved
	}
}
