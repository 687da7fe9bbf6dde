package sched

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
)

func TestProbePausesAndResumesHost(t *testing.T) {
	w := newHostWorld(t, 1, "a")
	w.breakHosts(fsm.KindRun, diskError, "a")
	w.push(false)
	w.run(5 * time.Minute)

	w.wantPaused("a", true)
	if r := w.why(fsm.JobID{Build: 1, Seq: 1}); r.Code != fsm.ReasonPaused {
		t.Errorf("reason = %+v", r)
	}

	w.repair()
	w.fleet["a"] = Presence{Incarnation: 1, Connected: true}
	w.run(2 * time.Second)
	w.wantPaused("a", false)
	w.wantBuilds(fsm.Passed)
}

func TestThreeFailedStartsPauseHost(t *testing.T) {
	for o, kind := range map[*fsm.Outcome]fsm.JobKind{engineError: fsm.KindRun, gitError: fsm.KindPlan, gitDown: fsm.KindPlan} {
		w := newHostWorld(t, 2, "a", "b")
		w.breakHosts(kind, o, "a")
		for range 3 {
			w.wantPaused("a", false)
			w.push(false)
			w.run(10 * time.Second)
		}
		w.wantPaused("a", true)

		w.run(time.Minute)
		w.wantPaused("a", false)

		w.push(false)
		w.run(10 * time.Second)
		w.wantPaused("a", true)
		w.wantBuilds(fsm.Passed)
	}
}

func TestTwoHostsWithoutTheGitServerArePaused(t *testing.T) {
	w := newHostWorld(t, 1, "a", "b", "c")
	w.breakHosts(fsm.KindPlan, gitDown, "a", "b")
	for range 6 {
		w.wantNeverPaused()
		w.push(false)
		w.run(30 * time.Second)
	}

	w.wantPaused("a", true)
	w.wantPaused("b", true)
	w.wantPaused("c", false)
	w.wantBuilds(fsm.Passed)
}

func TestContainersThatDieOnBrokenHostsCostNothing(t *testing.T) {
	w := newHostWorld(t, 1, "a", "b", "c")
	w.runTime = time.Minute
	w.repair()
	w.push(false)

	for range 2 {
		w.run(time.Second)
		j, _ := w.state.Job(fsm.JobID{Build: 1, Seq: 1})
		a, _ := j.Current()
		w.apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: j.Ref(a), Outcome: *diskError}})
	}

	w.run(2 * time.Minute)
	w.wantBuilds(fsm.Passed)
}

func TestNoexecHostIsTheLastResort(t *testing.T) {
	w := newHostWorld(t, 3, "a", "b")
	w.fleet["a"] = Presence{Incarnation: 1, Connected: true, noExec: true}
	w.runTime = time.Hour
	w.repair()
	w.push(false)
	w.run(time.Minute)

	if n, _ := w.state.Node("a"); n.Placed != 0 {
		t.Fatalf("the host has %d jobs", n.Placed)
	}
	for j := range w.state.Queued() {
		if r := w.why(j.ID); !strings.Contains(r.Message, "noexec") {
			t.Errorf("reason = %+v", r)
		}
	}

	w.fleet["b"] = w.fleet["a"]
	w.run(time.Second)
	if n, _ := w.state.Node("a"); n.Placed != 1 {
		t.Errorf("all hosts have noexec, and the free one has %d jobs", n.Placed)
	}
}

func TestForkPausesNoHost(t *testing.T) {
	w := newHostWorld(t, 4, "a", "b")
	w.breakHosts(fsm.KindRun, engineError, "a")
	for range 4 {
		w.push(true)
		w.run(time.Minute)
	}

	w.wantBuilds(fsm.Passed)
	w.wantNeverPaused()
}

func TestBadPipelineEndsAndPausesNoHost(t *testing.T) {
	w := newHostWorld(t, 8, "a", "b", "c")
	w.breakHosts(fsm.KindRun, engineError, "a", "b", "c")
	w.push(false)
	w.run(time.Minute)

	w.wantBuilds(fsm.Errored)
	w.wantNeverPaused()
}

func TestBuildsWaitDuringOutage(t *testing.T) {
	const builds, outage = 20, 29 * time.Minute

	for o, kind := range map[*fsm.Outcome]fsm.JobKind{gitDown: fsm.KindPlan, pullDown: fsm.KindRun} {
		w := newHostWorld(t, 1, "a", "b", "c")
		w.runTime = 0
		w.breakHosts(kind, o, "a", "b", "c")
		for range builds {
			w.push(false)
		}
		w.run(outage)

		if queued := w.state.QueuedCount(); queued != builds {
			t.Errorf("%d jobs wait without a slot", queued)
		}
		if limit := 2*builds + int(outage/(10*time.Second)); w.failedStarts > limit {
			t.Errorf("the server was tried %d times, want at most %d", w.failedStarts, limit)
		}
		for j := range w.state.Queued() {
			if r := w.why(j.ID); r.Code != fsm.ReasonBackoff {
				t.Errorf("reason = %+v", r)
			}
		}

		w.repair()
		w.run(15 * time.Second)
		w.wantBuilds(fsm.Passed)
		w.wantNeverPaused()
	}
}

func TestWorkCountsOutageTries(t *testing.T) {
	w := newHostWorld(t, 1, "a")
	w.breakHosts(fsm.KindPlan, gitDown, "a")
	w.push(false)
	w.run(time.Minute)

	next := fsm.AttemptRef{Job: fsm.JobID{Build: 1}, N: w.failedStarts + 1}
	if got := Work(w.state, next).OutageTries; got == 0 || got != w.failedStarts {
		t.Errorf("got %d after %d failed starts", got, w.failedStarts)
	}
}

func TestOutageWaitEnds(t *testing.T) {
	w := newHostWorld(t, 1, "a")
	w.apply(fsm.Command{ChangeSettings: &fsm.ChangeSettings{Set: []fsm.SettingValue{{Name: "outage-wait", Value: "2m"}}}})
	w.breakHosts(fsm.KindPlan, gitDown, "a")
	w.push(false)
	w.push(false)

	w.run(2 * time.Minute)
	w.wantBuilds(fsm.Running)

	w.run(time.Second)
	w.wantBuilds(fsm.Errored)
}

// However the other hosts are broken, and however busy the healthy one is, a good commit passes.
func TestOneHealthyHostIsEnough(t *testing.T) {
	faults := []*fsm.Outcome{engineError, gitError, diskError, pullDown, nil}

	for seed := range uint64(40) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			hosts := []string{"a", "b", "c", "d", "e"}[:2+random.IntN(4)]
			w := newHostWorld(t, 1+random.IntN(6), hosts...)
			w.runTime = time.Duration(random.IntN(60)) * time.Second

			broken := make(map[fsm.NodeID]*fsm.Outcome)
			for _, i := range random.Perm(len(hosts))[1:] {
				broken[fsm.NodeID(hosts[i])] = faults[random.IntN(len(faults))]
			}
			w.fault = func(host fsm.NodeID, _ *fsm.Job) *fsm.Outcome { return broken[host] }

			w.push(false)
			w.push(false)
			w.run(15 * time.Minute)

			w.wantBuilds(fsm.Passed)
			for host := range w.everPaused {
				if broken[host] == nil {
					t.Errorf("the healthy host %s was paused", host)
				}
			}
		})
	}
}
