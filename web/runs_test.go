package web_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/pipeline"
)

func TestListShowsRuns(t *testing.T) {
	w, n, _ := signedInNode(t)
	w.Run(w.WorkflowBuild(nil, apitest.WorkflowJob("ci/test", ""), apitest.WorkflowJob("docs/site", "Publish <v2>")),
		fsm.Failed, fsm.Passed)
	w.WorkflowBuild(func(c *fsm.AddBuild) {
		c.Commit.Event, c.Commit.Ref = fsm.EventPullRequest, "refs/pull/7/head"
		c.Commit.PullRequest, c.Commit.SourceBranch = 7, "topic"
	}, apitest.WorkflowJob("ci/test", ""))
	get := func(path string) *apitest.Response { return n.Call("GET", path, "").Want(200) }

	wantInPage(t, get("/"), ">CI #1<", ">CI #2<", ">DOCS #1<", "Publish &lt;v2&gt;", ">Fix a typo<", "in ci/test")
	wantInPage(t, get("/?branch=topic"), ">CI #2<", " from topic")

	docs := get("/?repo=acme/api&workflow=DOCS")
	wantInPage(t, docs, `href="/builds/1">Publish &lt;v2&gt;<`, `class="state passed"`, "/badges/acme/api.svg?workflow=docs.yml")
	if strings.Contains(docs.Body, "CI #") || strings.Contains(docs.Body, `class="state failed"`) {
		t.Errorf("the list of one workflow shows another:\n%s", docs.Body)
	}
}

func TestButtonsOfARun(t *testing.T) {
	w, n, cookie := signedInNode(t)
	w.WorkflowBuild(nil, apitest.WorkflowJob("ci/test", ""), apitest.WorkflowJob("docs/site", ""))
	post := func(path string, form url.Values) (ci, docs fsm.WorkflowRun) {
		form.Set("workflow", ".github/workflows/ci.yml")
		n.PostForm(cookie, path, form, "Sec-Fetch-Site", "same-origin").Want(303)
		b, _ := n.State().Build(1)
		return b.Runs[0], b.Runs[1]
	}

	if ci, docs := post("/builds/1/cancel", url.Values{}); ci.Status != fsm.Canceled || docs.Status != fsm.Queued {
		t.Errorf("after the cancellation, the runs are %+v and %+v", ci, docs)
	}
	if ci, docs := post("/builds/1/retry", url.Values{"debug": {"yes"}}); ci.Attempt != 2 || !ci.Debug || docs.Debug {
		t.Errorf("after the retry, the runs are %+v and %+v", ci, docs)
	}
}

func TestApproverSeesInputs(t *testing.T) {
	w, n, _ := signedInNode(t)
	restore := apitest.WorkflowJob("restore/run", "")
	restore.When.Manual = true
	w.WorkflowBuild(func(c *fsm.AddBuild) {
		c.Commit.Event, c.Inputs = fsm.EventManual, map[string]string{"database": "<customers>"}
	}, restore)
	n.Inputs = []pipeline.Input{{Name: "database", Default: "scratch"}, {Name: "wipe", Default: "everything"}}

	wantInPage(t, n.Call("GET", "/builds/1", "").Want(200), "everything</code>")
	for _, path := range []string{"/approvals", "/builds/1"} {
		wantInPage(t, n.Call("GET", path, "").Want(200), "&lt;customers&gt;</code>")
	}
}
