package actionsapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/google/go-github/v94/github"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/replica"
)

const (
	ciFile     = ".github/workflows/ci.yml"
	artifactID = firstID + 7 // in every build
)

// fixture is a replicated log with the repositories acme/api and acme/web.
type fixture struct {
	t *testing.T
	*replica.Replica
}

func newFixture(t *testing.T) fixture {
	fx := fixture{t, replica.New()}
	fx.must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	fx.must(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "n1", Incarnation: 1}}})
	for _, repo := range []string{"acme/api", "acme/web"} {
		fx.must(fsm.Command{AddRepo: &fsm.AddRepo{Name: repo, CloneURL: push(repo, "").CloneURL, By: "ann"}})
	}

	fx.must(fsm.Command{ChangeSettings: &fsm.ChangeSettings{Set: []fsm.SettingValue{
		{Name: "workflows", Value: "true"}, {Name: "build-forks", Value: "true"}, {Name: "token-permissions", Value: "write"},
		{Name: "protected-refs", Value: "refs/heads/main"}, {Name: "skip-workflows", Value: "codeql.yml"},
	}}})
	return fx
}

func push(repo, branch string) fsm.Commit {
	return fsm.Commit{
		Repo: repo, CloneURL: "https://forge.test/" + repo + ".git", SHA: "a", Ref: "refs/heads/" + branch, Event: fsm.EventPush,
	}
}

func (fx fixture) propose(_ context.Context, c fsm.Command) (fsm.Result, error) {
	c.At = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	data, _ := fsm.EncodeCommand(c)
	entry, _ := fsm.JoinEntry([][]byte{data})
	out, err := fx.Apply(fx.State().Index()+1, 1, entry)
	if err != nil {
		fx.t.Fatal(err)
	}
	return out.([]fsm.Result)[0], out.([]fsm.Result)[0].Err
}

func (fx fixture) must(c fsm.Command) fsm.BuildID {
	fx.t.Helper()
	result, err := fx.propose(fx.t.Context(), c)
	if err != nil {
		fx.t.Fatal(err)
	}
	return result.Build
}

func (fx fixture) assign(build fsm.BuildID, seq uint32) *fsm.Job {
	id := fsm.JobID{Build: build, Seq: seq}
	fx.must(fsm.Command{AssignJob: &fsm.AssignJob{Job: id, N: 1, Node: "n1", Incarnation: 1}})
	j, _ := fx.State().Job(id)
	return j
}

func (fx fixture) pass(j *fsm.Job, o fsm.Outcome) {
	o.Status = fsm.Passed
	fx.must(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: j.Ref(j.Attempts[0]), Outcome: o}})
}

// start adds a run whose first job has uploaded an artifact, and returns its second job, which is running.
func (fx fixture) start(c fsm.Commit, level credential.Level) *fsm.Job {
	id := fx.must(fsm.Command{AddBuild: &fsm.AddBuild{Key: fmt.Sprint(fx.State().Index()), Commit: c}})
	identity := new(jobspec.Numbering).Identify(uint64(id), 0, ciFile)

	o := fsm.Outcome{Plan: new(pipeline.Pipeline), Verification: &fsm.RefVerification{Result: fsm.Verified, Head: c.SHA}}
	for _, key := range []string{"build", "use"} {
		o.Plan.Jobs = append(o.Plan.Jobs, pipeline.Job{
			Name: "ci/" + key, Pipeline: "ci", Steps: []pipeline.Step{{Name: "make"}},
			Credentials: &credential.Spec{Permissions: credential.Permissions{credential.ActionsScope: level}},
			Workflow: &jobspec.Spec{
				File: ciFile, Workflow: "CI", Key: key, Title: key, RunsIf: jobspec.Succeeded, RunID: identity.ID, RunNumber: uint64(id),
			},
		})
	}
	fx.pass(fx.assign(id, 0), o)

	fx.pass(fx.assign(id, 1), fsm.Outcome{Artifacts: &fsm.Artifacts{
		Archive: fsm.Blob{Digest: fmt.Sprint("of build ", id)}, ExpireIn: time.Hour,
		Named: []fsm.NamedArtifact{{Name: "dist", ID: artifactID, Digest: "sha256:ab"}},
	}})
	return fx.assign(id, 2)
}

// serve sends a request of the form "METHOD PATH?QUERY BODY".
func (fx fixture) serve(j *fsm.Job, line string, request channel.APIRequest) Response {
	fx.t.Helper()
	service := Service{
		Propose: fx.propose,
		Workflows: func(context.Context, *fsm.State, string) (map[string]string, error) {
			return map[string]string{"ci.yml": "CI", "deploy.yml": "Deploy", "codeql.yml": ""}, nil
		},
		Resolve: func(_ context.Context, _ *fsm.State, c fsm.Commit, _ map[string]string) (fsm.Commit, error) {
			if c.Ref == "missing" {
				return c, errors.New("no such ref")
			}
			head := push(c.Repo, c.Ref)
			head.Event, head.Workflow = fsm.EventManual, c.Workflow
			return head, nil
		},
	}

	parts := append(strings.SplitN(line, " ", 3), "")
	request.Method, request.Body = parts[0], []byte(parts[2])
	request.Path, request.Query, _ = strings.Cut(parts[1], "?")
	response, err := service.Serve(fx.t.Context(), fx.State(), j, request)
	if err != nil {
		fx.t.Fatal(err)
	}
	return response
}

