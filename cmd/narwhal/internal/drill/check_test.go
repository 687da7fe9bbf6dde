package drill

import (
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

var (
	noon = time.Date(2026, 11, 25, 12, 0, 0, 0, time.UTC)
	job  = fsm.JobID{Build: 7, Seq: 1}
)

// eventAt returns a timeline event of the job's first attempt, the given number of seconds after noon.
func eventAt(kind fsm.TimelineKind, term uint64, seconds float64) api.TimelineEvent {
	return api.TimelineEvent{What: kind.String(), Term: term, At: noon.Add(time.Duration(seconds * float64(time.Second))),
		Job: &job, Attempt: 1}
}

// buildWith returns a build with one job that has the given attempts.
func buildWith(status fsm.Status, events []api.TimelineEvent, attempts ...api.Attempt) buildHistory {
	return buildHistory{api.Build{ID: 7, Status: status, Jobs: []api.Job{{ID: job, Attempts: attempts}}}, events}
}

func TestRoundCheck(t *testing.T) {
	passed := api.Attempt{N: 1, Node: "other", Status: fsm.Passed}
	lost := api.Attempt{N: 1, Node: "other", Status: fsm.Errored, Cause: fsm.CauseNodeLost}
	onVictim := lost
	onVictim.Node = "victim"
	retry := api.Attempt{N: 2, Node: "other", Status: fsm.Passed}
	lostAfterFault := []api.TimelineEvent{eventAt(fsm.TimelineStarted, 3, -1), eventAt(fsm.TimelineLost, 4, 1)}
	for _, tt := range []struct {
		name      string
		build     buildHistory
		losesJobs bool

		lost, doubled, disturbed int
	}{
		{name: "unaffected job", build: buildWith(fsm.Passed,
			[]api.TimelineEvent{eventAt(fsm.TimelineStarted, 3, -1), eventAt(fsm.TimelineFinished, 4, 1)}, passed)},
		{name: "lost build", build: buildWith(fsm.Errored, nil), lost: 1},
		{name: "job passed twice", build: buildWith(fsm.Passed, nil, passed, retry), doubled: 1},
		{name: "job on another node was retried", build: buildWith(fsm.Passed, lostAfterFault, lost, retry), disturbed: 1},
		{name: "victim's job should have survived", build: buildWith(fsm.Passed, lostAfterFault, onVictim, retry), disturbed: 1},
		{name: "victim's job is expected to be lost", build: buildWith(fsm.Passed, lostAfterFault, onVictim, retry),
			losesJobs: true},
		{name: "attempt ended before the fault", build: buildWith(fsm.Passed,
			[]api.TimelineEvent{eventAt(fsm.TimelineStarted, 3, -2), eventAt(fsm.TimelineFinished, 3, -1)}, lost, retry)},
		{name: "attempt started after the fault", build: buildWith(fsm.Passed,
			[]api.TimelineEvent{eventAt(fsm.TimelineStarted, 4, 1), eventAt(fsm.TimelineLost, 4, 2)}, lost, retry)},
	} {
		t.Run(tt.name, func(t *testing.T) {
			for name, f := range map[string]fault{
				"by term": {victim: "victim", losesJobs: tt.losesJobs, term: 3, at: noon.Add(time.Hour)},
				"by time": {victim: "victim", losesJobs: tt.losesJobs, at: noon},
			} {
				var r Round
				r.check(tt.build, f)
				if r.Builds != 1 || r.Lost != tt.lost || r.Doubled != tt.doubled || r.Disturbed != tt.disturbed {
					t.Errorf("%s: %+v", name, r)
				}
			}
		})
	}
}

func TestFirstDispatch(t *testing.T) {
	b := buildHistory{events: []api.TimelineEvent{
		{What: "accepted", Term: 3, At: noon}, eventAt(fsm.TimelineAssigned, 3, 1), eventAt(fsm.TimelineStarted, 4, 2),
		eventAt(fsm.TimelineAssigned, 4, 4), eventAt(fsm.TimelineAssigned, 4, 3),
	}}
	if got := acceptedTerm([]buildHistory{b}); got != 3 {
		t.Errorf("acceptedTerm = %d, want 3", got)
	}
	if at, ok := firstDispatch([]buildHistory{b}, 3); !ok || at.Sub(noon) != 3*time.Second {
		t.Errorf("firstDispatch after term 3 = %s, %v; want 3s after noon", at, ok)
	}
	if at, ok := firstDispatch([]buildHistory{b}, 4); ok {
		t.Errorf("firstDispatch after term 4 = %s, want none", at)
	}
}

func TestReruns(t *testing.T) {
	b := buildWith(fsm.Passed, nil,
		api.Attempt{N: 1, Node: "victim", Status: fsm.Errored, Cause: fsm.CauseNodeLost, EndedAt: noon},
		api.Attempt{N: 2, Node: "other", Status: fsm.Passed, StartedAt: noon.Add(time.Second)})
	if got := reruns(b, "victim"); len(got) != 1 || !got[0].lost.Equal(noon) || got[0].started.Sub(noon) != time.Second {
		t.Errorf("reruns of the victim = %+v, want one that was lost at noon and started 1s later", got)
	}
	if got := reruns(b, "other"); got != nil {
		t.Errorf("reruns of a node that lost no jobs = %+v, want none", got)
	}
}

func TestPercentiles(t *testing.T) {
	var values []time.Duration
	for n := 40; n > 0; n-- {
		values = append(values, time.Duration(n)*time.Second)
	}
	if got := *newPercentiles(values); got != (percentiles{N: 40, P50: 20, P95: 38, Max: 40}) {
		t.Errorf("got %+v, want p50 20, p95 38 and max 40", got)
	}
	if newPercentiles(nil) != nil {
		t.Error("newPercentiles(nil) is not nil")
	}
}
