package fsm

import "fmt"

// verifyTimelines checks that the last events in each timeline match the statuses of the build and its jobs.
func (s *State) verifyTimelines() error {
	it := s.timelines.Root().Iterator()
	for _, t, ok := it.Next(); ok; _, t, ok = it.Next() {
		b, ok := s.Build(t.Build)
		if !ok || len(t.Records) == 0 {
			return fmt.Errorf("the timeline of build %d is empty or has no build", t.Build)
		}
		if len(t.Records) > maxTimelineRecords || t.Omitted > 0 && len(t.Records) < maxTimelineRecords {
			return fmt.Errorf("the timeline of build %d has %d records and omits %d", b.ID, len(t.Records), t.Omitted)
		}
		for i := 1; i < len(t.Records); i++ {
			if a, z := t.Records[i-1], t.Records[i]; a.Index > z.Index || a.Term > z.Term {
				return fmt.Errorf("the timeline of build %d is out of order at record %d", b.ID, i)
			}
		}
		if end := t.end(); b.Status.Terminal() != (end.Seq == wholeBuild && end.Kind == TimelineEnded) {
			return fmt.Errorf("build %d is %s, but its timeline ends with %q", b.ID, b.Status, end.Kind)
		}
		if err := s.verifyJobRecords(b, t); err != nil {
			return err
		}
	}
	return nil
}

// verifyJobRecords checks the last record of each job. In a complete timeline, only a job that has always been
// blocked has no record.
func (s *State) verifyJobRecords(b *Build, t *timeline) error {
	complete := t.Records[0].Kind == TimelineAccepted && t.Omitted == 0
	for j := range s.Jobs(b.ID) {
		kind := t.last(j.ID.Seq)
		if kind == 0 && (!complete || j.Status == Blocked) {
			continue
		}
		if !kind.resultsIn(j.Status) {
			return fmt.Errorf("job %s is %s, but its timeline ends with %q", j.ID, j.Status, kind)
		}
	}
	return nil
}

// end returns the last record, ignoring the rejected notifications that can follow the end of a build.
func (t *timeline) end() timelineRecord {
	i := len(t.Records) - 1
	for i > 0 && t.Records[i].Kind == TimelineNotifyRejected {
		i--
	}
	return t.Records[i]
}

// last returns the kind of the last record of a job or of the build. It returns 0 if there is none, or none after
// the omitted records.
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

// resultsIn reports whether a job can have status s after an event of this kind.
func (k TimelineKind) resultsIn(s Status) bool {
	switch k {
	case TimelineQueued, TimelineRetried:
		return s == Queued
	case timelineBlocked:
		return s == Blocked
	case TimelineHeld:
		return s == Held
	case TimelineAssigned:
		return s == Assigned
	case TimelineStarted:
		return s == Running
	case TimelineCanceled, TimelineReplaced, TimelineMoved:
		return s.Placed() // until its node has stopped it
	case TimelineEnded, TimelineReused:
		return s.Terminal()
	default:
		return false // another event follows in the same entry
	}
}

// verifyAuditLog checks that the audit log has no gaps and is within its limit.
func (s *State) verifyAuditLog() error {
	next := s.nextAuditSeq - min(s.nextAuditSeq-1, maxAuditEvents)
	for event := range values(s.auditEvents) {
		if event.Seq != next {
			return fmt.Errorf("the audit log has event %d, want %d", event.Seq, next)
		}
		next++
	}
	if next != s.nextAuditSeq {
		return fmt.Errorf("the audit log ends before event %d, want %d", next, s.nextAuditSeq)
	}
	return nil
}
