package web_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/pipeline"
)

// signedInNode returns a cluster at the current state version, its only node and a session cookie.
func signedInNode(t *testing.T) (*apitest.World, *apitest.Node, string) {
	w := newWorld(t, nil, "a")
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	return w, w.Nodes["a"], w.Nodes["a"].SignIn()
}

func wantInPage(t *testing.T, r *apitest.Response, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(r.Body, part) {
			t.Errorf("want %q in:\n%s", part, r.Body)
		}
	}
}

func TestRunNowPage(t *testing.T) {
	w, n, cookie := signedInNode(t)
	w.Build()
	w.Remote = api.RemoteRefs{{Ref: "refs/heads/main", SHA: apitest.SHA, Default: true}}
	n.Inputs = []pipeline.Input{{Name: "count", Type: "number", Default: "3"}}
	get := func(path string) *apitest.Response { return n.CallWithoutToken("GET", path, "", "Cookie", cookie) }
	submit := func(ref, count string) *apitest.Response {
		form := url.Values{"repo": {"acme/api"}, "ref": {ref}, "input.count": {count}, "event": {"push"}}
		return n.PostForm(cookie, "/run", form, "Sec-Fetch-Site", "same-origin")
	}
	wantInPage(t, get("/repos/acme/api").Want(200), `href="/run?repo=acme%2fapi"`)
	wantInPage(t, get("/run?repo=acme/api").Want(200), `name="input.count"`, `value="3"`, "fix the parser")
	get("/run?repo=acme/none").Want(404)
	wantInPage(t, submit("<b>", "3"), "no branch or tag", `value="&lt;b&gt;"`)
	wantInPage(t, submit("main", "many"), "expected a number", `value="many"`)
	submit("", "5").Want(303)
	if b, ok := n.State().Build(2); !ok || b.Inputs["count"] != "5" || b.Commit.WhenEvent != fsm.EventPush || n.State().BuildCount() != 2 {
		t.Errorf("build %+v of %d", b, n.State().BuildCount())
	}
}

func TestJobButtons(t *testing.T) {
	w, n, cookie := signedInNode(t)
	w.Build("test")
	for _, action := range []string{"/jobs/1.1/cancel", "/jobs/1.1/retry"} {
		wantInPage(t, n.CallWithoutToken("GET", "/builds/1", "", "Cookie", cookie).Want(200), `action="`+action+`"`)
		n.PostForm(cookie, action, url.Values{}, "Sec-Fetch-Site", "same-origin").Want(303)
	}
	if b, ok := n.State().Build(2); !ok || b.RetryJob != 1 {
		t.Errorf("retry: %+v", b)
	}
}

func TestRetryFromStepButton(t *testing.T) {
	w, n, cookie := signedInNode(t)
	w.FailAfterCheckpoint("digest")
	wantInPage(t, n.CallWithoutToken("GET", "/builds/1", "", "Cookie", cookie).Want(200), `name="from_step" value="test"`)
	n.PostForm(cookie, "/jobs/1.1/retry", url.Values{"from_step": {"test"}}, "Sec-Fetch-Site", "same-origin").Want(303)
	if b, ok := n.State().Build(2); !ok || b.FromStep != 1 {
		t.Errorf("retry: %+v", b)
	}
}
