package compat

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/forgetest"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// hostedRepo is a private repository at a fake GitHub of its own.
type hostedRepo struct {
	forgetest.Driver
	fake  *forgetest.Forge
	owner forgetest.User
	local *testcluster.Repository
}

// hostRepo starts a forge, and pushes a repository to it.
func hostRepo(t *testing.T, local *testcluster.Repository) *hostedRepo {
	t.Helper()
	org, name, _ := strings.Cut(local.Name, "/")
	r := &hostedRepo{fake: &forgetest.Forge{Kind: "github"}, local: local}
	r.Driver = forgetest.DriveFake(t, r.fake, org)
	r.owner = r.CreateUser(t, "owner")

	r.CreateTeam(t, "builders", r.owner)
	r.Grant(t, r.CreateRepo(t, name), r.owner, "admin")
	r.push(t, "main")
	return r
}

// push pushes the local HEAD to a branch, which sends the webhooks.
func (r *hostedRepo) push(t *testing.T, branch string) {
	t.Helper()
	r.Push(t, r.local.Name, r.owner, r.local.Dir, "HEAD:refs/heads/"+branch)
}

// forgeProject is a repository at a connected forge, with a person who has signed in there.
type forgeProject struct {
	*hostedRepo
	browser   *forgetest.Browser
	responses recordings
}

func createForgeProject(ctx context.Context, t *testing.T, n *node, name string) *forgeProject {
	t.Helper()
	local, err := newRepository("hosted/" + name)
	must(t, err)
	_, err = local.Commit("Start", map[string]string{"narwhal.yml": smallJobs + "steps: [{command: 'true'}]\n"})
	must(t, err)
	p := &forgeProject{hostedRepo: hostRepo(t, local), browser: forgetest.NewBrowser(t)}

	_, err = n.client.ConnectForge(ctx, api.NewConnection{URL: p.fake.URL, Token: p.owner.Token})
	must(t, err)
	_, err = n.client.AddRepo(ctx, api.NewRepo{CloneURL: p.fake.CloneURL(local.Name)})
	must(t, err)

	provider := "github-" + name
	_, err = n.client.SetSignInProvider(ctx, provider, api.NewSignInProvider{
		Kind: fsm.SignInGitHub, URL: p.fake.URL, ClientID: forgetest.ClientID, ClientSecret: forgetest.ClientSecret,
		PublicURLs: []string{n.API},
	})
	must(t, err)
	_, err = n.client.AddSignInRule(ctx, provider, api.NewSignInRule{Who: "org:hosted", Role: fsm.RoleReader})
	must(t, err)

	callback := p.Authorize(t, p.owner, p.browser.Get(t, n.API+"/login/"+provider).WantRedirect(t))
	p.browser.Get(t, callback).WantRedirect(t)

	p.responses = recordings{
		"forges":       {path: "/forges", has: p.fake.URL},
		"session list": {path: "/sessions", has: provider + ":owner", ignore: "checked"},
	}
	return p
}

// use adds the data that does not work to lost.
func (p *forgeProject) use(ctx context.Context, t *testing.T, n *node, lost losses) {
	if page := p.browser.Get(t, n.API+"/api/v1/whoami"); !strings.Contains(page.Body, ":owner") {
		lost["session"] = page.Body
	}
	lost.check("forge connection", p.reportPush(ctx, t, n))
}

// reportPush needs the webhook's secret, and the forge's token both for git and for the API.
func (p *forgeProject) reportPush(ctx context.Context, t *testing.T, n *node) error {
	if _, err := n.fetch(ctx, "/api/v1/repos/"+p.local.Name); err != nil {
		return err
	}

	sha, err := p.local.Commit("Change", nil)
	if err != nil {
		return err
	}
	p.push(t, sha[:8])

	return testcluster.Await(ctx, "the status of a push", func(ctx context.Context) (bool, error) {
		for _, status := range p.fake.Statuses(sha) {
			if status.State == "success" {
				return true, nil
			}
		}
		builds, err := n.client.Builds(ctx, client.Filter{Repo: p.local.Name})
		if err != nil {
			return false, err
		}
		return false, fmt.Errorf("the builds are %+v", builds)
	})
}
