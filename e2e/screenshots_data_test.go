package e2e

import (
	"path/filepath"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// createDemoSettings gives each page of the Settings area something to list. No build matches its forge or webhook.
func createDemoSettings(t *testing.T, tc *testcluster.Cluster) {
	t.Helper()
	c, ctx := anyNode(t, tc), deadline(t, waitTimeout)
	must(t, c.SetRegistry(ctx, "", "registry.example.com", api.Credentials{Username: "ci", Password: "a password"}))
	must(t, c.SetForge(ctx, "git.example.com/tools", api.NewForge{Kind: fsm.KindGitea, Token: "a token"}))
	must(t, c.ChangeSettings(ctx, "", api.SettingChanges{Set: map[string]string{"var.GOFLAGS": "-mod=readonly"}}))
	_, err := c.SetWebhook(ctx, "chat", api.NewWebhook{
		URL: "https://chat.example.com/hooks/ci", Repos: "tools/*", On: []fsm.Status{fsm.Failed},
	})
	must(t, err)
	_, err = c.CreateToken(ctx, api.NewToken{Name: "dashboard", Role: fsm.RoleReader, ExpiresIn: "720h"}, client.NewKey())
	must(t, err)
}

// demoProject is a repository with the files of testdata/screenshots.txtar.
type demoProject struct {
	t     *testing.T
	c     *client.Client
	repo  *testcluster.Repository
	files map[string]string
}

func newDemoProject(t *testing.T, tc *testcluster.Cluster) *demoProject {
	t.Helper()
	archive, err := txtar.ParseFile("testdata/screenshots.txtar")
	must(t, err)
	p := &demoProject{t: t, c: anyNode(t, tc), files: make(map[string]string)}
	for _, f := range archive.Files {
		p.files[f.Name] = string(f.Data)
	}
	p.repo, err = testcluster.NewRepository(filepath.Join(t.TempDir(), "repository"), "acme/shop")
	must(t, err)
	_, err = p.repo.Commit("start", p.files)
	must(t, err)
	return p
}

// push commits to a branch that starts at main, and starts a build. state says what the commit breaks.
func (p *demoProject) push(branch, message, state string) fsm.BuildID {
	p.t.Helper()
	_, err := p.repo.Git("checkout", "-q", "-B", branch, "main")
	must(p.t, err)
	p.files["state"] = state + "\n"
	sha, err := p.repo.Commit(message, p.files)
	must(p.t, err)
	created, err := p.c.CreateBuild(deadline(p.t, waitTimeout), api.NewBuild{
		Repo: p.repo.Name, CloneURL: p.repo.URL(), SHA: sha, Ref: "refs/heads/" + branch, Message: message,
		Author: []string{"otter", "puffin", "heron"}[len(message)%3],
	}, client.NewKey())
	must(p.t, err)
	return created.ID
}

func (p *demoProject) await(id fsm.BuildID, want fsm.Status) fsm.BuildID {
	p.t.Helper()
	wantStatus(p.t, awaitEnd(p.t, p.c, id), want)
	return id
}

// demoBuilds names the builds that the screenshots show.
type demoBuilds struct{ passed, failedTest, failedLint, running fsm.BuildID }

// createDemoBuilds fills a cluster with the history of a realistic project.
func createDemoBuilds(t *testing.T, tc *testcluster.Cluster) (shown demoBuilds) {
	t.Helper()
	p := newDemoProject(t, tc)
	for _, message := range []string{"cart: keep items for a week", "ledger: index the entries by day", "mail: attach the invoice"} {
		p.await(p.push("main", message, ""), fsm.Passed)
	}
	flaky := p.await(p.push("main", "checkout: confirm orders in the background", "flaky in 4"), fsm.Failed)
	retry, err := p.c.RetryBuild(deadline(t, waitTimeout), flaky, client.NewKey())
	must(t, err)
	p.await(retry.ID, fsm.Passed)
	p.await(p.push("main", "billing: store amounts in cents", ""), fsm.Passed)
	shown.passed = p.await(p.push("main", "cart: merge carts at sign-in", ""), fsm.Passed)
	shown.failedLint = p.await(p.push("coupons", "cart: accept several coupons", "lint"), fsm.Failed)
	shown.failedTest = p.await(p.push("refunds", "billing: round refunds like invoices", "refund"), fsm.Failed)

	ctx := deadline(t, waitTimeout)
	must(t, p.c.SetSecret(ctx, p.repo.Name, "PAYMENT_KEY", "a secret"))
	must(t, p.c.ChangeSettings(ctx, p.repo.Name, api.SettingChanges{Set: map[string]string{"protected-refs": "main"}}))
	_, err = p.c.SetEnvironment(ctx, p.repo.Name, "production", api.EnvironmentChange{})
	must(t, err)
	p.files["narwhal.yml"] += p.files["release.yml"]
	shown.running = p.push("main", "release: build for arm64, and deploy", "")
	awaitBuild(t, p.c, shown.running, "its jobs have reached their statuses", func(b api.Build) bool {
		for name, status := range map[string]fsm.Status{"soak": fsm.Running, "deploy": fsm.Held, "arm64": fsm.Queued} {
			if j, ok := findJob(b, name); !ok || j.Status != status {
				return false
			}
		}
		return true
	})
	_, err = p.c.Drain(deadline(t, waitTimeout), "n3")
	must(t, err)
	return shown
}