func getRun(j *fsm.Job) string { return fmt.Sprint("GET runs/", uint64(j.Spec.Workflow.RunID)) }

func forkNamedMain() fsm.Commit {
	c := push("acme/api", "")
	c.Event, c.Ref, c.PullRequest, c.SourceBranch, c.Fork = fsm.EventPullRequest, "refs/pull/1/head", 1, "main", true
	return c
}

func TestStatusOfEachRequest(t *testing.T) {
	fx := newFixture(t)
	main, topic := fx.start(push("acme/api", "main"), credential.Write), fx.start(push("acme/api", "topic"), credential.Write)
	plain, fork := fx.start(push("acme/api", "main"), credential.None), fx.start(forkNamedMain(), credential.Write)
	other := fx.start(push("acme/web", "main"), credential.Read)

	const toForge, deploy = 0, "POST workflows/deploy.yml/dispatches "
	for _, c := range []struct {
		from    *fsm.Job
		request string
		want    int
	}{
		{fork, getRun(fork) + "/artifacts", 200}, {fork, getRun(main), 403}, {fork, "GET artifacts", 403},
		{fork, fmt.Sprint("GET jobs/", jobID(fork)), 200}, {fork, fmt.Sprint("GET jobs/", jobID(main)), 403},
		{plain, getRun(plain) + "/attempts/1/jobs", 200}, {plain, getRun(plain) + "/attempts/2", 404},
		{plain, getRun(main), 403}, {plain, "GET runs", 403}, {plain, "GET workflows", 403},
		{topic, getRun(main) + "/artifacts", 200}, {main, getRun(topic), 200}, {main, getRun(topic) + "/artifacts", 403},
		{other, getRun(main), 404}, {other, fmt.Sprint("GET jobs/", jobID(main)), 404},

		{main, "GET runs/12345/artifacts", toForge}, {main, "GET artifacts/12345/zip", toForge},
		{main, "GET workflows/12345", toForge}, {plain, "POST workflows/codeql.yml/dispatches", toForge},
		{main, fmt.Sprintf("POST workflows/%d/dispatches", jobspec.WorkflowID("codeql.yml")), toForge},
		{main, "GET workflows/typo.yml", 404}, {main, getRun(main) + "/logs", 404}, {main, "GET runs?created=today", 422},
		{main, "GET workflows/.github%2Fworkflows%2Fdeploy.yml/runs", 200},

		{main, deploy + `{"ref": "main", "inputs": {"n": 1, "dry": true}}`, 204}, {topic, deploy + `{"ref": "main"}`, 403},
		{main, deploy + `{}`, 422}, {main, deploy + `{"ref": "missing"}`, 422},
		{main, deploy + `{"ref": "main", "inputs": {"a": []}}`, 422},
	} {
		if got := fx.serve(c.from, c.request, channel.APIRequest{}); got.Status != c.want {
			t.Errorf("job %s: %s: got %d %s, want %d", c.from.ID, c.request, got.Status, got.Body, c.want)
		}
	}

	if b, ok := fx.State().Build(other.ID.Build + 1); !ok || b.Inputs["n"] != "1" || b.Inputs["dry"] != "true" {
		t.Errorf("the dispatch has started %+v", b)
	}
}

// TestDispatchedRunExistsAtOnce guards scripts that wait for the newest run, and would take the result of an older one.
func TestDispatchedRunExistsAtOnce(t *testing.T) {
	fx := newFixture(t)
	j := fx.start(push("acme/api", "main"), credential.Write)

	got := fx.serve(j, `POST workflows/ci.yml/dispatches {"ref": "main", "return_run_details": true}`, channel.APIRequest{})
	var details github.WorkflowDispatchRunDetails
	if err := json.Unmarshal(got.Body, &details); err != nil || got.Status != http.StatusOK {
		t.Fatalf("the dispatch returned %d %q", got.Status, got.Body)
	}

	want := func(status, conclusion string) {
		t.Helper()
		var run github.WorkflowRun
		var list github.WorkflowRuns
		err := errors.Join(
			json.Unmarshal(fx.serve(j, "GET "+details.GetRunURL(), channel.APIRequest{}).Body, &run),
			json.Unmarshal(fx.serve(j, "GET workflows/ci.yml/runs", channel.APIRequest{}).Body, &list))
		if err != nil {
			t.Fatal(err)
		}

		for _, r := range []*github.WorkflowRun{&run, list.WorkflowRuns[0]} {
			if r.GetID() != details.GetWorkflowRunID() || r.GetStatus() != status || r.GetConclusion() != conclusion {
				t.Errorf("got run %d, %s %s; want %d, %s %s",
					r.GetID(), r.GetStatus(), r.GetConclusion(), details.GetWorkflowRunID(), status, conclusion)
			}
		}
	}
	want("queued", "")

	plan := fx.assign(j.ID.Build+1, 0)
	failure := fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseConfig}
	fx.must(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: plan.Ref(plan.Attempts[0]), Outcome: failure}})
	want("completed", "failure")
}

