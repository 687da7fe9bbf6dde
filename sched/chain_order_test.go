package sched

import (
	"slices"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
)

// reversedRuns returns a world with four pushes whose runs end in reverse order. An outage lasts for this many seconds.
func reversedRuns(t *testing.T, outage int, deployTime time.Duration) (w *orderWorld, pushes []fsm.BuildID) {
	w = newOrderWorld(t, orderScenario{
		event: fsm.EventPush, links: []string{activity.WorkflowRun}, outage: *gitDown, affected: fsm.KindPlan, until: outage,
		runTimes: []int{1},
	})
	for n := range 4 {
		pushes = append(pushes, w.add(w.commit(n)))
	}

	w.runTimeOf = func(j *fsm.Job) time.Duration {
		if i := slices.Index(pushes, j.ID.Build); i >= 0 {
			return time.Duration(4-i) * 10 * time.Second
		}
		return deployTime / 2 // such a build has two jobs
	}
	return w, pushes
}

func TestChainsKeepOrderBeyondOutageWait(t *testing.T) {
	w, pushes := reversedRuns(t, 10, 25*time.Minute)
	w.run(2 * time.Hour)

	if got := w.deployedEvents(); !slices.Equal(got, pushes) {
		t.Errorf("deployed %v, want %v", got, pushes)
	}
}

func TestChainDoesNotWaitAfterSlowPlan(t *testing.T) {
	w, pushes := reversedRuns(t, 0, time.Second)
	w.now = w.now.Add(2 * planStallsAfter)
	w.run(15 * time.Second)

	if got := w.deployedEvents(); !slices.Equal(got, pushes[3:]) {
		t.Errorf("deployed %v, want %v", got, pushes[3:])
	}
}

func TestChainDoesNotWaitForLaterPush(t *testing.T) {
	w, pushes := reversedRuns(t, 0, time.Second)
	w.fault = func(_ fsm.NodeID, j *fsm.Job) *fsm.Outcome {
		if event, depth := w.eventOf(j.ID.Build); event == pushes[3] && depth == 1 && j.Kind == fsm.KindRun {
			return pullDown
		}
		return nil
	}
	w.run(5 * time.Minute)

	w.repair()
	w.run(time.Minute)
	if got := w.deployedEvents(); slices.Index(got, pushes[3]) != 3 {
		t.Errorf("deployed %v, want %d last", got, pushes[3])
	}
}
