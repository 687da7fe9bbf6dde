package fsm

import (
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/pipeline"
)

const appForge = "forge/forge.test"

func connectApp(appID int64) Command {
	return Command{SetListener: &SetNotificationTarget{Listener: NotificationTarget{
		Name: appForge, Kind: KindGitHub, URL: "https://forge.test/api/v3", Sealed: []byte("key"),
		Connection: &ForgeConnection{WebURL: "https://forge.test", AppID: appID},
	}}}
}

// newAppEnv links acme/api to a GitHub App.
func newAppEnv(t testing.TB) trustEnv {
	env := newGrantEnv(t)
	env.configure("", BuildForksSetting, "true", "")
	env.must(connectApp(1))
	env.must(Command{ChangeRepo: &ChangeRepo{Name: "acme/api", Link: &ForgeLink{ForgeID: "7"}, By: "ann"}})
	return env
}

func withPermissions(job pipeline.Job, p credential.Permissions) pipeline.Job {
	job.Credentials = &credential.Spec{Permissions: p}
	return job
}

func TestPermissionsOfAToken(t *testing.T) {
	const none, read, write = credential.None, credential.Read, credential.Write
	type levels = credential.Permissions
	plain, workflow := pipeline.Job{Name: "release"}, workflowJob("ci/release")
	release := withPermissions(plain, levels{"contents": write, "issues": read})
	for name, c := range map[string]struct {
		job                 pipeline.Job
		ceiling, ref        string
		want, wantsWithheld string
	}{
		"no permissions":      {plain, "write", mainRef, "no token", ""},
		"only an ID token":    {withPermissions(plain, levels{"*": none}), "write", mainRef, "no token", ""},
		"workflow's default":  {workflow, "write", mainRef, "contents: read, packages: read", ""},
		"workflow with {}":    {withPermissions(workflow, levels{"*": none}), "write", mainRef, "", ""},
		"default ceiling":     {release, "", mainRef, "contents: read, issues: read", "token-permissions is read"},
		"raised ceiling":      {release, "read,contents=write", topicRef, "contents: write, issues: read", ""},
		"one scope":           {withPermissions(plain, levels{"*": write}), "issues=write", mainRef, "issues: write", "contents: write"},
		"protected ref":       {release, "read,contents=write:protected", mainRef, "contents: write, issues: read", ""},
		"unprotected ref":     {release, "read,contents=write:protected", topicRef, "contents: read, issues: read", "this build is of " + topicRef},
		"tokens are disabled": {release, "none", mainRef, "no token", "token-permissions is none"},
	} {
		t.Run(name, func(t *testing.T) {
			env := newAppEnv(t)
			if c.ceiling != "" {
				env.configure("acme/**", settingTokenCeiling, c.ceiling, "")
			}
			g := env.JobGrant(env.plan(request(EventPush, c.ref, nil), atHead, c.job))
			got, withheld := "no token", ""
			if token := g.ForgeToken; token != nil && token.Path == "acme/api" && token.RepoID == 7 {
				got = token.Permissions.String()
			}
			for _, w := range g.Withheld {
				withheld += w.What + ": " + w.Rule
			}
			if got != c.want || !strings.Contains(withheld, c.wantsWithheld) || c.wantsWithheld == "" && withheld != "" {
				t.Errorf("got %q and withheld %q, want %q and %q", got, withheld, c.want, c.wantsWithheld)
			}
			if favored := name == "protected ref"; (g.Shell.Reason != "" && g.Shell.Scope == "") != favored {
				t.Errorf("shell = %+v", g.Shell)
			}
		})
	}
}

func TestTokenOfAPublicForkIsNotCalledWithheld(t *testing.T) {
	env := newAppEnv(t)
	public := func(add *AddBuild) { add.Commit.Facts = RepoFacts{ID: "7", Private: "false"} }
	env.must(request(EventPush, mainRef, public))

	job := workflowJob("ci/test")
	job.Workflow.Secrets = []string{credential.ForgeTokenName, "KEY"}
	g := env.JobGrant(env.plan(request(EventPullRequest, ownPullRef, func(add *AddBuild) { add.Commit.Fork = true }), atHead, job))
	if g.ForgeToken == nil || !g.ForgeToken.PublicOnly || len(g.Withheld) != 1 || g.Withheld[0].What != "secret KEY" {
		t.Errorf("got the token %+v, and withheld %+v", g.ForgeToken, g.Withheld)
	}
}

