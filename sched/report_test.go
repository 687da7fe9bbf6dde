package sched

import (
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

// A result that is too large for the Raft log still ends its attempt, and the other reports in its batch are
// applied. Otherwise the node would resend them forever.
func TestReportTooLargeForTheLog(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.log.maxCommand = 256 << 10
		n := f.dial(hello("n1", 1))
		n.waitAssignments(0)
		f.push("aaaa")
		f.push("bbbb")
		set := n.waitAssignments(2)
		large := fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure, ExitCode: 3, LogBytes: 70, Message: strings.Repeat("x", 300<<10)}
		reports := []link.Report{finishReport(set[0].Ref, large), finishReport(set[1].Ref, onePlan), {Ref: set[0].Ref, Outcome: &large}}
		for i := range reports {
			reports[i].ID = uint64(i + 1)
		}
		n.send(&link.Up{Reports: reports})
		for acks := 0; acks < len(reports); {
			for _, ack := range n.receive().Acks {
				if acks++; ack.Stale {
					t.Errorf("report %d was rejected", ack.ID)
				}
			}
		}
		j := f.job("1.0")
		if a, _ := j.Current(); j.Status != fsm.Errored || j.Cause != fsm.CauseConfig || a.ExitCode != 3 || a.LogBytes != 70 ||
			!strings.Contains(j.Message, "result: failed: ") || !strings.Contains(j.Message, "256 KiB") || len(j.Message) > 2000 {
			t.Errorf("the job with the oversized result is %s (%s): %.2000s", j.Status, j.Cause, j.Message)
		}
		if j := f.job("2.0"); j.Status != fsm.Passed {
			t.Errorf("the other job is %s: %s", j.Status, j.Message)
		}
	})
}

// A result that an older node cannot read also ends its attempt, with a message that names the node to upgrade.
func TestReportTooNewForOlderNode(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.log.rejectPlans = true
		n := f.dial(hello("n1", 1))
		n.waitAssignments(0)
		f.push("aaaa")
		set := n.waitAssignments(1)
		report := finishReport(set[0].Ref, onePlan)
		report.ID = 1
		n.send(&link.Up{Reports: []link.Report{report}})
		for acks := 0; acks < 1; {
			for _, ack := range n.receive().Acks {
				if acks++; ack.Stale {
					t.Errorf("report %d was rejected", ack.ID)
				}
			}
		}
		f.log.rejectPlans, f.log.rejectCommitText = false, true
		f.push("bbbb")
		for len(set) != 1 || set[0].Ref.Job.Build != 2 {
			set = n.waitAssignments(1)
		}
		plan := onePlan
		plan.Text = &fsm.CommitText{Message: "commit message"}
		report = finishReport(set[0].Ref, plan)
		report.ID = 2
		n.send(&link.Up{Reports: []link.Report{report}})
		for acks := 0; acks < 1; {
			acks += len(n.receive().Acks)
		}
		if j := f.job("2.0"); j.Status != fsm.Passed {
			t.Errorf("after dropping the commit text, the plan job is %s (%s): %s", j.Status, j.Cause, j.Message)
		}
		if j := f.job("1.0"); j.Status != fsm.Errored || j.Cause != fsm.CauseConfig ||
			!strings.Contains(j.Message, "not all nodes support this feature yet: upgrade node n3; then retry the job. Original result: passed") {
			t.Errorf("the plan is %s (%s): %s", j.Status, j.Cause, j.Message)
		}
	})
}

// A plan job has no timeout of its own, but must not block its build forever if its node never reports.
func TestPlanJobTimesOut(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		n := f.dial(hello("n1", 1))
		n.waitAssignments(0)
		f.push("aaaa")
		ref := n.waitAssignments(1)[0].Ref
		n.report(link.Report{Ref: ref, Started: true})
		state, _ := f.log.Watch()
		tracker, start := NewTimeoutTracker(), state.Now()
		if expire, next := tracker.Overdue(state, start); len(expire) > 0 || !next.Equal(start.Add(2*time.Hour)) {
			t.Errorf("at the start: got %v, next %v", expire, next)
		}
		expire, _ := tracker.Overdue(state, start.Add(2*time.Hour))
		if len(expire) != 1 || expire[0].ExpireAttempt.Ref != ref || !strings.Contains(expire[0].ExpireAttempt.Message, "2h") {
			t.Errorf("after two hours: got %+v", expire)
		}
	})
}
