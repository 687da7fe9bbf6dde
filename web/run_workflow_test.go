package web_test

import (
	"net/url"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/pipeline"
)

func TestAddRepositoryAndRunAWorkflow(t *testing.T) {
	w, n, cookie := signedInNode(t)
	w.Remote = api.RemoteRefs{{Ref: "refs/heads/main", SHA: apitest.SHA, Default: true}}
	n.Workflows = []api.Workflow{{File: "release.yml", Dispatch: true, Inputs: []pipeline.Input{{Name: "count", Type: "number"}}}}
	post := func(path string, form url.Values) *apitest.Response {
		return n.PostForm(cookie, path, form, "Sec-Fetch-Site", "same-origin")
	}
	add := url.Values{"form": {"add-repo"}, "clone_url": {"https://example.org/acme/web.git"}, "poll": {"1m"}}
	wantInPage(t, post("/settings/repos", add).Want(200), "Turn on workflows", "/settings/repos/acme/web?tab=checklist")
	add.Set("clone_url", "https://example.org/acme/api.git")
	add.Set("workflows", "true")
	wantInPage(t, post("/settings/repos", add).Want(200), "Nothing is missing")
	if s := n.State(); s.RepoEnabled("acme/web") || !s.RepoEnabled("acme/api") {
		t.Error("want a first poll only for the repository whose workflows are on")
	}

	wantInPage(t, n.CallWithoutToken("GET", "/run?repo=acme/api", "", "Cookie", cookie).Want(200), `<option value="release.yml">`)
	form := url.Values{"repo": {"acme/api"}, "workflow": {"release.yml"}, "loaded": {""}}
	wantInPage(t, post("/run", form).Want(200), `name="input.count"`, `name="loaded" value="release.yml"`)
	form.Set("loaded", "release.yml")
	form.Set("input.count", "many")
	wantInPage(t, post("/run", form), "expected a number")
	form.Set("input.count", "5")
	post("/run", form).Want(303)
	if b, ok := n.State().Build(1); !ok || b.Commit.Workflow != "release.yml" || b.Inputs["count"] != "5" || n.State().BuildCount() != 1 {
		t.Errorf("build %+v of %d", b, n.State().BuildCount())
	}
}
