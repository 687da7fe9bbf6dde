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
func eventAt(kind fsm.Turn, term uint64, seconds float64) api.Moment {
	return api.Moment{What: kind.String(), Term: term, At: noon.Add(time.Duration(seconds * float64(time.Second))), Job: &job, Attempt: 1}
}

// buildWith returns a build with one job that has the given attempts.
func buildWith(status fsm.Status, events []api.Moment, attempts ...api.Attempt) history {
	return history{api.Build{ID: 7, Status: status, Jobs: []api.Job{{ID: job, Attempts: attempts}}}, events}
}

func TestRoundCheck(t *testing.T) {
	passed := api.Attempt{N: 1, Node: "other", Status: fsm.Passed}
	lost := api.Attempt{N: 1, Node: "other", Status: fsm.Errored, Cause: fsm.CauseNodeLost}
	onVictim := lost
	onVictim.Node = "victim"
	retry := api.Attempt{N: 2, Node: "other", Status: fsm.Passed}
	lostAfterFault := []api.Moment{eventAt(fsm.TurnStarted, 3, -1), eventAt(fsm.TurnLost, 4, 1)}
	for _, tt := range []struct {
		name      string
		build     history
		takesJobs bool

		lost, doubled, disturbed int
	}{
		{name: "a job that noticed nothing", build: buildWith(fsm.Passed, []api.Moment{eventAt(fsm.TurnStarted, 3, -1), eventAt(fsm.TurnFinished, 4, 1)}, passed)},
		{name: "a build that is lost", build: buildWith(fsm.Errored, nil), lost: 1},
		{name: "two results", build: buildWith(fsm.Passed, nil, passed, retry), doubled: 1},
		{name: "a job elsewhere that had to run again", build: buildWith(fsm.Passed, lostAfterFault, lost, retry), disturbed: 1},
		{name: "the victim's, which runs on without it", build: buildWith(fsm.Passed, lostAfterFault, onVictim, retry), disturbed: 1},
		{name: "the victim's, which goes with it", build: buildWith(fsm.Passed, lostAfterFault, onVictim, retry), takesJobs: true},
		{name: "one that was over before", build: buildWith(fsm.Passed, []api.Moment{eventAt(fsm.TurnStarted, 3, -2), eventAt(fsm.TurnFinished, 3, -1)}, lost, retry)},
		{name: "one that started after", build: buildWith(fsm.Passed, []api.Moment{eventAt(fsm.TurnStarted, 4, 1), eventAt(fsm.TurnLost, 4, 2)}, lost, retry)},
	} {
		t.Run(tt.name, func(t *testing.T) {
			for name, f := range map[string]fault{
				"by terms":     {victim: "victim", losesJobs: tt.takesJobs, term: 3, at: noon.Add(time.Hour)},
				"by the clock": {victim: "victim", losesJobs: tt.takesJobs, at: noon},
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
	b := history{events: []api.Moment{
		{What: "accepted", Term: 3, At: noon}, eventAt(fsm.TurnAssigned, 3, 1), eventAt(fsm.TurnStarted, 4, 2),
		eventAt(fsm.TurnAssigned, 4, 4), eventAt(fsm.TurnAssigned, 4, 3),
	}}
	if got := acceptedTerm([]history{b}); got != 3 {
		t.Errorf("accepted in term %d", got)
	}
	if at, ok := firstDispatch([]history{b}, 3); !ok || at.Sub(noon) != 3*time.Second {
		t.Errorf("dispatched at %s, %v", at, ok)
	}
	if at, ok := firstDispatch([]history{b}, 4); ok {
		t.Errorf("dispatched at %s, by nobody", at)
	}
}

func TestReruns(t *testing.T) {
	b := buildWith(fsm.Passed, nil,
		api.Attempt{N: 1, Node: "victim", Status: fsm.Errored, Cause: fsm.CauseNodeLost, EndedAt: noon},
		api.Attempt{N: 2, Node: "other", Status: fsm.Passed, StartedAt: noon.Add(time.Second)})
	if got := reruns(b, "victim"); len(got) != 1 || !got[0].lost.Equal(noon) || got[0].started.Sub(noon) != time.Second {
		t.Errorf("%+v", got)
	}
	if got := reruns(b, "other"); got != nil {
		t.Errorf("of a node that lost nothing: %+v", got)
	}
}

func TestPercentiles(t *testing.T) {
	var values []time.Duration
	for n := 40; n > 0; n-- {
		values = append(values, time.Duration(n)*time.Second)
	}
	if got := *newPercentiles(values); got != (percentiles{N: 40, P50: 20, P95: 38, Max: 40}) {
		t.Errorf("%+v", got)
	}
	if newPercentiles(nil) != nil {
		t.Error("a spread of nothing")
	}
}
