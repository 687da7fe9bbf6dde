package node_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/node"
	"github.com/codepr/narwhal/internal/testing/forgetest"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

const forgeToken = "the-token-of-the-forge"

// connectFixture is a fake forge with the private repositories GROUP/api and GROUP/lib, and a node.
type connectFixture struct {
	*forgetest.Forge
	node     *testnode.Node
	c        *client.Client
	api, lib string
}

// TestConnectedForges shares its nodes. Each subtest has a forge and a group of its own.
func TestConnectedForges(t *testing.T) {
	needs.Time(t)
	cluster := testnode.Start(t, 1, nil)
	run := func(name string, fake *forgetest.Forge, test func(*connectFixture, *testing.T)) {
		t.Run(name, func(t *testing.T) {
			fx := &connectFixture{fake, cluster.Nodes[0], cluster.Client(t), name + "/api", name + "/lib"}
			fake.Token, fake.Projects = forgeToken, []string{fx.api, fx.lib}
			fake.Start(t).Commit(t, fx.api, "main", map[string]string{"narwhal.yml": smallJobs + passes})
			test(fx, t)
			_ = fx.c.RemoveForge(testnode.Context(t), fx.address()) // some tests connect nothing
		})
	}
	for _, kind := range []string{"github", "gitlab", "gitea"} {
		run("webhook-"+kind, &forgetest.Forge{Kind: kind}, (*connectFixture).testWebhookLifecycle)
	}
	run("app", &forgetest.Forge{Kind: "github", App: forgetest.NewApp()}, (*connectFixture).testAppTokensExpire)
	run("reinstalled-app", &forgetest.Forge{Kind: "github", App: forgetest.NewApp()}, (*connectFixture).testAppInstalledAgain)
	run("checks", &forgetest.Forge{Kind: "github", App: forgetest.NewApp()}, (*connectFixture).testCheckRuns)
	run("quota", &forgetest.Forge{Kind: "github", App: forgetest.NewApp()}, (*connectFixture).testQuota)
	run("bots", &forgetest.Forge{Kind: "github", App: forgetest.NewApp()}, (*connectFixture).testBots)
	run("refusals", &forgetest.Forge{Kind: "gitea"}, (*connectFixture).testRefusals)
	run("no-admin", &forgetest.Forge{Kind: "gitlab"}, (*connectFixture).testWithoutWebhookPermission)
	run("reach", &forgetest.Forge{Kind: "gitea"}, (*connectFixture).testReachOfCredentials)
	run("pages", &forgetest.Forge{Kind: "gitea", Forgejo: true}, (*connectFixture).testPages)

	// Catch-up could find a push before its webhook arrives, and that build uses git.
	cluster = testnode.Start(t, 1, func(cfg *node.Config) { cfg.Intake.CatchUp = false })
	for _, kind := range []string{"github", "gitlab", "gitea"} {
		run("no-fetch-"+kind, &forgetest.Forge{Kind: kind}, (*connectFixture).testBuildWithoutFetch)
	}
	run("no-fetch-app", &forgetest.Forge{Kind: "github", App: forgetest.NewApp()}, (*connectFixture).testBuildWithoutFetch)
	run("first-release", &forgetest.Forge{Kind: "github"}, (*connectFixture).testReleaseBeforeAnyBuild)
}

func (fx *connectFixture) testReleaseBeforeAnyBuild(t *testing.T) {
	const file = "jobs: {publish: {when: {event: release}, steps: [{command: 'true'}]}}"
	sha := fx.Commit(t, fx.api, "main", map[string]string{"narwhal.yml": smallJobs + file})
	fx.SetTag(t, fx.api, "v1", sha)
	fx.connect(t, api.NewConnection{Token: forgeToken})
	fx.add(t)

	if got := fx.PublishRelease(t, fx.api, "v1"); len(got) != 1 || got[0].Code != http.StatusAccepted {
		t.Fatalf("webhook responses = %+v", got)
	}
	if b := waitBuild(t, fx.c, slices.Max(buildIDs(t, fx.c))); b.SHA != sha || b.Outcome != fsm.Passed {
		t.Errorf("the build is %+v, want a pass for %s", b, sha)
	}
}

func (fx *connectFixture) address() string { return strings.TrimPrefix(fx.URL, "http://") }

func (fx *connectFixture) connect(t *testing.T, request api.NewConnection) api.ConnectionResult {
	t.Helper()
	request.URL = fx.URL + request.URL
	result, err := fx.c.ConnectForge(testnode.Context(t), request)
	must(t, err)
	return result
}

