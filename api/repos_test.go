package api_test

import (
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// TestRepos checks repository statistics, and that callers see only the repositories in their scope.
func TestRepos(t *testing.T) {
	now := time.Now()
	w := newWorld(t, func(c *api.Config) { c.Now, c.PublicRead = func() time.Time { return now }, []string{"oss/*"} }, "a")
	n := w.Nodes["a"]
	for _, repo := range []string{"oss/b", "acme/c", "oss/a", "plain"} {
		addPlannedBuild(w, repo)
	}
	onePage, paged := listKeys(n, "repos", "name", 200), listKeys(n, "repos", "name", 1)
	if got := strings.Join(onePage, " "); got != "acme/c oss/a oss/b plain" || got != strings.Join(paged, " ") {
		t.Errorf("one page has %q, pages of one have %q", onePage, paged)
	}
	test := fsm.TestCase{Suite: "lens", Name: "TestShines", Time: time.Second}
	for i, status := range []fsm.Status{fsm.Failed, fsm.Passed, fsm.Passed} {
		id := addPlannedBuild(w, "oss/a")
		w.Assign(job(id, 1), "a")
		w.Start(job(id, 1))
		now = now.Add(time.Duration(i+1) * time.Minute)
		o := fsm.Outcome{Status: status, Tests: &fsm.TestReport{Passed: 1, Slowest: []fsm.TestCase{test}}}
		if status == fsm.Failed {
			o.Cause, o.Tests.Flaky = fsm.CauseFailure, []fsm.TestCase{test}
		}
		w.Finish(job(id, 1), o)
	}

	var repo api.Repo
	resp := n.Call("GET", "/api/v1/repos/oss/a", "").Want(200)
	resp.Decode(&repo)
	if repo.Name != "oss/a" || repo.Newest.ID != 7 || repo.Builds != 4 || len(repo.Trend) != 3 ||
		repo.Trend[2].Status != fsm.Failed || repo.Passed != 66 || repo.Usual != 3*time.Minute {
		t.Errorf("repository %+v", repo)
	}
	if len(repo.Slow) != 1 || repo.Slow[0].Times != 3 || repo.Slow[0].Build != 7 || len(repo.Flaky) != 1 ||
		repo.Flaky[0].Build != 5 {
		t.Errorf("slow: %+v, flaky: %+v", repo.Slow, repo.Flaky)
	}
	if escaped := n.Call("GET", "/api/v1/repos/oss%2Fa", "").Want(200); escaped.Body != resp.Body {
		t.Errorf("with an escaped slash: %s", escaped.Body)
	}
	n.Call("GET", "/api/v1/repos/oss/a", "", "If-None-Match", resp.Header.Get("ETag")).Want(304)
	n.Call("GET", "/api/v1/repos/oss/none", "").WantProblem(404, api.CodeNotFound)

	n.CallWithoutToken("GET", "/api/v1/repos/oss/a", "").Want(200)
	n.CallWithoutToken("GET", "/api/v1/repos/acme/c", "").WantProblem(404, api.CodeNotFound)
	if body := n.CallWithoutToken("GET", "/api/v1/repos", "").Want(200).Body; strings.Contains(body, "acme/c") ||
		!strings.Contains(body, "oss/b") {
		t.Errorf("anonymous caller got %s", body)
	}
	for name, scope := range map[string]string{"told": "acme/*", "untold": "acme/d"} { // both also see the public repositories
		body := n.CallWithoutToken("GET", "/api/v1/repos", "", token(w, name, fsm.RoleReader, scope)...).Want(200).Body
		if strings.Contains(body, "acme/c") != (name == "told") || !strings.Contains(body, "oss/b") {
			t.Errorf("token for %s got %s", scope, body)
		}
	}
}

// A poll error can contain the output of git, so public read access does not include it.
func TestPollErrorNeedsTokenForRepo(t *testing.T) {
	w, n := newSettingsWorld(t, func(c *api.Config) { c.PublicRead = []string{"oss/*"} }, "a")
	const cloneURL = "https://example.org/oss/a"
	w.Must(fsm.Command{AddRepo: &fsm.AddRepo{
		Name: "oss/a", CloneURL: cloneURL, By: "t", Settings: []fsm.SettingValue{{Name: "poll", Value: "30s"}},
	}})
	w.Must(fsm.Command{ObserveRepo: &fsm.ObserveRepo{Name: "oss/a", CloneURL: cloneURL, PollError: "access denied"}})
	callers := map[string][]string{
		"anonymous": nil, "other": token(w, "other", fsm.RoleReader, "acme/*"),
		"own": token(w, "own", fsm.RoleReader, "oss/*"), "all": token(w, "all", fsm.RoleReader),
	}
	check := func() {
		t.Helper()
		for name, headers := range callers {
			for _, path := range []string{"/api/v1/repos", "/api/v1/repos/oss/a"} {
				body, want := n.CallWithoutToken("GET", path, "", headers...).Want(200).Body, name == "own" || name == "all"
				if strings.Contains(body, "access denied") != want || strings.Contains(body, "poll_failed_at") != want {
					t.Errorf("GET %s as %s: %s", path, name, body)
				}
			}
		}
	}
	check()
	addPlannedBuild(w, "oss/a")
	check()
}

func TestCatchUpErrorIsShownWithoutPolling(t *testing.T) {
	w, n := newSettingsWorld(t, nil, "a")
	const cloneURL = "https://example.org/acme/api"
	link := &fsm.ForgeLink{WebhookURL: "https://ci.example.org/hooks/gitea"}
	w.Must(fsm.Command{AddRepo: &fsm.AddRepo{Name: "acme/api", CloneURL: cloneURL, Link: link, By: "t"}})
	w.Must(fsm.Command{ObserveRepo: &fsm.ObserveRepo{Name: "acme/api", CloneURL: cloneURL, PollError: "access denied"}})
	if body := n.Call("GET", "/api/v1/repos/acme/api", "").Want(200).Body; !strings.Contains(body, "access denied") {
		t.Errorf("the error is missing: %s", body)
	}
}

func TestErrorOfPullRequestCatchUpIsShown(t *testing.T) {
	w, n := newSettingsWorld(t, nil, "a")
	const cloneURL = "https://example.org/acme/api"
	w.Must(fsm.Command{SetListener: &fsm.SetNotificationTarget{Listener: fsm.NotificationTarget{
		Name: fsm.ForgeTargetName("example.org"), Kind: fsm.KindGitea, URL: "https://example.org/api/v1",
		Sealed: []byte("token"), Connection: &fsm.ForgeConnection{WebURL: "https://example.org"},
	}}})

	link := &fsm.ForgeLink{WebhookURL: "https://ci.example.org/hooks/gitea"}
	w.Must(fsm.Command{AddRepo: &fsm.AddRepo{Name: "acme/api", CloneURL: cloneURL, Link: link, By: "t"}})
	w.Must(fsm.Command{ObserveRepo: &fsm.ObserveRepo{
		Name: "acme/api", CloneURL: cloneURL, PullRequests: &fsm.PullRequestHeads{Error: "access denied"},
	}})

	if body := n.Call("GET", "/api/v1/repos/acme/api", "").Want(200).Body; !strings.Contains(body, "access denied") {
		t.Errorf("the error is missing: %s", body)
	}
}
