package fsm

import (
	"errors"
	"slices"
	"testing"
)

func TestRecordAudit(t *testing.T) {
	record := func(id string) Command {
		return Command{RecordAudit: &RecordAudit{ID: id, Action: AuditNodeLeft, By: "alice", Target: "n1"}}
	}
	s, _ := Apply(newCurrentState(), 1, 1, []Command{record("a"), record("a")})
	s, results := Apply(s, 2, 1, []Command{record("a"), record("b"), record("")})
	if results[0].Err != nil || results[1].Err != nil || !errors.Is(results[2].Err, ErrInvalid) {
		t.Errorf("results = %+v, want ErrInvalid only for the command without an ID", results)
	}
	events := slices.Collect(s.AuditEvents(0))
	if len(events) != 2 || events[0].Did != AuditNodeLeft || events[0].By != "alice" || events[0].On != "n1" {
		t.Errorf("events = %+v, want one for each ID", events)
	}
}