func (fx *connectFixture) add(t *testing.T) {
	t.Helper()
	result, err := fx.c.AddRepo(testnode.Context(t), api.NewRepo{CloneURL: fx.api})
	if err != nil || result.ForgeError+result.RemoteError+result.WebhookSecret != "" || result.Repo.DefaultBranch != "main" {
		t.Fatalf("add: %+v, %v", result, err)
	}
}

// pullRequest opens a pull request with a pipeline file, and returns its finished build.
func (fx *connectFixture) pullRequest(t *testing.T, number int, pipeline string) api.Build {
	t.Helper()
	fx.Commit(t, fx.api, "feature", map[string]string{"narwhal.yml": smallJobs + pipeline})
	before := len(buildIDs(t, fx.c))
	if got := fx.OpenPullRequest(t, fx.api, "feature", number); len(got) != 1 || got[0].Code != http.StatusAccepted {
		t.Fatalf("webhook responses = %+v", got)
	}
	ids := buildIDs(t, fx.c)
	if len(ids) != before+1 {
		t.Fatalf("builds = %v, want one more than %d", ids, before)
	}
	return waitBuild(t, fx.c, max(ids[0], ids[before]))
}

const passes = "steps: [{command: 'true'}]\n"

func (fx *connectFixture) testWebhookLifecycle(t *testing.T) {
	ctx := testnode.Context(t)
	change := func(o api.RepoOptions, wantURL string) api.RepoResult {
		t.Helper()
		result, err := fx.c.ChangeRepo(ctx, fx.api, api.RepoChange{RepoOptions: o})
		hooks := fx.Hooks(fx.api)
		if err != nil || result.ForgeError != "" || result.Repo.RegisteredWebhook != wantURL ||
			len(hooks) != min(len(wantURL), 1) || wantURL != "" && hooks[0].URL != wantURL {
			t.Fatalf("result %+v, %v, webhooks %+v; want the URL %q", result, err, hooks, wantURL)
		}
		return result
	}
	own := fx.connect(t, api.NewConnection{Token: forgeToken}).WebhookURL
	fx.add(t)
	first := fx.Hooks(fx.api)[0].Secret
	if change(api.RepoOptions{RegisterWebhook: new(true)}, own); fx.Hooks(fx.api)[0].Secret != first {
		t.Error("registering again changed the secret")
	}
	if result := change(api.RepoOptions{GenerateWebhookSecret: true}, own); fx.Hooks(fx.api)[0].Secret != result.WebhookSecret {
		t.Error("the forge did not get the new secret")
	}
	wantStatus(t, fx.pullRequest(t, 1, passes), fsm.Passed)

	moved := fx.connect(t, api.NewConnection{Token: forgeToken, PublicURL: "https://ci.example.com/"})
	if !strings.Contains(strings.Join(moved.Warnings, " "), fx.api) {
		t.Errorf("no warning about the webhook with the old URL: %q", moved.Warnings)
	}
	fx.connect(t, api.NewConnection{Token: forgeToken}) // keeps the public URL
	change(api.RepoOptions{RegisterWebhook: new(true)}, "https://ci.example.com/hooks/"+fx.Kind)
	change(api.RepoOptions{RegisterWebhook: new(false)}, "")
	change(api.RepoOptions{RegisterWebhook: new(true)}, "https://ci.example.com/hooks/"+fx.Kind)

	fx.LimitRate(0, time.Now().Add(time.Hour))
	if warning, err := fx.c.RemoveRepoWithWarning(ctx, fx.api); err != nil || !strings.Contains(warning, "ci.example.com") {
		t.Errorf("removal during a rate limit: warning %q, %v", warning, err)
	}
	fx.LimitRate(0, time.Time{})
	fx.add(t) // replaces the webhook that was left
	must(t, fx.c.RemoveRepo(ctx, fx.api))
	if hooks := fx.Hooks(fx.api); len(hooks) > 0 {
		t.Errorf("webhooks after the removal = %+v", hooks)
	}
}

func (fx *connectFixture) testAppTokensExpire(t *testing.T) {
	fx.App.TokenLifetime = 50 * time.Second // so close to its end that no token may be used again
	fx.testAppInstalledAgain(t)
}

