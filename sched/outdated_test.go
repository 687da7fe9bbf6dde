package sched

import (
	"testing"
	"testing/synctest"

	"github.com/codepr/narwhal/fsm"
)

func TestOutdatedNodeGetsNoNewJobs(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.d.cfg.UnknownStateVersion = 6
		f.log.mustPropose(t, fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: 5}})
		old := f.dial(hello("a", 1))
		f.push("1")
		plan := old.waitAssignments(1)[0].Ref

		f.log.mustPropose(t, fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: 7}})
		if ack := old.report(finishReport(plan, onePlan)); ack.Stale {
			t.Error("the result of the running job was rejected")
		}
		synctest.Wait()
		reasons, err := f.d.Why(f.job("1.1").ID)
		if err != nil || f.job("1.1").Status != fsm.Queued || reasons[0][0].Code != fsm.ReasonOutdated {
			t.Fatalf("the job is %s with the reasons %+v, error %v", f.job("1.1").Status, reasons, err)
		}

		upgraded := hello("a", 2)
		upgraded.StateVersion = 7
		f.dial(upgraded).waitAssignments(1)
	})
}
