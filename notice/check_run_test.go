package notice

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/outline"
	"github.com/codepr/narwhal/internal/testing/forgetest"
	"github.com/codepr/narwhal/pipeline"
)

// startApp connects a fake GitHub through an App with the given level of the permission checks.
func startApp(t *testing.T, checks string, jobStatuses bool) (*fixture, *forgetest.Forge) {
	fx := newFixture(t)
	f := (&forgetest.Forge{Kind: "github", App: forgetest.NewApp(), Projects: []string{"acme/api"}}).Start(t)
	f.SetAppPermission("checks", checks)
	target := fx.forgeTarget(f, f.URL)
	target.Connection, target.JobStatuses = &fsm.ForgeConnection{WebURL: f.URL, AppID: f.App.ID}, jobStatuses
	fx.setTarget(target, f.App.Key())
	return fx, f
}

// endJob runs a job until it has the outcome.
func (fx *fixture) endJob(id fsm.JobID, o fsm.Outcome) {
	fx.must(fsm.Command{AssignJob: &fsm.AssignJob{Job: id, N: 1, Node: "n1", Incarnation: 1}})
	j, _ := fx.State().Job(id)
	a, _ := j.Current()
	fx.must(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: j.Ref(a), Outcome: o}})
}

func failedWith(tests ...fsm.TestCase) fsm.Outcome {
	return fsm.Outcome{
		Status: fsm.Failed, Cause: fsm.CauseFailure, Message: "exit 1", Tests: &fsm.TestReport{Failed: len(tests), Failures: tests},
	}
}

// wantChecks compares the state and the external ID of each check run, oldest first, by name.
func wantChecks(t *testing.T, f *forgetest.Forge, want map[string]string) {
	t.Helper()
	got := map[string]string{}
	for _, run := range f.CheckRuns(sha) {
		name := strings.TrimPrefix(run.Name, "narwhal/push")
		state := strings.TrimPrefix(run.Status+run.Conclusion, "completed")
		got[name] = strings.TrimPrefix(got[name]+", "+state+" "+run.ExternalID, ", ")
	}
	if !maps.Equal(got, want) {
		t.Errorf("check runs:\n got %q\nwant %q", got, want)
	}
}

func TestCheckRuns(t *testing.T) {
	fx, f := startApp(t, "write", true)
	fx.plan(fx.push(f.CloneURL("acme/api"), sha), append(matrix("test", 1),
		pipeline.Job{Name: "flaky", AllowFailure: true}, pipeline.Job{Name: "docs", Skip: "no path matches"})...)
	stop := fx.startNotifier()
	fx.waitForDelivery()
	wantChecks(t, f, map[string]string{
		"": "in_progress 1", "/test": "in_progress 1", "/test (0)": "in_progress 1.1", "/flaky": "in_progress 1.2", "/docs": "skipped 1.3",
	})
	stop()
	fx.startNotifier() // a new leader completes the runs of the old one
	fx.runJob(1, fsm.Failed)
	fx.runJob(2, fsm.Failed)
	fx.waitForDelivery()
	wantChecks(t, f, map[string]string{
		"": "failure 1", "/test": "failure 1", "/test (0)": "failure 1.1", "/flaky": "neutral 1.2", "/docs": "skipped 1.3",
	})

	b, _ := fx.State().Build(1)
	fx.must(fsm.Command{AddBuild: &fsm.AddBuild{Key: "retry", Commit: b.Commit, RetryOf: 1, RetryJob: 1}})
	fx.waitForDelivery()
	if run := f.LatestCheckRuns(sha)["narwhal/push/test (0)"]; run.Status != "in_progress" || run.ExternalID != "2.1" {
		t.Errorf("after a retry: %+v", run)
	}
	if statuses := f.Statuses(sha); len(statuses) > 0 {
		t.Errorf("commit statuses too: %+v", statuses)
	}
}

