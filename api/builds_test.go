package api_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

const newBuild = `{"repo":"acme/api","clone_url":"https://example.org/acme/api.git","sha":"` + sha +
	`","message":"by hand","author":"otter"}`

type buildPage struct {
	Builds []api.Build
	Next   fsm.BuildID `json:"next,string"`
}

func (p buildPage) ids() (out []fsm.BuildID) {
	for i := range p.Builds {
		out = append(out, p.Builds[i].ID)
	}
	return out
}

func TestListBuilds(t *testing.T) {
	w := newWorld(t, nil, "a")
	n := w.Nodes["a"]
	if body := n.Call("GET", "/api/v1/builds", "").Want(200).Body; !strings.Contains(body, `"builds":[]`) {
		t.Errorf("got %s, want an empty list of builds", body)
	}
	for i := range 5 {
		ref, repo := "refs/heads/main", "acme/api"
		if i%2 == 1 {
			ref, repo = "refs/heads/dev", "acme/web"
		}
		w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: fmt.Sprint(i), Commit: fsm.Commit{
			Repo: repo, CloneURL: "https://example.org/x.git", SHA: sha, Ref: ref, Event: fsm.EventPush,
		}}})
	}
	w.Must(fsm.Command{CancelBuild: &fsm.CancelBuild{Build: 3, By: "t"}})
	for query, want := range map[string][]fsm.BuildID{
		"":                           {5, 4, 3, 2, 1},
		"limit=2":                    {5, 4},
		"limit=2&cursor=4":           {3, 2},
		"repo=acme/web":              {4, 2},
		"branch=main":                {5, 3, 1},
		"status=canceled":            {3},
		"status=queued&repo=acme/ap": nil,
		"status=queued&branch=main":  {5, 1},
		"cursor=1":                   nil,
	} {
		var page buildPage
		n.Call("GET", "/api/v1/builds?"+query, "").Want(200).Decode(&page)
		if !slices.Equal(page.ids(), want) {
			t.Errorf("?%s lists %v, want %v", query, page.ids(), want)
		}
	}
	var seen []fsm.BuildID
	for next := fsm.BuildID(0); ; {
		var page buildPage
		n.Call("GET", fmt.Sprintf("/api/v1/builds?limit=2&cursor=%d", next), "").Want(200).Decode(&page)
		seen = append(seen, page.ids()...)
		if next = page.Next; next == 0 {
			break
		}
	}
	if !slices.Equal(seen, []fsm.BuildID{5, 4, 3, 2, 1}) {
		t.Errorf("paging returned %v", seen)
	}
	for _, query := range []string{"limit=0", "limit=201", "limit=x", "status=sleeping", "cursor=-1"} {
		n.Call("GET", "/api/v1/builds?"+query, "").WantProblem(422, api.CodeInvalid)
	}
}

func TestShowBuildAndJobs(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	id := w.Build("test", "lint")
	w.Assign(job(id, 1), "b")
	w.Start(job(id, 1))
	w.Finish(job(id, 1), fsm.Outcome{
		Status: fsm.Failed, Cause: fsm.CauseFailure, ExitCode: 3, Message: "step broke", LogBytes: 9,
	})
	w.Assign(job(id, 2), "a")
	n := w.Nodes["b"]
	var b api.Build
	n.Call("GET", "/api/v1/builds/1", "").Want(200).Decode(&b)
	if b.ID != id || b.Repo != "acme/api" || b.SHA != sha || b.Branch != "main" || b.Status != fsm.Running ||
		b.JobsTotal != 3 || b.JobsOpen != 1 || len(b.Jobs) != 3 {
		t.Errorf("build %+v", b)
	}
	var j api.Job
	n.Call("GET", "/api/v1/jobs/1.1", "").Want(200).Decode(&j)
	if j.Name != "test" || j.Status != fsm.Failed || j.Image != "alpine" || j.Resources == nil ||
		j.Resources.CPU != 100 || len(j.Attempts) != 1 {
		t.Fatalf("job %+v", j)
	}
	if a := j.Attempts[0]; a.N != 1 || a.Node != "b" || a.NodeName != "host-b" || a.ExitCode != 3 ||
		a.Reason != "step broke" || a.LogBytes != 9 {
		t.Errorf("attempt %+v", a)
	}
	list := func(query string) (names []string) {
		var page struct{ Jobs []api.Job }
		n.Call("GET", "/api/v1/jobs?"+query, "").Want(200).Decode(&page)
		for i := range page.Jobs {
			names = append(names, page.Jobs[i].Name)
		}
		return names
	}
	for query, want := range map[string][]string{
		"":                {fsm.PlanName, "test", "lint"},
		"status=assigned": {"lint"},
		"node=host-b":     {"test"},
		"node=a":          {fsm.PlanName, "lint"},
		"node=nobody":     nil,
		"build=2":         nil,
		"cursor=1":        nil,
	} {
		if got := list(query); !slices.Equal(got, want) {
			t.Errorf("jobs?%s lists %v, want %v", query, got, want)
		}
	}
	n.Call("GET", "/api/v1/builds/7", "").WantProblem(404, api.CodeNotFound)
	n.Call("GET", "/api/v1/builds/seven", "").WantProblem(422, api.CodeInvalid)
	n.Call("GET", "/api/v1/jobs/1.9", "").WantProblem(404, api.CodeNotFound)
	n.Call("GET", "/api/v1/jobs/one", "").WantProblem(422, api.CodeInvalid)
	n.Call("GET", "/api/v1/jobs/99999999999999999999999.1", "").WantProblem(422, api.CodeInvalid)
}

