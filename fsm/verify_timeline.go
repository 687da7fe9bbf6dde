package fsm

import "fmt"

// verifyTimelines holds what timelines end with against the builds and jobs.
func (s *State) verifyTimelines() error {
	it := s.timelines.Root().Iterator()
	for _, t, ok := it.Next(); ok; _, t, ok = it.Next() {
		b, ok := s.Build(t.Build)
		if !ok || len(t.Records) == 0 {
			return fmt.Errorf("the timeline of build %d is of none, or empty", t.Build)
		}
		if len(t.Records) > maxTimelineRecords || t.Omitted > 0 && len(t.Records) < maxTimelineRecords {
			return fmt.Errorf("the timeline of build %d has %d lines, and left out %d", b.ID, len(t.Records), t.Omitted)
		}
		for i := 1; i < len(t.Records); i++ {
			if a, z := t.Records[i-1], t.Records[i]; a.Index > z.Index || a.Term > z.Term || a.At > z.At {
				return fmt.Errorf("the timeline of build %d goes back at line %d", b.ID, i)
			}
		}
		if end := t.end(); b.Status.Terminal() != (end.Seq == wholeBuild && end.Kind == TimelineEnded) {
			return fmt.Errorf("build %d is %s, its timeline ends with %q", b.ID, b.Status, end.Kind)
		}
		if err := s.verifyJobRecords(b, t); err != nil {
			return err
		}
	}
	return nil
}

// verifyTurns checks the last line of each job. A job without one has waited for
// others since it came, where the timeline is whole.
func (s *State) verifyJobRecords(b *Build, t *timeline) error {
	complete := t.Records[0].Kind == TimelineAccepted && t.Omitted == 0
	for j := range s.Jobs(b.ID) {
		kind := t.last(j.ID.Seq)
		if kind == 0 && (!complete || j.Status == Blocked) {
			continue
		}
		if !kind.resultsIn(j.Status) {
			return fmt.Errorf("job %s is %s, its timeline ends with %q", j.ID, j.Status, kind)
		}
	}
	return nil
}

// end is the last line of the build's own road: that nobody wanted to hear of its end may
// follow.
func (t *timeline) end() timelineRecord {
	i := len(t.Records) - 1
	for i > 0 && t.Records[i].Kind == TimelineNotifyRejected {
		i--
	}
	return t.Records[i]
}

// last is the last turn of a job, or of the build itself; 0 where it has none, or none
// behind the gap.
func (t *timeline) last(seq uint32) TimelineKind {
	from := 0
	if t.Omitted > 0 {
		from = GapAt
	}
	for i := len(t.Records) - 1; i >= from; i-- {
		if t.Records[i].Seq == seq {
			return t.Records[i].Kind
		}
	}
	return 0
}

// leaves reports whether a job has status s after the turn.
func (t TimelineKind) resultsIn(s Status) bool {
	switch t {
	case TimelineQueued, TimelineRetried:
		return s == Queued
	case TimelineHeld:
		return s == Held
	case TimelineAssigned:
		return s == Assigned
	case TimelineStarted:
		return s == Running
	case TimelineReplaced, TimelineMoved:
		return s.Placed() // its node stops it
	case TimelineEnded, TimelineReused:
		return s.Terminal()
	default:
		return false // another turn follows in the same entry
	}
}

// verifyDeeds checks that the audit log has no gap and is bounded.
func (s *State) verifyAuditLog() error {
	next := s.nextAuditSeq - min(s.nextAuditSeq-1, maxAuditEvents)
	for d := range values(s.auditEvents) {
		if d.Seq != next {
			return fmt.Errorf("the audit log has line %d, want %d", d.Seq, next)
		}
		next++
	}
	if next != s.nextAuditSeq {
		return fmt.Errorf("the audit log ends before line %d, want %d", next, s.nextAuditSeq)
	}
	return nil
}
