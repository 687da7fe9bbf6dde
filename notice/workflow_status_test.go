package notice

import (
	"fmt"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// The names are those that the required checks of each forge match. No setting turns these statuses on.
func TestWorkflowStatusNames(t *testing.T) {
	for kind, want := range map[string][]string{
		"github": {"test (1.26)", "lint"},
		"gitea":  {"CI / test (1.26) (push)", "/ lint (push)"},
		"gitlab": {"CI / test (1.26) (push)", "lint.yml / lint (push)"},
	} {
		t.Run(kind, func(t *testing.T) {
			fx := newFixture(t)
			f, cloneURL := fx.startForge(kind, "right")
			fx.plan(fx.push(cloneURL, sha), pipeline.Job{Name: "ci/test (1.26)", Pipeline: "ci", Workflow: &jobspec.Spec{
				File: "ci.yml", Workflow: "CI", Key: "test", Title: "test (1.26)", RunsIf: jobspec.Succeeded,
			}}, pipeline.Job{Name: "lint/lint", Pipeline: "lint", Skip: "false", Workflow: &jobspec.Spec{
				File: "lint.yml", Workflow: "lint.yml", Key: "lint", Title: "lint",
			}})
			fx.runJob(1, fsm.Passed)
			fx.startNotifier()
			fx.waitForDelivery()
			if got := statesByName(f); len(got) != 3 || got[want[0]] != "success" || got[want[1]] != "success" {
				t.Errorf("got %q, want the build's status and a success for %q", got, want)
			}
		})
	}
}

// If both were sent at once, an older success could arrive after the failure that replaces it.
func TestEventsThatShareAStatusShareALane(t *testing.T) {
	of := func(event fsm.Event, name string) lane {
		return laneOf(&fsm.NotificationTarget{Kind: fsm.KindGitHub}, &fsm.Notification{
			Build: &fsm.Build{Commit: fsm.Commit{SHA: sha, Event: event}}, Job: &fsm.JobStatus{Name: name, Workflow: "CI"},
		})
	}
	if push := of(fsm.EventPush, "test"); push != of(fsm.EventPullRequest, "Test") || push == of(fsm.EventPush, "lint") {
		t.Error("the lanes differ from the statuses")
	}
}

// titledJobs returns the jobs of a workflow with these names at GitHub.
func titledJobs(titles ...string) (jobs []pipeline.Job) {
	for i, title := range titles {
		key := fmt.Sprint("job", i)
		jobs = append(jobs, pipeline.Job{Name: "ci/" + key, Pipeline: "ci", Workflow: &jobspec.Spec{
			File: "ci.yml", Workflow: "CI", Key: key, Title: title, RunsIf: jobspec.Succeeded,
		}})
	}
	return jobs
}

func TestOnlyCheckRunsKeepEmoji(t *testing.T) {
	titles := []string{"🧪 Tests", "⚙\ufe0f Build", "👩\u200d💻 Review", "two  spaces"}
	for _, permission := range []string{"write", ""} {
		fx, f := startApp(t, permission, false)
		fx.plan(fx.push(f.CloneURL("acme/api"), sha), titledJobs(titles...)...)
		fx.startNotifier()
		fx.waitForDelivery()

		for _, title := range titles {
			_, isCheck := f.LatestCheckRuns(sha)[title]
			_, isStatus := statesByName(f)[statusName(title)]
			if isCheck != (permission == "write") || isStatus == isCheck {
				t.Errorf("checks=%q: %q is a check run: %t, a status: %t", permission, title, isCheck, isStatus)
			}
		}
	}
}

func TestCheckRunOfAnEarlierReleaseIsCompleted(t *testing.T) {
	const title = "🧪 Tests"
	fx, f := startApp(t, "write", false)
	client, err := forge.New(forge.Config{Kind: fsm.KindGitHub, APIURL: f.URL + f.Path(), AppID: f.App.ID, Secret: f.App.Key()})
	if err != nil {
		t.Fatal(err)
	}
	known, err := client.(forge.App).Checks(t.Context(), "acme/api", sha)
	if err != nil {
		t.Fatal(err)
	}
	old := forge.Check{Status: forge.Status{SHA: sha, Name: statusName(title)}}
	if _, err := client.(forge.App).SetCheck(t.Context(), "acme/api", known, old); err != nil {
		t.Fatal(err)
	}

	fx.plan(fx.push(f.CloneURL("acme/api"), sha), titledJobs(title)...)
	fx.runJob(1, fsm.Passed)
	fx.startNotifier()
	fx.waitForDelivery()
	wantChecks(t, f, map[string]string{"": "success 1", title: "success 1.1"})
}