func TestCreateBuild(t *testing.T) {
	w := newWorld(t, nil, "a")
	n := w.Nodes["a"]
	resp := n.Call("POST", "/api/v1/builds", newBuild).Want(201)
	var b api.Build
	resp.Decode(&b)
	if b.ID != 1 || b.Status != fsm.Queued || b.Event != fsm.EventManual || b.Ref != "refs/heads/main" ||
		b.Message != "by hand" || len(b.Jobs) != 1 {
		t.Errorf("build %+v", b)
	}
	if got, want := resp.Header.Get(api.HeaderIndex), fmt.Sprint(w.Index); got != want {
		t.Errorf("index %q, want %q, the index of the write", got, want)
	}
	n.Call("POST", "/api/v1/builds", newBuild).Want(201).Decode(&b)
	if b.ID != 2 {
		t.Errorf("repeating the request without a key returned build %d, want 2", b.ID)
	}
	for name, body := range map[string]string{
		"no SHA":          strings.Replace(newBuild, sha, "", 1),
		"option as SHA":   strings.Replace(newBuild, sha, "--upload-pack=id", 1),
		"command as URL":  strings.Replace(newBuild, "https://example.org/acme/api.git", "ext::sh -c id", 1),
		"file URL":        strings.Replace(newBuild, "https://example.org/acme/api.git", "file:///etc", 1),
		"password in URL": strings.Replace(newBuild, "example.org", "u:hunter2@example.org", 1),
		"unknown field":   strings.Replace(newBuild, `"author"`, `"auhtor"`, 1),
		"wrong type":      strings.Replace(newBuild, `"acme/api"`, `7`, 1),
		"missing field":   `{"repo":"acme/api"}`,
		"array body":      `[]`,
	} {
		if resp := n.Call("POST", "/api/v1/builds", body).WantProblem(422, api.CodeInvalid); strings.Contains(resp.Body,
			"hunter2") {
			t.Errorf("%s: %s", name, resp.Body)
		}
	}
	n.Call("POST", "/api/v1/builds", `{`).WantProblem(400, api.CodeInvalid)
	n.Call("POST", "/api/v1/builds", `{"message":"`+strings.Repeat("x", 2<<20)+`"}`).WantProblem(413, api.CodeTooLarge)
	if got := n.State().BuildCount(); got != 2 {
		t.Errorf("%d builds, want 2: a rejected request created one", got)
	}
}

