package sched

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

func TestOutdatedNodeGetsNoNewJobs(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.d.cfg.UnknownStateVersion = 6
		f.log.mustPropose(t, fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: 5}})
		old := f.dial(hello("a", 1))
		f.push("1")
		old.report(finishReport(old.waitAssignments(1)[0].Ref, onePlan))
		synctest.Wait()
		f.push("2")
		synctest.Wait()

		f.log.mustPropose(t, fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: 7}})
		for id, outcome := range map[string]fsm.Outcome{"1.1": {Status: fsm.Passed}, "2.0": onePlan} {
			a, _ := f.job(id).Current()
			old.report(finishReport(f.job(id).Ref(a), outcome))
		}
		synctest.Wait()
		if status := f.job("1.1").Status; status != fsm.Passed {
			t.Errorf("the job that was running is %s", status)
		}
		reasons, err := f.d.Why(f.job("2.0").ID)
		if err != nil || f.job("2.0").Status != fsm.Queued || reasons[0][0].Code != fsm.ReasonOutdated {
			t.Fatalf("the plan job is %s with the reasons %+v, error %v", f.job("2.0").Status, reasons, err)
		}

		upgraded := hello("a", 2)
		upgraded.StateVersion = 7
		f.dial(upgraded).waitAssignments(1)
	})
}

// The leader raises the state version without waiting for workers, and a pool keeps creating them from its old image.
func TestWorkerOfEarlierReleaseGetsJobs(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		old := workerHello(f.addWorkerToken(), "old")
		old.StateVersion = stateversion.Outcomes
		f.dial(old)

		planHello := hello("planner", 1)
		planHello.Node.PlanOnly = true
		planner := f.dial(planHello)
		f.push("1")
		planner.report(finishReport(planner.waitAssignments(1)[0].Ref, onePlan))
		synctest.Wait()

		if a, _ := f.job("1.1").Current(); a.Node != old.Node.ID {
			reasons, err := f.d.Why(f.job("1.1").ID)
			t.Errorf("the worker did not get the job: %+v, error %v", reasons, err)
		}
	})
}

// A node without the Raft log keeps running during a restore. It may have finished an attempt that the restored state
// still shows.
func TestAttemptOfEarlierEpochIsNotSentAgain(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		node := f.dial(hello("a", 1))
		f.push("1")
		before := node.waitAssignments(1)[0].Ref
		f.log.mustPropose(t, fsm.Command{RaiseEpoch: &fsm.RaiseEpoch{Epoch: 2}})
		if after := f.dial(hello("a", 1)).waitAssignments(1)[0].Ref; after == before {
			t.Errorf("the node got attempt %s again", after)
		}
	})
}

// A node of the first release does not report its lease. If it can get no jobs, that must not delay the failover of others.
func TestOutdatedNodeDoesNotRaiseLeaseBound(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.endLeadership()
		f.log.mustPropose(t, fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
		f.elect(5 * time.Second)
		f.d.cfg.UnknownStateVersion = 6
		time.Sleep(2 * testUnknownLease)
		old := hello("old", 1)
		old.Lost = 0
		f.dial(old)
		synctest.Wait()
		if state, _ := f.log.Watch(); state.LeaseBound() >= testUnknownLease {
			t.Errorf("the lease bound is %s", state.LeaseBound())
		}
	})
}
