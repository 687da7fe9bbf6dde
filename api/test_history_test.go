package api_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

// runTests runs a build of a branch whose jobs all end with the same report.
func runTests(w *apitest.World, branch string, commit int, r *fsm.TestReport, jobs ...string) fsm.BuildID {
	w.T.Helper()
	id := w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: fmt.Sprint("k", w.Index), Commit: fsm.Commit{
		Repo: "acme/api", CloneURL: "https://github.com/acme/api.git", SHA: fmt.Sprintf("%040d", commit),
		Ref: "refs/heads/" + branch, Event: fsm.EventPush,
	}}}).Build
	w.Plan(id, jobs...)
	o := fsm.Outcome{Status: fsm.Passed, Tests: r}
	if r == nil || r.Failed > 0 {
		o.Status, o.Cause = fsm.Failed, fsm.CauseFailure
	}
	for i := range uint32(len(jobs)) {
		w.Assign(job(id, i+1), "a")
		w.Finish(job(id, i+1), o)
	}
	return id
}

func TestTestHistory(t *testing.T) {
	w := newWorld(t, nil, "a")
	n := w.Nodes["a"]
	pays, retries := []string{"pays"}, []string{"retries"}
	runTests(w, "main", 1, report(pays, retries), "unit")
	runTests(w, "main", 1, report([]string{"pays", "retries"}, nil), "unit")
	runTests(w, "main", 2, nil, "unit")
	runTests(w, "main", 3, report(retries, pays), "unit")
	runTests(w, "dev", 4, report(nil, []string{"pays", "retries"}), "unit")

	var lists api.RepoTests
	n.Call("GET", "/api/v1/tests?repo=acme/api", "").Want(200).Decode(&lists)
	if lists.Builds != 4 || len(lists.Failing) != 1 || len(lists.Flaky) != 1 || lists.Flaky[0].Cost != 1 {
		t.Errorf("lists: %+v", lists)
	}
	var h api.TestHistory
	n.Call("GET", "/api/v1/tests/history?repo=acme/api&name=pays", "").Want(200).Decode(&h)
	if h.Suite != "s" || len(h.Results) != 3 || len(h.Failing) != 1 || len(h.Others) != 1 || h.Others[0].Job.Build != 5 {
		t.Fatalf("history: %+v", h)
	}
	if f := h.Failing[0]; f.First.Job.Build != 4 || f.LastPass.Job.Build != 2 || f.Untested != 1 || f.Text != "boom" ||
		f.First.CommitURL != "https://github.com/acme/api/commit/"+f.First.SHA {
		t.Errorf("failure: %+v", f)
	}
	for query, want := range map[string]int{
		"name=pays&branch=dev": 1, "name=pays&branch=refs/heads/dev": 1, "name=pays&branch=*": 4, "name=pays&branch=none": 0,
		"name=pays&suite=s&cursor=2": 1, "name=pays&suite=other": 0, "name=unknown": 0,
	} {
		var h api.TestHistory
		if n.Call("GET", "/api/v1/tests/history?repo=acme/api&"+query, "").Want(200).Decode(&h); len(h.Results) != want {
			t.Errorf("%s: %d results, want %d", query, len(h.Results), want)
		}
	}
	var tests api.BuildTests
	n.Call("GET", "/api/v1/builds/5/tests", "").Want(200).Decode(&tests)
	for name, want := range map[string]string{"pays": "existing", "retries": "flaky"} {
		if m := tests.Marks.Of(job(5, 1), "s", name); m == nil || m.Kind != want {
			t.Errorf("%s has the mark %+v, want %s", name, m, want)
		}
	}
	tests = api.BuildTests{}
	n.Call("GET", "/api/v1/builds/3/tests", "").Want(200).Decode(&tests)
	if m := tests.Marks.Of(job(3, 1), "", ""); m == nil || m.Kind != "new" {
		t.Errorf("the job without a report has the mark %+v", m)
	}
}

func TestTestHistoryRejectsBadRequests(t *testing.T) {
	w := newWorld(t, nil, "a")
	n := w.Nodes["a"]
	failures := []fsm.TestCase{{Suite: "a", Name: "same"}, {Suite: "b", Name: "same"}}
	runTests(w, "main", 1, &fsm.TestReport{Failed: 2, Failures: failures}, "unit")
	for _, query := range []string{"", "&name=same", "&name=x&cursor=soon", "&name=" + strings.Repeat("x", 257)} {
		n.Call("GET", "/api/v1/tests/history?repo=acme/api"+query, "").WantProblem(422, api.CodeInvalid)
	}
	n.Call("GET", "/api/v1/tests?repo=acme/none", "").WantProblem(404, api.CodeNotFound)
}

func TestTestHistoryPagesEndWithABuild(t *testing.T) {
	w := newWorld(t, nil, "a")
	const builds, jobs = 10, 35
	var names []string
	for i := range jobs {
		names = append(names, fmt.Sprint("job", i))
	}
	for i := range builds {
		runTests(w, "main", i, report([]string{"pays"}, nil), names...)
	}
	var sizes []int
	for cursor := ""; len(sizes) == 0 || cursor != ""; {
		var h api.TestHistory
		w.Nodes["a"].Call("GET", "/api/v1/tests/history?repo=acme/api&suite=s&name=pays&cursor="+cursor, "").Want(200).Decode(&h)
		sizes, cursor = append(sizes, len(h.Results)), h.Next
	}
	if fmt.Sprint(sizes) != "[315 35]" {
		t.Errorf("pages have %v results", sizes)
	}
}