func TestIdempotency(t *testing.T) {
	w := newWorld(t, nil, "a")
	n := w.Nodes["a"]
	id := func(resp *apitest.Response) fsm.BuildID {
		t.Helper()
		var b api.Build
		resp.Want(201).Decode(&b)
		return b.ID
	}
	const key = "Idempotency-Key"
	first := id(n.Call("POST", "/api/v1/builds", newBuild, key, "k1"))
	if again := id(n.Call("POST", "/api/v1/builds", newBuild, key, "k1")); again != first {
		t.Errorf("the same key created builds %d and %d", first, again)
	}
	if other := id(n.Call("POST", "/api/v1/builds", newBuild, key, "k2")); other == first {
		t.Error("a different key did not create a new build")
	}
	for _, body := range []string{
		strings.Replace(newBuild, sha, strings.Repeat("a", 40), 1),
		strings.Replace(newBuild, `"acme/api"`, `"acme/web"`, 1),
		strings.Replace(newBuild, `"message"`, `"ref":"refs/heads/dev","message"`, 1),
		strings.Replace(newBuild, `"message"`, `"inputs":{"a":"b"},"message"`, 1),
	} {
		n.Call("POST", "/api/v1/builds", body, key, "k1").WantProblem(409, api.CodeConflict)
	}
	// A retry is a different request from the original build.
	n.Call("POST", "/api/v1/builds/1/retry", "", key, "k1").WantProblem(409, api.CodeConflict)
	retried := id(n.Call("POST", "/api/v1/builds/1/retry", "", key, "k3"))
	if again := id(n.Call("POST", "/api/v1/builds/1/retry", "", key, "k3")); again != retried {
		t.Errorf("the same retry created builds %d and %d", retried, again)
	}
	n.Call("POST", "/api/v1/builds", newBuild, key, strings.Repeat("k", 256)).WantProblem(422, api.CodeInvalid)
	n.Call("POST", "/api/v1/push?"+pushQuery().Encode(), bundle, key, strings.Repeat("k", 256)).
		WantProblem(422, api.CodeInvalid)
	// Client keys and webhook keys have separate namespaces, so a client cannot claim the key of a commit in
	// advance.
	w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: "k9", Commit: fsm.Commit{Repo: "x/y", SHA: sha}}})
	id(n.Call("POST", "/api/v1/builds", newBuild, key, "k9"))
}

// A ref that is neither a branch nor a tag can hold untrusted code, so it is built as a pull request from a fork.
func TestManualBuildOfAPullRequestRef(t *testing.T) {
	w := newWorld(t, nil, "a")
	for ref, want := range map[string]fsm.Commit{
		"refs/heads/pull/7": {Event: fsm.EventManual}, "refs/tags/v1": {Event: fsm.EventManual},
		"refs/pull/7/head":             {Event: fsm.EventPullRequest, Fork: true, PullRequest: 7},
		"refs/merge-requests/8/head":   {Event: fsm.EventPullRequest, Fork: true, PullRequest: 8},
		"refs/changes/34/1234/meta":    {Event: fsm.EventPullRequest, Fork: true},
		"refs/remotes/stranger/master": {Event: fsm.EventPullRequest, Fork: true},
	} {
		var b api.Build
		w.Nodes["a"].Call("POST", "/api/v1/builds", strings.Replace(newBuild, `"message"`, `"ref":"`+ref+`","message"`, 1)).
			Want(201).Decode(&b)
		created, _ := w.Nodes["a"].State().Build(b.ID)
		if c := created.Commit; c.Event != want.Event || c.Fork != want.Fork || c.PullRequest != want.PullRequest {
			t.Errorf("%s is built as %+v", ref, c)
		}
	}
}

func TestCancelAndRetry(t *testing.T) {
	w := newWorld(t, nil, "a")
	n := w.Nodes["a"]
	id := w.Build("test")
	w.Assign(job(id, 1), "a")
	w.Start(job(id, 1))
	var b api.Build
	resp := n.Call("POST", "/api/v1/builds/1/cancel", "").Want(200)
	resp.Decode(&b)
	if b.CanceledBy == "" || b.Status.Terminal() || b.Jobs[1].CanceledBy == "" {
		t.Errorf("canceled running build is %+v; it must stay unfinished until its node stops it", b)
	}
	n.Call("POST", "/api/v1/builds/1/cancel", "").Want(200) // canceling is idempotent
	w.Finish(job(id, 1), fsm.Outcome{Status: fsm.Canceled, Cause: fsm.CauseCanceled})
	if n.Call("POST", "/api/v1/builds/1/cancel", "").Want(200).Decode(&b); b.Status != fsm.Canceled { // even after the build has finished
		t.Errorf("canceled build has status %s", b.Status)
	}
	n.Call("POST", "/api/v1/builds/8/cancel", "").WantProblem(404, api.CodeNotFound)

	n.Call("POST", "/api/v1/builds/1/retry", "").Want(201).Decode(&b)
	if b.ID != 2 || b.RetryOf != 1 || b.SHA != sha || b.Status != fsm.Queued || b.Event != fsm.EventPush {
		t.Errorf("retry %+v", b)
	}
	n.Call("POST", "/api/v1/builds/8/retry", "").WantProblem(404, api.CodeNotFound)
	n.Call("POST", "/api/v1/builds/2/cancel", "").Want(200).Decode(&b)
	if b.Status != fsm.Canceled {
		t.Errorf("canceled queued build has status %s", b.Status)
	}
	id = w.Build("test")
	w.Assign(job(id, 1), "a")
	w.Finish(job(id, 1), fsm.Outcome{Status: fsm.Passed})
	n.Call("POST", "/api/v1/builds/"+itoa(id)+"/cancel", "").WantProblem(409, api.CodeConflict)
}

