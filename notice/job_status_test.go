package notice

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/forgetest"
	"github.com/codepr/narwhal/pipeline"
)

// planWithJobStatuses starts a forge with job statuses, and plans build 1 with the given jobs.
func planWithJobStatuses(t *testing.T, kind string, jobs ...pipeline.Job) (*fixture, *forgetest.Forge) {
	fx := newFixture(t)
	forge, cloneURL := fx.startForge(kind, "right")
	fx.must(fsm.Command{SetJobStatuses: &fsm.SetJobStatuses{Name: firstTarget(fx.State()).Name, On: true}})
	fx.plan(fx.push(cloneURL, sha), jobs...)
	return fx, forge
}

func (fx *fixture) plan(b fsm.BuildID, jobs ...pipeline.Job) {
	fx.assignPlanJob(b)
	fx.finishPlanJob(b, fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: jobs}})
}

// runJob runs a job of the newest build.
func (fx *fixture) runJob(seq uint32, status fsm.Status) {
	id := fsm.JobID{Build: fsm.BuildID(fx.State().BuildCount()), Seq: seq}
	fx.must(fsm.Command{AssignJob: &fsm.AssignJob{Job: id, N: 1, Node: "n1", Incarnation: 1}})
	j, _ := fx.State().Job(id)
	a, _ := j.Current()
	fx.must(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: j.Ref(a), Outcome: fsm.Outcome{Status: status, Message: "exit 1"}}})
}

func matrix(name string, size int) (jobs []pipeline.Job) {
	for i := range size {
		jobs = append(jobs, pipeline.Job{Name: fmt.Sprintf("%s (%d)", name, i), Of: name})
	}
	return jobs
}

func plainJobs(n int) (jobs []pipeline.Job) {
	for i := range n {
		jobs = append(jobs, pipeline.Job{Name: fmt.Sprint("job", i)})
	}
	return jobs
}

// statesByName returns the states that the forge got for each status, in order.
func statesByName(forge *forgetest.Forge) map[string]string {
	states := map[string]string{}
	for _, s := range forge.Statuses(sha) {
		name := strings.TrimPrefix(s.Context, "narwhal/push")
		states[name] = strings.TrimSpace(states[name] + " " + s.State)
	}
	return states
}

func TestJobStatuses(t *testing.T) {
	for kind, state := range map[string]struct{ running, failed, canceled string }{
		"github": {"pending", "failure", "error"}, "gitea": {"pending", "failure", "error"},
		"gitlab": {"running", "failed", "canceled"},
	} {
		fx, forge := planWithJobStatuses(t, kind, append(matrix("test", 2),
			pipeline.Job{Name: "flaky", AllowFailure: true}, pipeline.Job{Name: "docs", Skip: "no path matches"},
			pipeline.Job{Name: "pack", Needs: []string{"test (1)"}},
			pipeline.Job{Name: "deploy", Needs: []string{"pack"}, When: pipeline.When{Manual: true}})...)
		fx.startNotifier()
		fx.waitForDelivery()
		fx.runJob(1, fsm.Passed)
		fx.runJob(2, fsm.Failed)
		fx.runJob(3, fsm.Failed)
		fx.waitForDelivery()
		want := map[string]string{
			"": state.running + " " + state.failed, "/test": "pending " + state.failed, "/test (0)": "pending success",
			"/test (1)": "pending " + state.failed, "/flaky": "pending success", "/docs": "success",
			"/pack": "pending " + state.canceled,
		}
		if got := statesByName(forge); !maps.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", kind, got, want)
		}
		for _, s := range forge.Statuses(sha) {
			if s.Context == "narwhal/push/test" && s.State == state.failed && (!strings.HasSuffix(s.TargetURL, "/builds/1#job-1.2") ||
				s.Description != "build 1: 1 of 2 did not pass; test (1): exit 1") {
				t.Errorf("%s: the matrix has the status %+v", kind, s)
			}
		}
	}
}

