package web_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
)

func TestTestPages(t *testing.T) {
	w := newWorld(t, nil, "a")
	n := w.Nodes["a"]
	tests := []fsm.TestCase{{Suite: "a&b", Name: "Test<b>/x y", Time: 2 * time.Second, Text: "got <i>"}}
	passed := fsm.Outcome{Status: fsm.Passed, Tests: &fsm.TestReport{Passed: 1, Slowest: tests}}
	failed := fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure, Tests: &fsm.TestReport{Failed: 1, Failures: tests}}
	for i, b := range []struct {
		ref     string
		commit  int
		outcome fsm.Outcome
	}{
		{"heads/main", 1, failed}, {"heads/main", 1, passed}, {"heads/main", 2, fsm.Outcome{Status: fsm.Passed}},
		{"heads/main", 3, failed}, {"pull/7/head", 4, passed},
	} {
		id := w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: fmt.Sprint(i), Commit: fsm.Commit{
			Repo: "acme/api", CloneURL: "https://example.org/acme/api.git", SHA: fmt.Sprintf("%d%039d", b.commit, 0),
			Ref: "refs/" + b.ref, Event: fsm.EventPush, Message: fmt.Sprint("Change ", b.commit),
		}}}).Build
		w.Plan(id, "unit")
		w.Assign(job(id, 1), "a")
		w.Finish(job(id, 1), b.outcome)
	}
	const tab, test = "/repos/acme/api?tab=tests", "&suite=a%26b&test=Test%3Cb%3E%2Fx+y"
	for path, want := range map[string][]string{
		tab: {
			"Last 4 builds of main", "at least since", "Test&lt;b&gt;/x y", "Failed builds", "2.0 s",
			`href="/repos/acme/api?suite=a%26b&amp;tab=tests&amp;test=Test%3Cb%3E%2Fx&#43;y"`,
		},
		"/jobs/4.1/log?tab=tests": {`href="/repos/acme/api?suite=a%26b&amp;tab=tests&amp;test=`},
		tab + "&branch=*":         {"Last 5 builds of all branches"},
		tab + "&branch=none":      {"no failing, flaky or slow tests"},
		tab + test: {
			"Failing in unit", "Change 3", "Last pass", "1 commit in between", "got &lt;i&gt;", "1 build failed because of that",
			"2 of 3 failed", "Latest results on other branches", "pull request #7", `href="/jobs/4.1/log?attempt=1"`,
		},
		tab + test + "&branch=refs/pull/7/head": {"Results on pull request #7", "0 of 1 failed"},
		tab + test + "&before=2":                {"Was failing", "None in these builds"},
		tab + "&test=unknown":                   {"This test has no result"},
	} {
		page := n.Call("GET", path, "").Want(200)
		wantPolicy(t, path, page)
		wantText(t, path, page.Body, want, []string{"Test<b>", "got <i>"})
	}
	n.Call("GET", tab+test+"&before=x", "").Want(422)
}
