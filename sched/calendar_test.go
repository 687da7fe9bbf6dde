package sched

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// scheduleFixture is a state with schedules, and a count of the runs that were started.
type scheduleFixture struct {
	t     *testing.T
	state *fsm.State
	index uint64
	past  []*fsm.State // all earlier states, for leaders that lag
	fired map[string]int
}

// newScheduleFixture plans a commit with the given schedules at the time at.
func newScheduleFixture(t *testing.T, at time.Time, schedules ...pipeline.Schedule) *scheduleFixture {
	f := &scheduleFixture{t: t, state: fsm.New(), fired: make(map[string]int)}
	c := fsm.Commit{Repo: "acme/api", SHA: "aaaa", Ref: "refs/heads/main", Event: fsm.EventPush}
	f.apply(at, fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "n1"}}})
	f.apply(at, fsm.Command{AddBuild: &fsm.AddBuild{Key: "k", Commit: c}})
	id := fsm.JobID{Build: 1}
	f.apply(at, fsm.Command{AssignJob: &fsm.AssignJob{Job: id, N: 1, Node: "n1"}})
	p := &pipeline.Pipeline{Jobs: []pipeline.Job{{Name: "a"}}, Schedules: schedules}
	ref := fsm.AttemptRef{Job: id, N: 1, Token: fsm.Token{Index: f.index}}
	f.apply(at, fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: ref, Outcome: fsm.Outcome{Status: fsm.Passed, Plan: p}}})
	return f
}

func (f *scheduleFixture) apply(at time.Time, commands ...fsm.Command) {
	f.index++
	for i := range commands {
		commands[i].At = at
	}
	next, results := fsm.Apply(f.state, f.index, 1, commands)
	for i, r := range results {
		if r.Err != nil {
			f.t.Fatalf("%+v rejected: %v", commands[i], r.Err)
		}
		if fire := commands[i].FireSchedule; fire != nil && r.Build != 0 {
			f.fired[runName(fire.Spec.Cron, fire.Due)]++
		}
	}
	f.state = next
	f.past = append(f.past, next)
}

func runName(cron string, at time.Time) string {
	return fmt.Sprintf("%s at %s", cron, at.UTC().Format(time.DateTime))
}

func at(text string) time.Time {
	t, err := time.Parse(time.DateTime, text)
	if err != nil {
		panic(err)
	}
	return t
}

// Across 100 leader changes, with overlapping terms and stale states, no run is missed and none starts twice.
func TestSchedulesAcrossLeaderChanges(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 14))
	specs := []pipeline.Schedule{
		{Cron: "*/7 * * * *", Timezone: "UTC", Branch: "main"},
		{Cron: "13 */2 * * *", Timezone: "Europe/Berlin", Branch: "main"},
		{Cron: "0 9 * * 1-5", Timezone: "America/New_York", Branch: "main"},
	}
	start := at("2026-05-04 10:00:00")
	f := newScheduleFixture(t, start, specs...)
	now := start
	old := NewCalendar() // belongs to a deposed leader that has not noticed yet
	for range 100 {
		calendar := NewCalendar()
		for range 1 + rng.IntN(6) {
			now = now.Add(time.Duration(rng.IntN(20*60)) * time.Second)
			for _, c := range []*Calendar{old, calendar} {
				seen := f.past[len(f.past)-1-rng.IntN(min(len(f.past), 5))]
				commands, _ := Decide(seen, Observations{}, c, now.Add(-time.Duration(rng.IntN(3))*time.Second))
				f.apply(now, commands...)
			}
		}
		old = calendar
	}
	commands, next := Decide(f.state, Observations{}, old, now)
	f.apply(now, commands...)
	if next.IsZero() && len(commands) == 0 {
		t.Error("no further due time")
	}
	want := make(map[string]bool)
	for minute := start.Add(time.Minute); !minute.After(now); minute = minute.Add(time.Minute) {
		for _, s := range specs {
			if isDueNaive(t, &s, minute) {
				want[runName(s.Cron, minute)] = true
			}
		}
	}
	if len(want) < 200 {
		t.Fatalf("only %d runs were due", len(want))
	}
	for run := range want {
		if f.fired[run] != 1 {
			t.Errorf("%s was started %d times", run, f.fired[run])
		}
	}
	for run := range f.fired {
		if !want[run] {
			t.Errorf("%s was started but was not due", run)
		}
	}
	if builds := f.state.BuildCount() - 1; builds != len(want) {
		t.Errorf("got %d builds for %d runs", builds, len(want))
	}
}

// isDueNaive reports whether one of the test's schedules is due at the given minute, without using a cron parser.
func isDueNaive(t *testing.T, s *pipeline.Schedule, minute time.Time) bool {
	zone, err := time.LoadLocation(s.Timezone)
	if err != nil {
		t.Fatal(err)
	}
	m := minute.In(zone)
	switch s.Cron {
	case "*/7 * * * *":
		return m.Minute()%7 == 0
	case "13 */2 * * *":
		return m.Minute() == 13 && m.Hour()%2 == 0
	}
	return m.Minute() == 0 && m.Hour() == 9 && m.Weekday() != time.Saturday && m.Weekday() != time.Sunday
}

// After a long outage, all due times older than an hour share one build, without iterating over every minute of a
// year.
func TestSchedulesAfterLongOutage(t *testing.T) {
	start := at("2025-03-01 00:00:00")
	f := newScheduleFixture(t, start,
		pipeline.Schedule{Cron: "* * * * *", Timezone: "UTC", Branch: "main"},
		pipeline.Schedule{Cron: "0 0 1 5 *", Timezone: "UTC", Branch: "main"},
		pipeline.Schedule{Cron: "no cron", Timezone: "UTC", Branch: "main"},
		pipeline.Schedule{Cron: "1 * * * *", Timezone: "Nowhere/Atall", Branch: "main"})
	now := at("2026-06-01 12:00:30")
	commands, _ := Decide(f.state, Observations{}, NewCalendar(), now)
	f.apply(now, commands...)
	if f.fired[runName("0 0 1 5 *", at("2026-05-01 00:00:00"))] != 1 {
		t.Error("the newer of two missed yearly runs was not started")
	}
	if f.fired[runName("* * * * *", at("2026-06-01 11:00:00"))] != 1 || f.fired[runName("* * * * *", at("2026-06-01 12:00:00"))] != 1 {
		t.Error("the runs at both ends of the last hour were not started")
	}
	if len(f.fired) != 62 {
		t.Errorf("%d builds were started, want 62", len(f.fired))
	}
	if commands, next := Decide(f.state, Observations{}, NewCalendar(), now); len(commands) > 0 || !next.Equal(at("2026-06-01 12:01:00")) {
		t.Errorf("a second round returned %d commands and the next due time %s", len(commands), next)
	}
}