func TestCheckRunDetails(t *testing.T) {
	for name, jobStatuses := range map[string]bool{"narwhal/push/test": true, "narwhal/push": false} {
		fx, f := startApp(t, "write", jobStatuses)
		fx.plan(fx.push(f.CloneURL("acme/api"), sha), pipeline.Job{Name: "test"})
		o := failedWith(fsm.TestCase{Name: "TestParse", Text: "got 1"})
		o.Summary = "## Coverage\n" + strings.Repeat("ü\n", 30_000)
		fx.endJob(fsm.JobID{Build: 1, Seq: 1}, o)
		nt := fx.notifier()
		nt.cfg.Annotations = func(context.Context, fsm.JobID, fsm.Attempt) []outline.Annotation {
			return append([]outline.Annotation{
				{Level: outline.Error, File: "/narwhal/src/a.go", Line: 3, Title: "vet", Message: "unused"},
				{Level: outline.Error, File: "../outside.go", Message: "not in the repository"},
			}, slices.Repeat([]outline.Annotation{{Level: outline.Warning, File: "b.go"}}, 50)...)
		}
		fx.start(nt)
		fx.waitForDelivery()
		out := f.LatestCheckRuns(sha)[name].Output
		want := forgetest.Annotation{Path: "a.go", Line: 3, EndLine: 3, Level: "failure", Title: "vet", Message: "unused"}
		if len(out.Annotations) != 50 || out.Annotations[0] != want {
			t.Errorf("%s: annotations %+v", name, out.Annotations)
		}
		for _, text := range []string{"`TestParse`", "not in the repository", "warning `b.go`", "## Coverage\nü"} {
			if !strings.Contains(out.Summary, text) {
				t.Errorf("%s: the summary lacks %q: %.500s", name, text, out.Summary)
			}
		}
	}
}

func TestResultArrivesIfGitHubRejectsTheDetails(t *testing.T) {
	fx, f := startApp(t, "write", false)
	fx.plan(fx.push(f.CloneURL("acme/api"), sha), pipeline.Job{Name: "test"})
	fx.runJob(1, fsm.Failed)
	nt := fx.notifier()
	nt.cfg.Annotations = func(context.Context, fsm.JobID, fsm.Attempt) []outline.Annotation {
		return []outline.Annotation{{Level: "unknown to GitHub", File: "a.go", Message: "text"}}
	}
	fx.start(nt)
	fx.waitForDelivery()
	wantChecks(t, f, map[string]string{"": "failure 1"})
}

// GitHub requires both a status and a check run of the same name to pass, so no pending status may be left behind.
func TestChangeOfTheChecksPermission(t *testing.T) {
	for _, c := range []struct{ before, after, statuses string }{
		{"", "", "pending success"}, {"read", "read", "pending success"}, {"", "write", "pending success"}, {"write", "", "success"},
	} {
		t.Run(fmt.Sprintf("%s to %s", c.before, c.after), func(t *testing.T) {
			fx, f := startApp(t, c.before, false)
			fx.plan(fx.push(f.CloneURL("acme/api"), sha), pipeline.Job{Name: "test"})
			stop := fx.startNotifier()
			fx.waitForDelivery()
			f.SetAppPermission("checks", c.after)
			if c.after == "write" {
				stop()
				fx.startNotifier() // it reads the new permission at once
			}
			fx.runJob(1, fsm.Passed)
			fx.waitForDelivery()
			if got := statesByName(f)[""]; got != c.statuses || c.before != "write" && len(f.CheckRuns(sha)) > 0 {
				t.Errorf("statuses %q, want %q; check runs %+v", got, c.statuses, f.CheckRuns(sha))
			}
		})
	}
}

func TestRefusalOfANewTokenIsRetried(t *testing.T) {
	fx, f := startApp(t, "write", false)
	f.App.TokenLag = 1
	fx.plan(fx.push(f.CloneURL("acme/api"), sha), pipeline.Job{Name: "test"})
	target := firstTarget(fx.State())
	n := slices.Collect(fx.State().Notifications(target.Name))[0]
	nt := fx.notifier()
	for _, want := range []fsm.DeliveryStatus{fsm.DeliveryFailed, fsm.Delivered} {
		if got := nt.post(t.Context(), target, n); got.Fate != want {
			t.Errorf("got %+v, want %s", got, want)
		}
	}
}