func (fx *connectFixture) testAppInstalledAgain(t *testing.T) {
	fx.connect(t, api.NewConnection{AppID: fx.App.ID, Token: fx.App.Key()})
	fx.add(t)
	for number := range 2 {
		b := fx.pullRequest(t, number+1, passes)
		wantStatus(t, b, fsm.Passed)
		testnode.Await(t, "the status is green", func(context.Context) (bool, error) {
			all := fx.Statuses(b.SHA)
			return len(all) > 0 && all[len(all)-1].State == "success", nil
		})
		fx.ReinstallApp() // revokes all tokens
	}
}

func (fx *connectFixture) testRefusals(t *testing.T) {
	ctx := testnode.Context(t)
	fx.AddUser(forgetest.User{Token: "read-only-token", Scopes: []string{"read:user", "read:repository"}})
	page := httptest.NewServer(http.NotFoundHandler())
	defer page.Close()
	for want, request := range map[string]api.NewConnection{
		"repository (read and write)": {URL: fx.URL, Token: "read-only-token"},
		"token: Gitea rejects":        {URL: fx.URL, Token: "wrong-" + forgeToken},
		"token: must be one word":     {URL: fx.URL, Token: "token: " + forgeToken},
		"app_id: required":            {URL: fx.URL, Token: forgetest.NewApp().Key()},
		"only valid for GitHub":       {URL: fx.URL, Token: forgeToken, AppID: 1},
		"no API of GitHub":            {URL: page.URL, Token: forgeToken},
		"url: must be":                {URL: "http://ci:" + forgeToken + "@" + fx.address(), Token: forgeToken},
		"public_url: must be":         {URL: fx.URL, Token: forgeToken, PublicURL: "ci.example.com"},
		"begins with http://":         {URL: fx.address(), Token: forgeToken},
	} {
		_, err := fx.c.ConnectForge(ctx, request)
		if p, ok := errors.AsType[*api.Problem](err); !ok || !strings.Contains(p.Detail, want) || strings.Contains(p.Detail, forgeToken) {
			t.Errorf("got %v, want %q and no token", err, want)
		}
	}
	if all, err := fx.c.Forges(ctx); err != nil || len(all) > 0 {
		t.Errorf("forges = %+v, %v", all, err)
	}
	if result := fx.connect(t, api.NewConnection{Token: "read-only-token", Force: true}); len(result.Warnings) == 0 {
		t.Error("no warning about the missing permission")
	}
	if err := fx.c.SetForge(ctx, fx.address(), api.NewForge{Kind: fsm.KindGitea, Token: forgeToken}); err == nil {
		t.Error("forge set replaced a connection")
	}
}

func (fx *connectFixture) testWithoutWebhookPermission(t *testing.T) {
	ctx := testnode.Context(t)
	user := forgetest.User{Login: "otter", Token: "token-of-otter", Repos: map[string]string{fx.api: "write"}}
	fx.AddUser(user)
	fx.connect(t, api.NewConnection{URL: "/no-admin", Token: user.Token}) // only for that group
	defer func() { must(t, fx.c.RemoveForge(ctx, fx.address()+"/no-admin")) }()
	result, err := fx.c.AddRepo(ctx, api.NewRepo{CloneURL: fx.api})
	if r := result.Repo; err != nil || !strings.Contains(result.ForgeError, "Maintainer") || result.RemoteError != "" ||
		r.HasWebhookSecret || r.RegisteredWebhook != "" || !r.ForgeCredentials {
		t.Fatalf("add: %+v, %v", result, err)
	}
	if result, err := fx.c.AddRepo(ctx, api.NewRepo{CloneURL: fx.lib}); err != nil || result.Repo.ForgeCredentials ||
		!strings.Contains(result.ForgeError, "cannot find "+fx.lib) {
		t.Errorf("add an invisible repository: %+v, %v", result, err)
	}
	user.Repos = map[string]string{fx.api: "admin", fx.lib: "admin"}
	fx.AddUser(user)
	for _, repo := range fx.Projects {
		result, err = fx.c.ChangeRepo(ctx, repo, api.RepoChange{RepoOptions: api.RepoOptions{RegisterWebhook: new(true)}})
		if err != nil || result.ForgeError != "" || !result.Repo.ForgeCredentials || len(fx.Hooks(repo)) != 1 {
			t.Errorf("%s after the permission was granted: %+v, %v", repo, result, err)
		}
	}
}

