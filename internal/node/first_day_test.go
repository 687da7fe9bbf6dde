package node_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/node"
	"github.com/codepr/narwhal/internal/testing/forgetest"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

// TestFirstDayWithForge shares one node, which resolves every name to a private address.
func TestFirstDayWithForge(t *testing.T) {
	needs.Time(t)
	cluster := testnode.Start(t, 1, func(cfg *node.Config) {
		cfg.Intake.Lookup = func(context.Context, string, string) ([]netip.Addr, error) {
			return []netip.Addr{netip.MustParseAddr("192.168.1.5")}, nil
		}
	})
	run := func(name, kind, repo string, test func(*connectFixture, *testing.T)) {
		t.Run(name, func(t *testing.T) {
			fake := &forgetest.Forge{Kind: kind, Token: forgeToken, Projects: []string{repo}}
			fake.Start(t).Commit(t, repo, "main", map[string]string{"narwhal.yml": smallJobs + passes})
			fx := &connectFixture{Forge: fake, node: cluster.Nodes[0], c: cluster.Client(t), api: repo}
			test(fx, t)
			forges, err := fx.c.Forges(testnode.Context(t))
			must(t, err)
			for _, f := range forges {
				must(t, fx.c.RemoveForge(testnode.Context(t), f.Address))
			}
		})
	}
	run("owner-with-dot", "gitea", "ann.lee/.profile", (*connectFixture).testPaths)
	run("subgroups", "gitlab", "example.com/a..b/v1.0", (*connectFixture).testPaths)
	run("root-url", "gitea", "root-url/api", (*connectFixture).testRootURL)
	run("rename", "gitea", "rename/old", (*connectFixture).testRenameBeforeFirstWebhook)
	run("undelivered", "gitea", "undelivered/api", (*connectFixture).testUndelivered)
	run("expiry-github", "github", "expiry/github", (*connectFixture).testTokenExpiry)
	run("expiry-gitlab", "gitlab", "expiry/gitlab", (*connectFixture).testTokenExpiry)
}

func (fx *connectFixture) testPaths(t *testing.T) {
	ctx := testnode.Context(t)
	fx.connect(t, api.NewConnection{Token: forgeToken})
	for _, path := range []string{"example.org/acme/api", "./api", "../acme/api", "acme/.."} {
		_, err := fx.c.AddRepo(ctx, api.NewRepo{CloneURL: path})
		if p, ok := errors.AsType[*api.Problem](err); !ok || p.Code != api.CodeInvalid || !strings.Contains(p.Detail, "https://") {
			t.Errorf("add %s: %v", path, err)
		}
	}
	fx.add(t)
	for _, path := range []string{"/repos/" + fx.api, "/settings/repos/" + fx.api} {
		if page := getPage(t, fx.node, path); !strings.Contains(page, fx.api) {
			t.Errorf("%s:\n%s", path, page)
		}
	}
	wantStatus(t, fx.pullRequest(t, 1, passes), fsm.Passed)
}

// connectThrough connects the forge under a second URL, which handler serves.
func (fx *connectFixture) connectThrough(t *testing.T, handler http.Handler) api.ConnectionResult {
	t.Helper()
	front := httptest.NewServer(handler)
	t.Cleanup(front.Close)
	result, err := fx.c.ConnectForge(testnode.Context(t), api.NewConnection{URL: front.URL, Token: forgeToken})
	must(t, err)
	return result
}

// testRootURL adds the repository under another name, so that neither the name nor the URL of its webhooks matches.
func (fx *connectFixture) testRootURL(t *testing.T) {
	fx.connectThrough(t, fx.Forge)
	_, err := fx.c.AddRepo(testnode.Context(t), api.NewRepo{CloneURL: fx.api, Name: "root-url/chosen"})
	must(t, err)
	if b := fx.pullRequest(t, 1, passes); b.Repo != "root-url/chosen" || b.Status != fsm.Passed {
		t.Errorf("build = %+v", b)
	}
}

