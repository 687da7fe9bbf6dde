package notice

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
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
			forge, cloneURL := fx.startForge(kind, "right")
			fx.plan(fx.push(cloneURL, sha), pipeline.Job{Name: "ci/test (1.26)", Pipeline: "ci", Workflow: &jobspec.Spec{
				File: "ci.yml", Workflow: "CI", Key: "test", Title: "test (1.26)", RunsIf: jobspec.Succeeded,
			}}, pipeline.Job{Name: "lint/lint", Pipeline: "lint", Skip: "false", Workflow: &jobspec.Spec{
				File: "lint.yml", Workflow: "lint.yml", Key: "lint", Title: "lint",
			}})
			fx.runJob(1, fsm.Passed)
			fx.startNotifier()
			fx.waitForDelivery()
			if got := statesByName(forge); len(got) != 3 || got[want[0]] != "success" || got[want[1]] != "success" {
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
