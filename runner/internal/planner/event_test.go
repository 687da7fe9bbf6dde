package planner

import (
	"context"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/workflow/event"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/payload"
	"github.com/codepr/narwhal/link"
)

func (*fakeCheckout) CommitObject(context.Context, fsm.Commit) (string, error) {
	return "tree abc\nauthor author <a@example.org> 1 +0000\ncommitter C <c@example.org> 60 +0100\n\nsubject\n\nbody\n", nil
}

func planOwnText(t *testing.T, text string, c fsm.Commit, run jobspec.Run) fsm.Outcome {
	git := &fakeCheckout{content: map[string]string{"narwhal.yml": text}}
	work := &link.Work{Commit: c, StateVersion: fsm.StateVersion, Workflow: &jobspec.Assignment{Off: true, Run: run}}
	return New(Config{Checkout: git}, Job{Work: work, Logf: t.Logf}).planCommit(t.Context())
}

func jobIf(condition string) string {
	return `jobs: {a: {if: "` + condition + `", steps: [{command: make}]}}`
}

func TestPayloadIsDroppedIfNothingReadsIt(t *testing.T) {
	c := commit()
	c.Payload = payload.Pack([]byte(`{"forced": true, "head_commit": {}}`))

	for file, want := range map[string]bool{
		ownPipeline:                   true,
		jobIf("!github.event.forced"): false,
		"steps: [{if: github.event.forced, command: make}]": false,
		"steps: [{run: cat $GITHUB_EVENT_PATH}]":            false,
	} {
		o := planOwnText(t, file, c, jobspec.Run{})
		if dropped := o.Payload != nil && len(*o.Payload) == 0; o.Status != fsm.Passed || dropped != want {
			t.Errorf("%s: %s %s, dropped = %t", file, o.Status, o.Message, dropped)
		}
	}
}

func TestPolledCommitIsReadFromGit(t *testing.T) {
	c := commit()
	o := planOwnText(t, jobIf("endsWith(github.event.head_commit.message, 'body')"), c, jobspec.Run{})
	if o.Plan == nil || o.Plan.Jobs[0].Skip != "" || o.Payload == nil {
		t.Fatalf("got %+v", o)
	}

	c.Payload = *o.Payload
	head := event.Contexts(&link.Work{Commit: c}, 1, "").Get("github", "event", "head_commit")
	if head.Get("timestamp").String() != "1970-01-01T01:01:00+01:00" || head.Get("author", "email").String() != "a@example.org" {
		t.Errorf("the jobs see %s", head.Indented())
	}
}

func TestCommitOfARunIsReadFromGit(t *testing.T) {
	c := commit()
	c.Event, c.Action = activity.WorkflowRun, activity.Completed
	c.Activity = &activity.Activity{Subjects: []string{"CI"}, Run: &activity.Run{SHA: c.SHA, Conclusion: activity.Success}}

	file := "when: {event: workflow_run, workflow: CI}\n" + jobIf("endsWith(github.event.workflow_run.head_commit.message, 'body')")
	if o := planOwnText(t, file, c, jobspec.Run{}); o.Plan == nil || o.Plan.Jobs[0].Skip != "" {
		t.Errorf("got %+v", o)
	}
}

func TestUnknownFactFailsPlan(t *testing.T) {
	o := planOwnText(t, jobIf("!gitea.event.forced"), commit(), jobspec.Run{})
	if o.Cause != fsm.CauseConfig || !strings.Contains(o.Message, "github.event.forced") {
		t.Errorf("got %+v", o)
	}
}

func TestLabelBeyondLimitExcludesJob(t *testing.T) {
	c := commit()
	c.Event = fsm.EventPullRequest
	c.Labels = strings.Fields(strings.Repeat("a ", activity.MaxNames))
	labels := strings.Repeat(`{"name": "a"}, `, activity.MaxNames) + `{"name": "hold"}`
	c.Payload = payload.Pack([]byte(`{"pull_request": {"labels": [` + labels + `]}}`))

	o := planOwnText(t, "when: {label: '!hold'}\n"+ownPipeline, c, jobspec.Run{})
	if o.Plan == nil || o.Plan.Jobs[0].Skip == "" || o.Payload != nil {
		t.Errorf("got %+v", o)
	}
}

func TestLoopOfPushesGetsNoJobs(t *testing.T) {
	if o := planOwnText(t, ownPipeline, commit(), jobspec.Run{Loops: true}); o.Status != fsm.Errored || o.Plan != nil {
		t.Errorf("got %+v", o)
	}
}