func TestBuildsWithoutAToken(t *testing.T) {
	job := withPermissions(workflowJob("ci/test"), credential.Permissions{"contents": credential.Read})
	job.Workflow.Secrets = []string{credential.ForgeTokenName}
	push := request(EventPush, mainRef, nil)
	for name, c := range map[string]struct {
		before       []Command
		add          Command
		verification *RefVerification
	}{
		"fork":                   {nil, request(EventPullRequest, ownPullRef, func(add *AddBuild) { add.Commit.Fork = true }), atHead},
		"pull request on no ref": {nil, request(EventPullRequest, ownPullRef, nil), notOnRef},
		"upload": {nil, request(EventManual, mainRef, func(add *AddBuild) {
			add.Commit.Bundle, add.Commit.CloneURL = strings.Repeat("ab", 32), ""
		}), nil},
		"repository of a webhook": {nil, request(EventPush, mainRef, func(add *AddBuild) {
			add.Commit.Repo, add.Commit.CloneURL = "acme/new", "https://forge.test/acme/new.git"
		}), atHead},
		"connected by a token": {[]Command{connectApp(0)}, push, atHead},
	} {
		t.Run(name, func(t *testing.T) {
			env := newAppEnv(t)
			for _, command := range c.before {
				env.must(command)
			}
			if g := env.JobGrant(env.plan(c.add, c.verification, job)); g.ForgeToken != nil || len(g.Withheld)+len(g.Secrets) == 0 {
				t.Errorf("token %+v, withheld %+v", g.ForgeToken, g.Withheld)
			}
		})
	}
}

func TestJobTokenSurvivesUntilItIsDeleted(t *testing.T) {
	env := newAppEnv(t)
	stored := func() (all []string) {
		for v := range env.SealedValues() {
			if v.Kind == sealedInJobToken {
				all = append(all, string(v.Sealed))
			}
		}
		return all
	}
	for range 2 {
		env.must(Command{SetJobToken: &JobToken{Forge: appForge, ID: "a", Sealed: []byte("old")}})
	}
	env.must(connectApp(1))
	env.must(Command{Reseal: &Reseal{Kind: sealedInJobToken, Name: appForge, Was: []byte("old"), Sealed: []byte("new")}})
	if got := stored(); !slices.Equal(got, []string{"new"}) {
		t.Errorf("after a new connection and a key rotation: %q", got)
	}
	env.must(Command{SetJobToken: &JobToken{Forge: appForge, ID: "a"}})
	if got := stored(); len(got) > 0 {
		t.Errorf("after the deletion: %q", got)
	}
}

func TestWorkflowsThatWriteByDefault(t *testing.T) {
	job, push := workflowJob("ci/release"), request(EventPush, mainRef, nil)
	ofBot := request(EventPush, topicRef, func(add *AddBuild) { add.Commit.Pusher = "dependabot[bot]" })
	for name, c := range map[string]struct {
		job  pipeline.Job
		add  Command
		want string
	}{
		"protected ref":   {job, push, "contents: write, issues: write"},
		"other ref":       {job, request(EventPush, topicRef, nil), "contents: read, issues: write"},
		"bot":             {job, ofBot, "contents: read"},
		"own permissions": {withPermissions(job, credential.Permissions{"issues": credential.Read}), push, "issues: read"},
	} {
		env := newAppEnv(t)
		env.configure("", settingTokenCeiling, "contents=read,issues=write,contents=write:protected", "")
		env.configure("acme/**", settingWorkflowPermissions, "write", "")

		g := env.JobGrant(env.plan(c.add, atHead, c.job))
		if got := g.ForgeToken.Permissions.String(); got != c.want || len(g.Withheld) > 0 {
			t.Errorf("%s: got %q and withheld %v, want %q", name, got, g.Withheld, c.want)
		}
		if needsAdmin := g.Shell.Reason != "" && g.Shell.Scope == ""; needsAdmin != (c.add.AddBuild.Commit.Ref == mainRef) {
			t.Errorf("%s: shell = %+v", name, g.Shell)
		}
	}
}
