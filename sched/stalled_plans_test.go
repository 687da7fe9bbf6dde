package sched

import (
	"fmt"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func TestStalledPlansDoNotDelayOtherRepositories(t *testing.T) {
	w := newHostWorld(t, 1, "a")
	for range plansPerNode + 1 {
		w.push(false)
	}
	commands, _ := Decide(w.state, Observations{Fleet: w.fleet}, NewCalendar(), w.now)
	w.apply(commands...)

	for i, repo := range []string{"other/api", "other/api", "other/web"} {
		c := fsm.Commit{Repo: repo, SHA: fmt.Sprint("c", i), Ref: fmt.Sprint("refs/heads/b", i)}
		w.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}})
	}

	place, due := Plan(w.state, w.fleet, w.now)
	if len(place) > 0 || !due.Equal(w.now.Add(planStallsAfter)) {
		t.Fatalf("placed %v at once; the next round is at %s", place, due)
	}

	place, _ = Plan(w.state, w.fleet, due)
	if len(place) != 2 || place[0].Job.Build != plansPerNode+2 || place[1].Job.Build != plansPerNode+4 {
		t.Errorf("placed %v, want the first plan job of each other repository", place)
	}
}
