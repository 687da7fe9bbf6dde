package api_test

import (
	"bytes"
	"encoding/base64"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/sched"
)

func turnOnWorkflows(w *apitest.World) {
	w.Must(fsm.Command{ChangeSettings: &fsm.ChangeSettings{Set: []fsm.SettingValue{{Name: "workflows", Value: "true"}}}})
}

func TestStartAWorkflow(t *testing.T) {
	w, n := newStartWorld(t)
	n.Workflows = []api.Workflow{
		{File: "ci.yml"}, {File: "bad.yml", Error: "bad.yml:3:1: unknown key"},
		{File: "release.yml", Dispatch: true, Inputs: []pipeline.Input{{Name: "version", Type: "string", Required: true}}},
	}
	start := func(fields string) *apitest.Response {
		return n.Call("POST", "/api/v1/builds", `{"repo": "acme/api", `+fields+`}`)
	}
	wantRejected := func(fields, want string) {
		t.Helper()
		if r := start(fields).WantProblem(422, api.CodeInvalid); !strings.Contains(r.Body, want) {
			t.Errorf("%s: want %q in %s", fields, want, r.Body)
		}
	}
	const valid = `"workflow": ".github/workflows/release.yml", "inputs": {"version": "1"}`
	wantRejected(valid, "--workflows")
	turnOnWorkflows(w)
	wantRejected(`"workflow": "nope.yml"`, "can be started: release.yml")
	wantRejected(`"workflow": "ci.yml"`, "workflow_dispatch")
	wantRejected(`"workflow": "bad.yml"`, "bad.yml:3:1")
	wantRejected(`"workflow": "release.yml"`, "missing required input")
	wantRejected(`"inputs": {"version": "1"}`, "choose one: release.yml")
	wantRejected(valid+`, "event": "push"`, "omit the event")
	wantRejected(valid+`, "ref": "refs/pull/7/head", "sha": "`+sha+`", "clone_url": "https://example.org/acme/api.git"`, "branch or tag")

	var b api.Build
	start(valid).Want(201).Decode(&b)
	if b.Workflow != "release.yml" || b.Event != fsm.EventManual {
		t.Errorf("got %+v", b)
	}
}

func TestRepoShowsInheritedWorkflowSetting(t *testing.T) {
	w, n := newStartWorld(t)
	for _, want := range []bool{false, true} {
		if want {
			turnOnWorkflows(w)
		}
		var repo api.Repo
		n.Call("GET", "/api/v1/repos/acme%2Fapi", "").Want(200).Decode(&repo)
		if repo.Workflows != want {
			t.Errorf("workflows = %v, want %v", repo.Workflows, want)
		}
	}
}

func TestPayloadStaysWithItsBuild(t *testing.T) {
	w, n := newUpgradedWorld(t)
	body := []byte("compressed body")
	add := func(key string) *fsm.Build {
		id := w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: key, Commit: fsm.Commit{
			Repo: "acme/api", CloneURL: "https://example.org/acme/api.git", SHA: sha, Ref: "refs/heads/main",
			Event: fsm.EventPush, Payload: body, Workflow: "claimed.yml", Cron: "claimed",
		}}}).Build
		b, _ := n.State().Build(id)
		return b
	}
	if c := add("off").Commit; !bytes.Equal(c.Payload, body) || c.Workflow+c.Cron != "" {
		t.Errorf("with workflows off, the commit is %+v", c)
	}
	turnOnWorkflows(w)
	first := add("on")
	if archived, err := fsm.DecodeRecordBuild(n.State().Record(first).Encode()); err != nil || !bytes.Equal(archived.Commit.Payload, body) {
		t.Errorf("archived build: %+v, %v", archived, err)
	}
	for attempt := 2; attempt <= 3; attempt++ {
		var retry api.Build
		r := n.Call("POST", "/api/v1/builds/"+itoa(first.ID)+"/retry", "").Want(201)
		if r.Decode(&retry); strings.Contains(r.Body, base64.StdEncoding.EncodeToString(body)) {
			t.Errorf("the response has the payload: %s", r.Body)
		}
		work := sched.Work(n.State(), fsm.AttemptRef{Job: fsm.JobID{Build: retry.ID}})
		run := work.Workflow.Run
		if !bytes.Equal(work.Commit.Payload, body) || run.ID != uint64(first.ID) || run.Attempt != attempt || run.TriggeringActor == "" {
			t.Errorf("attempt %d has the payload %q and %+v", attempt, work.Commit.Payload, run)
		}
	}
	old := fsm.Downgrade(fsm.Command{AddBuild: &fsm.AddBuild{Commit: first.Commit}}, 10)
	if old.AddBuild.Commit.Payload != nil || fsm.MinStateVersion(old) > 10 {
		t.Errorf("during a rolling upgrade, the commit is %+v", old.AddBuild.Commit)
	}
}

func TestSchedulesOfWorkflowsAreSeparate(t *testing.T) {
	w, n := newUpgradedWorld(t)
	nightly := pipeline.Schedule{Cron: "0 3 * * *", Timezone: "UTC", Branch: "main"}
	ofWorkflow := nightly
	ofWorkflow.Workflow = ".github/workflows/nightly.yml"
	addScheduledBuild(w, "acme/api", nightly, ofWorkflow)
	var page schedulePage
	n.Call("GET", "/api/v1/schedules", "").Want(200).Decode(&page)
	if len(page.Schedules) != 2 || page.Schedules[1].Workflow != ofWorkflow.Workflow {
		t.Fatalf("got %+v", page.Schedules)
	}
	var b api.Build
	n.Call("POST", "/api/v1/schedules/"+page.Schedules[1].ID+"/run", "").Want(201).Decode(&b)
	if stored, _ := n.State().Build(b.ID); b.Workflow != ofWorkflow.Workflow || stored.Commit.Cron != nightly.Cron {
		t.Errorf("got %+v", stored.Commit)
	}
}
