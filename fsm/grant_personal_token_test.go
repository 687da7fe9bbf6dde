package fsm

import (
	"cmp"
	"testing"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/pipeline"
)

func TestUseOfAStoredToken(t *testing.T) {
	plain := workflowJob("ci/test", namesSecrets("GITHUB_TOKEN"))
	publishes := withPermissions(plain, credential.Permissions{"packages": credential.Write})
	nothing := withPermissions(plain, credential.Permissions{"*": credential.None})
	lists := pipeline.Job{Name: "release", Secrets: []string{"GITHUB_TOKEN"}}

	for name, c := range map[string]struct {
		app          int64
		job          pipeline.Job
		pusher, want string
	}{
		"App":                     {1, plain, "ann", "none"},
		"App, packages":           {1, publishes, "ann", "logins"},
		"App, no permissions":     {1, nothing, "ann", "none"},
		"App, bot":                {1, publishes, dependabot, "none"},
		"App, listed as a secret": {1, lists, "ann", "all steps"},
		"no App":                  {0, plain, "ann", "all steps"},
		"no App, no permissions":  {0, nothing, "ann", "none"},
		"no App, bot":             {0, plain, dependabot, "none"},
	} {
		env := newAppEnv(t)
		env.must(connectApp(c.app))
		env.storeSecrets("GITHUB_TOKEN")

		g := env.JobGrant(env.plan(eventBy(EventPush, topicRef, c.pusher, ""), atHead, c.job))
		got := "all steps"
		switch {
		case len(g.Secrets) == 0:
			got = "none"
		case g.RegistryToken == grant.FromSecret:
			got = "logins"
		}

		wantsAppToken := c.app != 0 && c.want != "all steps"
		if got != c.want || (g.ForgeToken != nil) != wantsAppToken {
			t.Errorf("%s: got %s and the App's token %+v, want %s", name, got, g.ForgeToken, c.want)
		}
	}
}

func TestLoginWithStoredRegistryCredentials(t *testing.T) {
	for name, c := range map[string]struct {
		ceiling, refs, scope, ref, pusher string
		fork, granted, restricted         bool
	}{
		"allowed":                    {granted: true},
		"default ceiling":            {ceiling: "read"},
		"other permission":           {scope: "contents"},
		"bot":                        {pusher: dependabot},
		"fork":                       {fork: true},
		"restriction, another ref":   {refs: "main"},
		"restriction, its ref":       {refs: "main", ref: mainRef, granted: true, restricted: true},
		"ceiling, another ref":       {ceiling: "read,write:protected"},
		"ceiling, the protected ref": {ceiling: "read,write:protected", ref: mainRef, granted: true, restricted: true},
	} {
		env := newAppEnv(t)
		env.configure("", settingTokenCeiling, cmp.Or(c.ceiling, "read,packages=write"), "")
		login := setKey(env.restriction(c.refs))
		login.SetSecret.Secret.Name = RegistrySecret("ghcr.io")
		env.must(login)

		job := withPermissions(workflowJob("ci/image"), credential.Permissions{cmp.Or(c.scope, "packages"): credential.Read})
		push := eventBy(EventPush, cmp.Or(c.ref, topicRef), cmp.Or(c.pusher, "ann"), "")
		push.AddBuild.Commit.Fork = c.fork

		b, j := env.plan(push, atHead, job)
		source := env.JobGrant(b, j).RegistryToken
		if _, restricted := env.buildPrivileges(b); (source == grant.FromRegistry) != c.granted || restricted != c.restricted {
			t.Errorf("%s: source %q, restricted = %t", name, source, restricted)
		}
	}
}
