package web_test

import (
	"maps"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/inbox"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

// newWorldWithHistory returns a cluster with a fake clock in which a job has run five times. The third run failed.
func newWorldWithHistory(t *testing.T) *apitest.World {
	t.Helper()
	now := time.Now()
	w := newWorld(t, func(c *api.Config) { c.Now = func() time.Time { return now } }, "a", "b")
	for i := range 5 {
		id := w.Build("test")
		w.Assign(job(id, 1), "b")
		w.Start(job(id, 1))
		now = now.Add(time.Duration(i+1) * time.Minute)
		o := fsm.Outcome{Status: fsm.Passed,
			Tests: &fsm.TestReport{Passed: 1,
				Slowest: []fsm.TestCase{{Suite: "lens", Name: "TestTurns", Time: time.Duration(i) * time.Second}}}}
		if i == 2 {
			o.Status, o.Cause = fsm.Failed, fsm.CauseFailure
			o.Tests.Flaky = []fsm.TestCase{{Suite: "lens", Name: "Test<b>Shines", Time: time.Second}}
		}
		w.Finish(job(id, 1), o)
	}
	return w
}

func TestRepoPages(t *testing.T) {
	w := newWorldWithHistory(t)
	n := w.Nodes["b"]
	wantText(t, "the list", n.Call("GET", "/repos", "").Want(200).Body, []string{
		`href="/repos/acme/api"`, "80%", "4 min 0 s", "Last 5 builds, oldest first: 80% passed, longest duration 5 min 0 s.",
	}, nil)
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	w.Must(fsm.Command{SetSecret: &fsm.SetSecret{Secret: fsm.Secret{Repo: "acme/api", Name: "TOKEN",
		Sealed: []byte("hunter2"), By: "otter"}}})
	d := inbox.Delivery{Path: "/hooks/github", Event: "push", Repo: "acme/api"}
	if err := w.Nodes["a"].Inbox.Keep(&d, []byte("{}")); err != nil {
		t.Fatal(err)
	}
	hook := d.ID
	page := n.Call("GET", "/repos/acme/api", "").Want(200)
	wantPolicy(t, "/repos", page)
	wantText(t, "the overview", page.Body, []string{
		"/badges/acme/api.svg", `data-events="/api/v1/builds/events" data-repo="acme/api"`, "/repo.js",
	}, []string{"TOKEN", "/hooks/github", hook, "TestTurns"})
	wantText(t, "the insights", n.Call("GET", "/repos/acme/api?tab=insights", "").Want(200).Body, []string{
		`height="80" rx="1" class="passed"><title>#5 passed, 5 min 0 s</title>`, `class="failed"><title>#3 failed, 3 min 0 s</title>`,
		"Duration (min)", "<span>6</span><span>3</span><span>0</span>", "Pass rate (last 10 builds)",
	}, nil)
	wantText(t, "the tests", n.Call("GET", "/repos/acme/api?tab=tests", "").Want(200).Body,
		[]string{"TestTurns", "4.0 s", "Test&lt;b&gt;Shines"}, nil)
	wantText(t, "the secrets", n.Call("GET", repoSettingsPath+"?tab=secrets", "").Want(200).Body,
		[]string{"<strong>TOKEN</strong>"}, []string{"hunter2"})
	wantText(t, "the webhook", n.Call("GET", repoSettingsPath+"?tab=webhook", "").Want(200).Body,
		[]string{"/hooks/github", hook, `action="/deliveries/` + hook + `/replay"`}, nil)
	cookie := n.SignIn()
	location := n.PostForm(cookie, "/deliveries/"+hook+"/replay", url.Values{"repo": {"acme/api"}}, "Sec-Fetch-Site",
		"same-origin").Want(303).Header.Get("Location")
	if !strings.HasPrefix(location, "/builds/7?") {
		t.Errorf("replay redirects to %q", location)
	}
	n.Call("GET", "/repos/acme/nothing", "").Want(404)
	wantText(t, "no repositories", newWorld(t, nil, "a").Nodes["a"].Call("GET", "/repos", "").Want(200).Body,
		[]string{"<code>narwhal push</code>"}, nil)
}

// TestNewRepository checks that the webhook URL and recent deliveries are shown before a repository's first build.
func TestNewRepository(t *testing.T) {
	w := newWorld(t, func(c *api.Config) { c.URL = "https://ci.example.com/" }, "a")
	n := w.Nodes["a"]
	const hook = `value="https://ci.example.com/hooks/gitlab"`
	page := n.Call("GET", "/repos", "").Want(200)
	wantPolicy(t, "/repos", page)
	wantText(t, "no repositories", page.Body, []string{hook, `href="#new"`, `href="/api"`, "No webhooks received yet"}, nil)
	d := inbox.Delivery{Path: "/hooks/gitlab", Event: "push",
		Outcome: inbox.Outcome{Status: inbox.Refused, Reason: "it has no signature"}}
	if err := n.Inbox.Keep(&d, nil); err != nil {
		t.Fatal(err)
	}
	wantText(t, "a webhook without a repository", n.Call("GET", "/repos", "").Want(200).Body, []string{"it has no signature"}, nil)
	w.Build("test")
	wantText(t, "a repository", n.Call("GET", "/repos", "").Want(200).Body, []string{hook, "acme/api", `href="/repos?new#new"`}, []string{"no signature"})
	wantText(t, "adding another repository", n.Call("GET", "/repos?new", "").Want(200).Body,
		[]string{"acme/api", "it has no signature"}, nil)
	wantText(t, "the repository page", n.Call("GET", "/repos/acme/api", "").Want(200).Body,
		[]string{"(https://ci.example.com/badges/acme/api.svg)"}, nil)
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	for tab, want := range map[string]string{"webhook": hook, "job-defaults": ">ubuntu<", "access": ">Do not build<"} {
		wantText(t, tab, n.Call("GET", repoSettingsPath+"?tab="+tab, "").Want(200).Body, []string{want}, nil)
	}
}

// TestPublicURLs checks the webhook and badge URLs when --url is not set. They use the request's host, unless it is
// a loopback address, which a forge could not reach.
func TestPublicURLs(t *testing.T) {
	w := newWorld(t, func(c *api.Config) { c.URL, c.Found = "http://10.0.0.7:9797", true }, "a", "b")
	n, follower := w.Nodes["a"], w.Nodes["b"]
	follower.StopReplicating() // the leader renders its pages
	w.Build("test")
	for host, want := range map[string]string{
		"ci.lan:9797": "http://ci.lan:9797", "127.0.0.1:9797": "http://10.0.0.7:9797",
		"localhost:1": "http://10.0.0.7:9797", "[::1]:9797": "http://10.0.0.7:9797", "[fd00::1]": "http://[fd00::1]",
	} {
		for _, node := range []*apitest.Node{n, follower} {
			wantText(t, host, node.Call("GET", "/repos", "", "Host", host).Want(200).Body, []string{`value="` + want + `/hooks/github"`}, nil)
			secure := node.Call("GET", "/repos", "", "Host", host, "X-Forwarded-Proto", "https").Want(200).Body
			if strings.HasPrefix(want, "http://"+host) {
				wantText(t, host+" behind a proxy with TLS", secure, []string{`value="https://` + host + `/hooks/github"`}, nil)
			}
		}
		var repo api.Repo
		n.Call("GET", "/api/v1/repos/acme/api", "", "Host", host).Want(200).Decode(&repo)
		if repo.Badge != want+"/badges/acme/api.svg" || len(repo.Webhooks) != 3 ||
			repo.Webhooks[1] != (api.ForgeHook{Forge: "GitLab", URL: want + "/hooks/gitlab"}) {
			t.Errorf("host %s: API returned webhooks %+v and badge %s", host, repo.Webhooks, repo.Badge)
		}
	}
}

// TestEstimates checks the start and end times that are estimated from earlier builds.
func TestEstimates(t *testing.T) {
	w := newWorldWithHistory(t)
	id := buildWithNeeds(w, "test", "ship:test")
	w.Assign(job(id, 1), "b")
	w.Start(job(id, 1))
	page := w.Nodes["a"].Call("GET", "/builds/6?tab=overview", "").Want(200).Body
	wantText(t, "a running build", page, []string{"left; usually takes 4 min 0 s", "starts in about "}, nil)
}

// TestInputs retries a build with different inputs.
func TestInputs(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	w.Build("test")
	w.Must(fsm.Command{CancelBuild: &fsm.CancelBuild{Build: 1}})
	n := w.Nodes["b"]
	cookie := n.SignIn()
	retry := func(text string) *apitest.Response {
		return n.PostForm(cookie, "/builds/1/retry", url.Values{"key": {"k" + text}, "inputs": {text}},
			"Sec-Fetch-Site", "same-origin")
	}
	retry("level=debug\r\nplace = a=b\r\n\r\n").Want(303)
	if b, ok := n.State().Build(2); !ok || b.RetryOf != 1 || len(b.Inputs) != 2 || b.Inputs["level"] != "debug" ||
		b.Inputs["place"] != " a=b" {
		t.Errorf("build %+v", b)
	}
	retry("notes=first\r\n \r\n  indented = x\r\nlevel=debug\r\n").Want(303)
	multiline, _ := n.State().Build(3)
	if len(multiline.Inputs) != 2 || multiline.Inputs["notes"] != "first\n\n indented = x" {
		t.Errorf("multi-line value parsed as %q", multiline.Inputs)
	}
	w.Must(fsm.Command{CancelBuild: &fsm.CancelBuild{Build: 3}})
	page := n.CallWithoutToken("GET", "/builds/3", "", "Cookie", cookie).Want(200).Body
	_, text, _ := strings.Cut(page, `cols="32" spellcheck="false">`)
	text, _, _ = strings.Cut(text, "</textarea>")
	n.PostForm(cookie, "/builds/3/retry", url.Values{"key": {"as it was"}, "inputs": {text}}, "Sec-Fetch-Site",
		"same-origin").Want(303)
	if b, ok := n.State().Build(4); !ok || !maps.Equal(b.Inputs, multiline.Inputs) {
		t.Errorf("resubmitting the form unchanged gave inputs %q", b.Inputs)
	}
	n.PostForm(cookie, "/builds/3/retry", url.Values{"key": {"emptied"}, "inputs": {""}}, "Sec-Fetch-Site", "same-origin").Want(303)
	if b, ok := n.State().Build(5); !ok || len(b.Inputs) > 0 {
		t.Errorf("an empty field gave inputs %q, want none", b.Inputs)
	}
	if resp := retry("no value"); resp.Want(422).Body == "" || !strings.Contains(resp.Body, "name=value") {
		t.Errorf("a line without a value: %s", resp.Body)
	}
}