// testReachOfCredentials checks that the forge's token, which can read every repository, opens only the added one.
func (fx *connectFixture) testReachOfCredentials(t *testing.T) {
	ctx := testnode.Context(t)
	libSHA := fx.Commit(t, fx.lib, "main", map[string]string{"narwhal.yml": smallJobs + passes})
	fx.connect(t, api.NewConnection{Token: forgeToken})
	fx.add(t)
	// The pipeline file is in the workspace, so it must not contain the text that it searches for.
	const search = `env > job.env; ! grep -rqi -e "the-token-of-the-for[g]e" -e "authorizatio[n]" .`
	wantStatus(t, fx.pullRequest(t, 1, "steps: [{command: '"+search+"'}]\n"), fsm.Passed)

	fx.AddSubmodule(t, fx.api, "feature", "lib", "../lib.git", libSHA)
	withSubmodule := "clone: {submodules: true}\nsteps: [{command: 'test -f lib/narwhal.yml'}]\n"
	if b := fx.pullRequest(t, 2, withSubmodule); b.Status == fsm.Passed {
		t.Error("a submodule was fetched with the forge's token")
	}
	own := api.RepoOptions{Settings: map[string]string{"clone-credentials": "ci:" + forgeToken}}
	_, err := fx.c.ChangeRepo(ctx, fx.api, api.RepoChange{RepoOptions: own})
	must(t, err)
	wantStatus(t, fx.pullRequest(t, 3, withSubmodule), fsm.Passed)

	request := api.NewBuild{Repo: "team/lib", CloneURL: fx.CloneURL(fx.lib), SHA: libSHA, Ref: "refs/heads/main"}
	b, err := fx.c.CreateBuild(ctx, request, client.NewKey())
	must(t, err)
	wantStatus(t, waitBuild(t, fx.c, b.ID), fsm.Errored)
	token, err := fx.c.CreateToken(ctx, api.NewToken{Name: "team", Role: fsm.RoleAdmin, Repos: []string{"team/*"}}, client.NewKey())
	must(t, err)
	scoped, err := client.New(client.Config{Addrs: []string{fx.node.API}, Token: token.Secret})
	must(t, err)
	result, err := scoped.AddRepo(ctx, api.NewRepo{Name: request.Repo, CloneURL: request.CloneURL})
	if err != nil || result.Repo.ForgeCredentials || result.ForgeError == "" || len(fx.Hooks(fx.lib)) > 0 {
		t.Errorf("a token for team/* added %s: %+v, %v", fx.lib, result, err)
	}
	if strings.Contains(fx.node.Log(), forgeToken) {
		t.Error("the token is in the node's log")
	}
}

func (fx *connectFixture) testPages(t *testing.T) {
	post := func(path string, form url.Values, want string) {
		t.Helper()
		req, err := http.NewRequestWithContext(testnode.Context(t), http.MethodPost, fx.node.API+path, strings.NewReader(form.Encode()))
		must(t, err)
		req.Header.Set("Authorization", "Bearer "+fx.node.Token)
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		resp, err := http.DefaultClient.Do(req)
		must(t, err)
		defer func() { _ = resp.Body.Close() }()
		page, err := io.ReadAll(resp.Body)
		if err != nil || !strings.Contains(string(page), want) || strings.Contains(string(page), forgeToken) {
			t.Fatalf("POST %s: the page lacks %q or has the token: %v\n%s", path, want, err, page)
		}
	}
	post("/settings/forges", url.Values{"form": {"connect-forge"}, "url": {fx.URL}, "token": {"x" + forgeToken}}, "Forgejo rejects it")
	post("/settings/forges", url.Values{"form": {"connect-forge"}, "url": {fx.URL}, "token": {forgeToken}}, "Connected Forgejo")
	post("/settings/forges", url.Values{"form": {"edit-" + url.QueryEscape(fx.address())}, "token": {forgeToken}}, "Connected Forgejo")
	picker := "/settings/forges/" + fx.address()
	if page := getPage(t, fx.node, "/settings/repos"); !strings.Contains(page, `href="`+picker+`"`) {
		t.Errorf("no link to %s:\n%s", picker, page)
	}
	if page := getPage(t, fx.node, picker+"?search=API"); !strings.Contains(page, fx.api) || strings.Contains(page, fx.lib) {
		t.Errorf("wrong search result:\n%s", page)
	}
	post(picker, url.Values{"form": {"add-" + url.QueryEscape(fx.api)}}, fx.api)
	if page := getPage(t, fx.node, picker); len(fx.Hooks(fx.api)) != 1 || !strings.Contains(page, "added as "+fx.api) {
		t.Errorf("webhooks %+v after adding:\n%s", fx.Hooks(fx.api), page)
	}
	post("/settings/repos/"+fx.api, url.Values{"form": {"remove-webhook"}, "confirmed": {"yes"}}, "has not registered")
}