// testRenameBeforeFirstWebhook also has another root URL.
func (fx *connectFixture) testRenameBeforeFirstWebhook(t *testing.T) {
	connected := fx.connectThrough(t, fx.Forge).Forge.WebURL
	fx.add(t)
	fx.Rename(t, fx.api, "rename/new")
	fx.api = "rename/new"
	wantStatus(t, fx.pullRequest(t, 1, passes), fsm.Passed)
	repo, err := fx.c.Repo(testnode.Context(t), fx.api)
	if err != nil || repo.CloneURL != connected+"/rename/new.git" || repo.WebhookWarning != "" {
		t.Errorf("repository = %+v, %v", repo.RepoRecord, err)
	}
}

// doctorSays reports whether a warning of `narwhal doctor` contains text.
func (fx *connectFixture) doctorSays(t *testing.T, text string) bool {
	t.Helper()
	report, err := fx.c.HealthChecks(testnode.Context(t))
	must(t, err)
	return slices.ContainsFunc(report.Findings, func(f api.Finding) bool {
		return f.Result == api.CheckWarning && strings.Contains(f.Message, text)
	})
}

func (fx *connectFixture) testUndelivered(t *testing.T) {
	ctx := testnode.Context(t)
	wantWarning := func(text string, want bool) {
		t.Helper()
		repo, err := fx.c.Repo(ctx, fx.api)
		must(t, err)
		inAPI, onPage := strings.Contains(repo.WebhookWarning, text), strings.Contains(getPage(t, fx.node, "/repos/"+fx.api), text)
		if inDoctor := fx.doctorSays(t, text); inAPI != want || onPage != want || inDoctor != want {
			t.Errorf("%q: API %t, page %t, doctor %t; want %t", text, inAPI, onPage, inDoctor, want)
		}
	}
	fx.connect(t, api.NewConnection{Token: forgeToken})
	fx.add(t)
	wantWarning("never delivered", true)
	fx.pullRequest(t, 1, passes)
	wantWarning("never delivered", false)

	const cause = "ci.test resolves to the local address 192.168.1.5"
	result := fx.connect(t, api.NewConnection{Token: forgeToken, PublicURL: "https://ci.test"})
	if !strings.Contains(strings.Join(result.Warnings, " "), cause) {
		t.Errorf("warnings = %q", result.Warnings)
	}
	_, err := fx.c.ChangeRepo(ctx, fx.api, api.RepoChange{RepoOptions: api.RepoOptions{RegisterWebhook: new(true)}})
	must(t, err)
	wantWarning(cause, true)
}

func (fx *connectFixture) testTokenExpiry(t *testing.T) {
	ctx := testnode.Context(t)
	day := time.Now().UTC().AddDate(0, 0, 3).Format(time.DateOnly)
	forge := fx.connectThrough(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/api/v4/personal_access_tokens/self" {
			fmt.Fprintf(w, `{"scopes": ["api"], "expires_at": %q}`, day)
			return
		}
		w.Header().Set("GitHub-Authentication-Token-Expiration", day+" 00:00:00 UTC")
		fx.ServeHTTP(w, r)
	})).Forge
	fx.add(t)
	warning := "expires on " + day + " at 00:00 UTC"
	for _, path := range []string{"/settings/forges", "/repos/" + fx.api} {
		if page := getPage(t, fx.node, path); !strings.Contains(page, warning) {
			t.Errorf("%s has no warning:\n%s", path, page)
		}
	}
	if !fx.doctorSays(t, warning) {
		t.Error("doctor has no warning about the connection")
	}
	must(t, fx.c.RemoveForge(ctx, forge.Address))
	must(t, fx.c.SetForge(ctx, forge.Address, api.NewForge{Kind: forge.Kind, URL: forge.URL, Token: forgeToken}))
	if !fx.doctorSays(t, warning) {
		t.Error("doctor has no warning about a forge that only gets statuses")
	}
}
