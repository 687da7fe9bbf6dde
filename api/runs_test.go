package api_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

func addTwoWorkflows(w *apitest.World, change func(*fsm.AddBuild)) fsm.BuildID {
	return w.WorkflowBuild(change,
		apitest.WorkflowJob("ci/test", ""), apitest.WorkflowJob("ci/lint", ""), apitest.WorkflowJob("docs/site", "Publish v2"))
}

func wantJobStatuses(t *testing.T, r *apitest.Response, want ...fsm.Status) (b api.Build) {
	t.Helper()
	r.Decode(&b)

	var got []fsm.Status
	for _, j := range b.Jobs[1:] {
		got = append(got, j.Status)
	}
	if !slices.Equal(got, want) {
		t.Errorf("the jobs of build %d are %v, want %v", b.ID, got, want)
	}
	return b
}

func TestListBuildsOfWorkflowsAndPullRequests(t *testing.T) {
	w, n := newUpgradedWorld(t)
	pull := func(number int, fork bool) func(*fsm.AddBuild) {
		return func(c *fsm.AddBuild) {
			c.Commit.Event, c.Commit.Ref = fsm.EventPullRequest, fmt.Sprintf("refs/pull/%d/head", number)
			c.Commit.PullRequest, c.Commit.SourceBranch, c.Commit.Fork = number, "main", fork
		}
	}
	w.Run(addTwoWorkflows(w, nil), fsm.Failed, fsm.Passed, fsm.Passed)
	w.WorkflowBuild(pull(7, false), apitest.WorkflowJob("ci/test", ""))
	w.WorkflowBuild(pull(8, true), apitest.WorkflowJob("ci/test", ""))

	for query, want := range map[string][]fsm.BuildID{
		"workflow=ci.yml":                 {3, 2, 1},
		"workflow=docs":                   {1},
		"workflow=docs&status=passed":     {1},
		"workflow=docs&status=failed":     nil,
		"workflow=other.yml":              nil,
		"q=publish":                       {1},
		"branch=main":                     {1}, // as in the releases
		"branch=main&pull_requests=true":  {2, 1},
		"branch=main&event=pull_request":  {3, 2},
		"branch=topic&pull_requests=true": nil,
	} {
		var list struct{ Builds []api.Build }
		n.Call("GET", "/api/v1/builds?"+query, "").Want(200).Decode(&list)

		var got []fsm.BuildID
		for _, b := range list.Builds {
			got = append(got, b.ID)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s lists %v, want %v", query, got, want)
		}
	}
}

func TestRetryOneWorkflow(t *testing.T) {
	w, n := newUpgradedWorld(t)
	w.Run(addTwoWorkflows(w, nil), fsm.Failed, fsm.Passed, fsm.Passed)
	retry := func(key, body string) *apitest.Response {
		return n.Call("POST", "/api/v1/builds/1/retry", body, "Idempotency-Key", key)
	}

	retry("a", `{"workflow":"other"}`).WantProblem(422, api.CodeInvalid)
	retry("a", `{"workflow":""}`).WantProblem(422, api.CodeInvalid)
	retry("a", `{"workflow":"ci","inputs":{}}`).WantProblem(422, api.CodeInvalid)
	retry("a", `{"workflow":"docs","failed":true}`).WantProblem(409, api.CodeConflict)

	const failedWithDebug = `{"workflow":"ci.yml","failed":true,"debug":true}`
	b := wantJobStatuses(t, retry("a", failedWithDebug).Want(201), fsm.Queued, fsm.Passed, fsm.Passed)
	if ci, docs := b.Runs[0], b.Runs[1]; !ci.Debug || ci.Attempt != 2 || ci.Number != 1 || !docs.Reused || docs.Debug {
		t.Errorf("the retry has the runs %+v", b.Runs)
	}
	if again := wantJobStatuses(t, retry("a", failedWithDebug).Want(201), fsm.Queued, fsm.Passed, fsm.Passed); again.ID != b.ID {
		t.Errorf("the repeated request has created build %d", again.ID)
	}
	for _, other := range []string{`{"workflow":"ci","debug":true}`, `{"workflow":"ci","failed":true}`, `{"failed":true,"debug":true}`} {
		retry("a", other).WantProblem(409, api.CodeConflict)
	}

	wantJobStatuses(t, retry("b", `{"workflow":"DOCS"}`).Want(201), fsm.Queued, fsm.Passed, fsm.Queued)
}

func TestPartialRetryWithoutAPlanRepeatsNoJob(t *testing.T) {
	w, n := newUpgradedWorld(t)
	invalid := apitest.WorkflowJob("ci/test", "")
	invalid.Workflow.Failure = "unknown runner"
	w.Run(w.WorkflowBuild(nil, invalid, apitest.WorkflowJob("cd/deploy", "")), "", fsm.Passed)

	n.Call("POST", "/api/v1/builds/1/retry", `{"workflow":"ci"}`).Want(201)
	w.Assign(job(2, 0), "a")
	w.Finish(job(2, 0), fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseConfig})

	n.Call("POST", "/api/v1/jobs/2.0/retry", "").WantProblem(409, api.CodeConflict)
	n.Call("POST", "/api/v1/builds/2/retry", `{"failed":true}`).WantProblem(409, api.CodeConflict)
	n.Call("POST", "/api/v1/builds/2/retry", `{"workflow":"ci"}`).WantProblem(409, api.CodeConflict)
}

func TestOptionsForWorkflowsNeedAWorkflow(t *testing.T) {
	w, n := newUpgradedWorld(t)
	w.Run(w.Build("test", "lint"), fsm.Failed)

	n.Call("POST", "/api/v1/builds/1/retry", `{"debug":true}`).WantProblem(422, api.CodeInvalid)
	n.Call("POST", "/api/v1/jobs/1.1/retry", `{"debug":true}`).WantProblem(422, api.CodeInvalid)
	n.Call("POST", "/api/v1/builds/1/cancel?workflow=ci", "").WantProblem(409, api.CodeConflict)
	wantJobStatuses(t, n.Call("GET", "/api/v1/builds/1", ""), fsm.Failed, fsm.Queued)
}

func TestCancelOneWorkflow(t *testing.T) {
	w, n := newUpgradedWorld(t)
	id := addTwoWorkflows(w, nil)
	cancel := func(workflow string) *apitest.Response {
		return n.Call("POST", "/api/v1/builds/1/cancel?workflow="+workflow, "")
	}

	cancel("other").WantProblem(422, api.CodeInvalid)
	cancel("").WantProblem(422, api.CodeInvalid)
	for range 2 {
		wantJobStatuses(t, cancel("ci.yml").Want(200), fsm.Canceled, fsm.Canceled, fsm.Queued)
	}

	w.Run(id, "", "", fsm.Passed)
	cancel("docs").WantProblem(409, api.CodeConflict)
	if b := wantJobStatuses(t, cancel("ci").Want(200), fsm.Canceled, fsm.Canceled, fsm.Passed); b.Status != fsm.Canceled {
		t.Errorf("the build is %s", b.Status)
	}
}
