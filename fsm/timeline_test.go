package fsm

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

func (w *world) timeline(build string) string {
	id, err := strconv.ParseUint(build, 10, 64)
	w.check(err)
	b, ok := w.state.Build(BuildID(id))
	if !ok {
		return "none\n"
	}
	var out strings.Builder
	omitted, events := w.state.Timeline(b)
	for m := range events {
		job := "-"
		if m.Job != nil {
			job = m.Job.ID.String()
		}
		line := fmt.Sprintf("%d/%d %s %s %s", m.Term, m.Index, m.At.Format(time.TimeOnly), job, m.Turn)
		if m.N > 0 {
			line += fmt.Sprintf(" #%d %s", m.N, m.Node)
		}
		line += fmt.Sprintf(" %s %s %s", m.Status, m.Cause, quoted(m.Message))
		if m.By != "" {
			line += " by " + m.By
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
	w := &world{t: t, state: New(), at: time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC), term: 1}
	w.block("node n1\npush r a")
	const times = maxTimelineRecords
	for range times { // adds three events each time
		w.block("assign 1.0 n1\nlose 1.0 never=1")
	}
	w.block("snapshot\ncancel 1")
	b, _ := w.state.Build(1)
	omitted, events := w.state.Timeline(b)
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
	w := &world{t: t, state: New(), at: time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC), term: 1}
	const more = 7
	var entry []Command
	for i := range maxAuditEvents + more {
		entry = append(entry, Command{At: w.at, RaiseEpoch: &RaiseEpoch{Epoch: uint64(i + 1)}})
	}
	w.apply(entry)
	w.block("snapshot\nepoch to=99999")
	n, newest := 0, ""
	for d := range w.state.AuditEvents(0) {
		if n++; n == 1 {
			newest = d.On
		}
	}
	if n != maxAuditEvents || newest != "99999" {
		t.Errorf("got %d events, the newest for epoch %s", n, newest)
	}
	for d := range w.state.AuditEvents(maxAuditEvents) {
		if d.Seq != maxAuditEvents-1 {
			t.Errorf("the page starts with event %d", d.Seq)
		}
		break
	}
}

// Applying entries to a state does not change the timelines that its readers see.
func TestTimelinesAreImmutable(t *testing.T) {
	w := &world{t: t, state: New(), at: time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC), term: 1}
	w.block("node n1\npush r a")
	before := *w
	want := before.timeline("1")
	w.block("assign 1.0 n1")
	other := before // a second branch from the same state
	other.block("cancel 1")
	if got := before.timeline("1"); got != want {
		t.Errorf("the old state's timeline changed to\n%s, was\n%s", got, want)
	}
	if got := w.timeline("1"); !strings.HasSuffix(got, "assigned #1 n1\n") {
		t.Errorf("the first branch has the timeline\n%s", got)
	}
}