// TestRetryFailed reruns the failed job of a build and reuses the job that passed.
func TestRetryFailed(t *testing.T) {
	w := newWorld(t, nil, "a")
	n := w.Nodes["a"]
	id := w.Build("build", "test")
	const path, failed = "/api/v1/builds/1/retry", `{"failed":true}`
	w.Assign(job(id, 1), "a")
	w.Finish(job(id, 1), fsm.Outcome{Status: fsm.Passed, Artifacts: &fsm.Artifacts{Files: 3}})
	n.Call("POST", path, failed).WantProblem(409, api.CodeConflict)
	w.Assign(job(id, 2), "a")
	w.Finish(job(id, 2), fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure})
	n.Call("POST", path, `{"failed":true,"inputs":{"level":"debug"}}`).WantProblem(422, api.CodeInvalid)
	n.Call("POST", "/api/v1/builds/8/retry", failed).WantProblem(404, api.CodeNotFound)

	var b api.Build
	const key = "Idempotency-Key"
	n.Call("POST", path, failed, key, "k").Want(201).Decode(&b)
	n.Call("POST", path, failed, key, "k").Want(201).Decode(&b)
	n.Call("POST", path, "", key, "k").WantProblem(409, api.CodeConflict)
	if b.ID != 2 || b.RetryOf != 1 || b.JobsTotal != 3 || b.JobsOpen != 1 || len(b.Jobs) != 3 {
		t.Fatalf("build %+v", b)
	}
	if j := b.Jobs[1]; j.Status != fsm.Passed || j.TakenFrom == nil || *j.TakenFrom != job(id, 1) ||
		j.Attempts[0].Artifacts.Files != 3 {
		t.Errorf("reused job %+v", j)
	}
	if j := b.Jobs[2]; j.Status != fsm.Queued || j.TakenFrom != nil || len(j.Attempts) > 0 {
		t.Errorf("rerun job %+v", j)
	}
	w.Assign(job(2, 2), "a")
	w.Finish(job(2, 2), fsm.Outcome{Status: fsm.Passed})
	n.Call("POST", "/api/v1/builds/2/retry", failed).WantProblem(409, api.CodeConflict)
	n.Call("POST", path, "", key, "all").Want(201)
	n.Call("POST", path, failed, key, "all").WantProblem(409, api.CodeConflict)
}

func TestInputs(t *testing.T) {
	w := newWorld(t, nil, "a")
	n := w.Nodes["a"]
	with := func(inputs string) string { return strings.TrimSuffix(newBuild, "}") + `,"inputs":` + inputs + `}` }
	var b api.Build
	n.Call("POST", "/api/v1/builds", with(`{"level":"debug"}`)).Want(201).Decode(&b)
	if b.Inputs["level"] != "debug" {
		t.Errorf("build is %+v", b)
	}
	var again api.Build
	n.Call("POST", "/api/v1/builds/1/retry", "").Want(201).Decode(&again)
	if again.Inputs["level"] != "debug" {
		t.Errorf("retry is %+v", again)
	}
	n.Call("POST", "/api/v1/builds", with(`{"":"x"}`)).WantProblem(422, api.CodeInvalid)
	n.Call("POST", "/api/v1/builds", with(`{"a":"`+strings.Repeat("x", 5000)+`"}`)).WantProblem(422, api.CodeInvalid)
}
