package fsm

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

func (env *scriptEnv) timeline(build string) string {
	id, err := strconv.ParseUint(build, 10, 64)
	env.check(err)
	b, ok := env.state.Build(BuildID(id))
	if !ok {
		return "none\n"
	}
	var out strings.Builder
	omitted, events := env.state.Timeline(b)
	for e := range events {
		job := "-"
		if e.Job != nil {
			job = e.Job.ID.String()
		}
		line := fmt.Sprintf("%d/%d %s %s %s", e.Term, e.Index, e.At.Format(time.TimeOnly), job, e.Turn)
		if e.N > 0 {
			line += fmt.Sprintf(" #%d %s", e.N, e.Node)
		}
		line += fmt.Sprintf(" %s %s %s", e.Status, e.Cause, quoted(e.Message))
		if e.By != "" {
			line += " by " + e.By
		}
		out.WriteString(strings.Join(strings.Fields(line), " ") + "\n")
	}
	if omitted > 0 {
		fmt.Fprintf(&out, "%d omitted\n", omitted)
	}
	return out.String()
}

// A job that is requeued many times fills its timeline. The beginning and the end are kept.
func TestTimelinesAreBounded(t *testing.T) {
	env := &scriptEnv{t: t, state: New(), at: time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC), term: 1}
	env.block("node n1\npush r a")
	const times = maxTimelineRecords
	for range times { // adds three events each time
		env.block("assign 1.0 n1\nlose 1.0 never=1")
	}
	env.block("snapshot\ncancel 1")
	b, _ := env.state.Build(1)
	omitted, events := env.state.Timeline(b)
	all := slices.Collect(events)
	if want := 2 + 3*times + 3; len(all) != maxTimelineRecords || omitted+len(all) != want {
		t.Fatalf("%d events and %d omitted, want %d in total", len(all), omitted, want)
	}
	if first, last := all[0], all[maxTimelineRecords-1]; first.Turn != TimelineAccepted || last.Turn != TimelineEnded ||
		last.Status != Canceled || last.Job != nil {
		t.Errorf("the first event is %+v and the last is %+v", first, last)
	}
	if gap := all[GapAt].Index - all[GapAt-1].Index; gap < 100 {
		t.Errorf("the gap spans %d entries, want at least 100", gap)
	}
}

// The audit log keeps its newest events, also across a snapshot.
func TestAuditLogIsBounded(t *testing.T) {
	env := &scriptEnv{t: t, state: New(), at: time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC), term: 1}
	const more = 7
	var entry []Command
	for i := range maxAuditEvents + more {
		entry = append(entry, Command{At: env.at, RaiseEpoch: &RaiseEpoch{Epoch: uint64(i + 1)}})
	}
	env.apply(entry)
	env.block("snapshot\nepoch to=99999")
	n, newest := 0, ""
	for event := range env.state.AuditEvents(0) {
		if n++; n == 1 {
			newest = event.On
		}
	}
	if n != maxAuditEvents || newest != "99999" {
		t.Errorf("got %d events, the newest for epoch %s", n, newest)
	}
	for event := range env.state.AuditEvents(maxAuditEvents) {
		if event.Seq != maxAuditEvents-1 {
			t.Errorf("the page starts with event %d", event.Seq)
		}
		break
	}
}

// Applying entries to a state does not change the timelines that its readers see.
func TestTimelinesAreImmutable(t *testing.T) {
	env := &scriptEnv{t: t, state: New(), at: time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC), term: 1}
	env.block("node n1\npush r a")
	before := *env
	want := before.timeline("1")
	env.block("assign 1.0 n1")
	other := before // a second branch from the same state
	other.block("cancel 1")
	if got := before.timeline("1"); got != want {
		t.Errorf("the old state's timeline changed to\n%s, was\n%s", got, want)
	}
	if got := env.timeline("1"); !strings.HasSuffix(got, "assigned #1 n1\n") {
		t.Errorf("the first branch has the timeline\n%s", got)
	}
}