func TestDescriptionOfACanceledJob(t *testing.T) {
	for message, want := range map[string]string{
		"dependency test did not pass (failed)": "build 1: canceled: dependency test failed",
		"canceled by otter":                     "build 1: canceled by otter",
		"rejected by otter":                     "build 1: canceled: rejected by otter",
	} {
		if got := describeJob(&fsm.JobStatus{Job: fsm.JobID{Build: 1}, Status: fsm.Canceled, Message: message}); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestCanceledBuildLeavesNoJobPending(t *testing.T) {
	fx, forge := planWithJobStatuses(t, "gitlab", append(matrix("big", 21), pipeline.Job{Name: "after", Needs: []string{"big (0)"}})...)
	fx.startNotifier()
	fx.waitForDelivery()
	fx.must(fsm.Command{CancelBuild: &fsm.CancelBuild{Build: 1, By: "otter"}})
	fx.waitForDelivery()
	want := map[string]string{"": "running canceled", "/big": "pending canceled", "/after": "pending canceled"}
	if got := statesByName(forge); !maps.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func (fx *fixture) failDelivery(n *fsm.Notification) {
	fx.must(fsm.Command{SettleNotice: &fsm.RecordDelivery{To: n.To, Seq: n.Seq, Answer: fsm.DeliveryResult{Fate: fsm.DeliveryFailed}}})
}

// A skipped job's success alone would make GitLab's pipeline pass.
func TestGitLabGetsTheBuildStatusFirst(t *testing.T) {
	fx, _ := planWithJobStatuses(t, "gitlab", pipeline.Job{Name: "docs", Skip: "no path matches"}, pipeline.Job{Name: "test"})
	for _, when := range []string{"at first", "after a failure"} {
		due, _ := Due(fx.State(), nil, time.Now().Add(time.Hour))
		if len(due) != 1 || due[0].Job != nil {
			t.Fatalf("%s: %d notifications are due, want only the build's", when, len(due))
		}
		fx.failDelivery(due[0])
	}
}

func TestOrderOfJobStatuses(t *testing.T) {
	fx, _ := planWithJobStatuses(t, "gitea", plainJobs(10)...)
	fx.runJob(10, fsm.Passed)
	fx.push(fx.cloneURL(), strings.Repeat("b", 40))
	due, _ := Due(fx.State(), nil, time.Now())
	if len(due) != 5 || due[0].Job != nil || due[1].Job != nil || due[2].Job.Name != "job9" || due[3].Job.Name != "job0" {
		t.Fatalf("due: %+v; want both builds, the job's result and two pending jobs", due)
	}
	fx.failDelivery(due[0])
	if due, _ = Due(fx.State(), nil, time.Now()); len(due) != 1 || due[0].Job != nil {
		t.Errorf("%d notifications are due for a failing forge, want only the new build's", len(due))
	}
}

func (fx *fixture) cloneURL() string {
	b, _ := fx.State().Build(1)
	return b.Commit.CloneURL
}

func TestJobStatusesToGitHubArePaced(t *testing.T) {
	fx, _ := planWithJobStatuses(t, "github", plainJobs(3*pendingLimit)...)
	nt := fx.notifier()
	now := time.Now().Add(pendingDelay)
	nt.pace.now = func() time.Time { return now }
	nt.pace.isHosted = func(*fsm.NotificationTarget) bool { return true }
	deliver := func() (count int, next time.Duration) {
		for {
			s, due, next := nt.claimDue()
			if len(due) == 0 {
				return count, next
			}
			for _, n := range due {
				nt.deliver(t.Context(), firstTarget(s), n)
				count++
			}
		}
	}
	defer nt.forges.CloseIdleConnections()
	count, next := deliver()
	if count != pendingLimit || next != time.Minute {
		t.Errorf("%d statuses were sent, and the next is due in %s", count, next)
	}
	fx.push(fx.cloneURL(), strings.Repeat("b", 40))
	if count, _ := deliver(); count != 1 {
		t.Errorf("%d statuses were sent, want only the new build's", count)
	}
	now = now.Add(time.Minute)
	if count, _ := deliver(); count != pendingLimit {
		t.Errorf("%d statuses were sent after a minute, want %d", count, pendingLimit)
	}
}

func TestRateLimitOmitsPendingJobStatuses(t *testing.T) {
	fx, _ := planWithJobStatuses(t, "github", plainJobs(3)...)
	fx.runJob(1, fsm.Passed)
	// settle gives a result to the first due notification until none is due, and returns their names and states.
	settle := func(after time.Duration, result fsm.DeliveryResult) (sent string, next time.Duration) {
		for {
			due, next := Due(fx.State(), nil, time.Now().Add(after))
			if len(due) == 0 {
				return sent, next
			}
			n := due[0]
			status := fx.notifier().statusOf(n)
			sent += fmt.Sprintf("%s %s; ", strings.TrimPrefix(status.Name, "narwhal/"), status.State)
			fx.must(fsm.Command{SettleNotice: &fsm.RecordDelivery{To: n.To, Seq: n.Seq, Try: n.Tries, Answer: result}})
		}
	}
	delivered := fsm.DeliveryResult{Fate: fsm.Delivered}
	settle(0, fsm.DeliveryResult{Fate: fsm.DeliveryFailed, Spare: time.Minute})
	if got, next := settle(2*time.Minute, delivered); got != "push/job0 passed; push running; " || next > 58*time.Minute {
		t.Errorf("after the wait, %q are sent, and the next is due in %s", got, next)
	}
	fx.runJob(2, fsm.Failed)
	if got, _ := settle(30*time.Minute, delivered); !strings.HasSuffix(got, "push/job1 failed; ") {
		t.Errorf("after a job has ended, %q are sent", got)
	}
	if got, _ := settle(61*time.Minute, delivered); got != "push/job2 queued; " {
		t.Errorf("after an hour, %q are sent", got)
	}
}

func TestStatusNamesStayDistinct(t *testing.T) {
	long := strings.Repeat("ü", 300)
	seen := map[string]bool{}
	for _, name := range []string{"t (a b)", "t (a  b)", "t (🐧)", "t (🍎)", long + "1", long + "2"} {
		got := statusName(name)
		if seen[got] || utf8.RuneCountInString(got) > maxStatusName || strings.Map(acceptedRune, got) != got {
			t.Errorf("%q has the name %q", name, got)
		}
		seen[got] = true
	}
	if !seen["t (a b)"] {
		t.Error("a valid name was changed")
	}
}