func TestListsOfRuns(t *testing.T) {
	fx := newFixture(t)
	for _, c := range []fsm.Commit{push("acme/api", "main"), push("acme/api", "topic"), forkNamedMain(), push("acme/web", "main")} {
		fx.pass(fx.start(c, credential.Read), fsm.Outcome{})
	}
	j := fx.start(push("acme/api", "topic"), credential.Read)

	for query, want := range map[string]string{
		"": "[5 2 1]", "branch=main": "[1]", "status=success": "[2 1]", "status=in_progress": "[5]", "event=schedule": "[]",
		"head_sha=b": "[]", "per_page=2": "[5 2] next", "per_page=2&page=2": "[1]", "page=9": "[]", "page=-1": "[5 2 1]",
		"created=>2026-03-01": "[]", "created=<=2026-03-01": "[5 2 1]", "created=2026-03-01T12:00:01Z..*": "[]",
	} {
		response := fx.serve(j, "GET workflows/ci.yml/runs?"+query, channel.APIRequest{})
		var list github.WorkflowRuns
		if err := json.Unmarshal(response.Body, &list); err != nil || response.Status != http.StatusOK {
			t.Fatalf("%s: %v: %s", query, err, response.Body)
		}

		var numbers []int
		for _, r := range list.WorkflowRuns {
			numbers = append(numbers, r.GetRunNumber())
		}
		got := fmt.Sprint(numbers)
		if strings.Contains(response.Link, "page=2&") {
			got += " next"
		}
		if got != want || query == "branch=main" && response.Notice == "" {
			t.Errorf("%s: got %s with the notice %q, want %s", query, got, response.Notice, want)
		}
	}
}

func TestDownloadIsFromTheListedBuild(t *testing.T) {
	fx := newFixture(t)
	fx.pass(fx.start(push("acme/api", "main"), credential.Read), fsm.Outcome{})
	for _, c := range []fsm.Commit{push("acme/api", "main"), forkNamedMain(), push("acme/web", "main")} {
		fx.start(c, credential.Read)
	}
	j := fx.start(push("acme/api", "main"), credential.Read)

	for build, want := range map[uint64]int{1: 410, 2: 302, 3: 403, 4: 404} {
		got := fx.serve(j, fmt.Sprintf("GET artifacts/%d/zip", artifactID), channel.APIRequest{Build: build})
		if got.Status != want || (got.Archive != nil) != (want == 302) || want == 302 && got.Archive.Digest != "of build 2" {
			t.Errorf("build %d: got %d %s %v, want %d", build, got.Status, got.Body, got.Archive, want)
		}
	}

	if got := fx.serve(j, getRun(j)+"/artifacts", channel.APIRequest{}); !strings.Contains(string(got.Body), `"digest":"sha256:ab"`) {
		t.Errorf("the list lacks the digest: %s", got.Body)
	}

	pending := channel.Manifest{Uploaded: []channel.Artifact{{ID: artifactID + 1, Name: "new"}}, Deleted: []uint64{artifactID}}
	got := fx.serve(j, getRun(j)+"/artifacts", channel.APIRequest{Pending: pending})
	if len(got.Builds) != 1 || got.Builds[artifactID+1] != uint64(j.ID.Build) {
		t.Errorf("the list lacks the job's own changes: %s", got.Body)
	}
}

func TestOtherBuildsDoNotHideABranch(t *testing.T) {
	fx := newFixture(t)
	fx.pass(fx.start(push("acme/api", "main"), credential.Read), fsm.Outcome{})
	for i := range maxSearchedBuilds {
		fx.must(fsm.Command{AddBuild: &fsm.AddBuild{
			Key: fmt.Sprint("other ", i), Commit: push("acme/api", "topic"), Acknowledged: true,
		}})
	}
	j := fx.start(push("acme/api", "topic"), credential.Read)

	var list github.WorkflowRuns
	response := fx.serve(j, "GET runs?branch=main", channel.APIRequest{})
	if err := json.Unmarshal(response.Body, &list); err != nil || list.GetTotalCount() != 1 {
		t.Errorf("got %s, %v; want the run of main", response.Body, err)
	}
}
