package fsm

import (
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

const (
	dependabot = "dependabot[bot]"
	updateRef  = "refs/heads/dependabot/npm/example-2.0.0"
)

func eventBy(event Event, ref, sender, author string) Command {
	return request(event, ref, func(add *AddBuild) {
		add.Commit.Pusher = sender
		add.Commit.Author = author
		add.Missed = sender == ""
	})
}

// pullOfDependabot returns an event of a pull request that Dependabot has opened.
func pullOfDependabot(action, sender string) Command {
	c := eventBy(EventPullRequest, ownPullRef, sender, dependabot)
	c.AddBuild.Commit.Action = action
	c.AddBuild.Commit.Delivery = action
	c.AddBuild.Commit.Reopened = action == activity.Reopened
	return c
}

func namesSecrets(names ...string) func(*pipeline.Job) {
	return func(j *pipeline.Job) { j.Workflow.Secrets = names }
}

func (env trustEnv) storeSecrets(names ...string) {
	env.t.Helper()
	for _, name := range names {
		env.must(Command{SetSecret: &SetSecret{Secret: Secret{Repo: "acme/api", Name: name, Sealed: []byte("value")}}})
	}
}

func TestBuildsOfBots(t *testing.T) {
	push := func(ref, sender, author string) []Command { return []Command{eventBy(EventPush, ref, sender, author)} }
	opened := pullOfDependabot(activity.Opened, dependabot)
	reopened := pullOfDependabot(activity.Reopened, "ann")
	amended := pullOfDependabot(activity.Synchronize, "ann")

	for name, c := range map[string]struct {
		events []Command
		isBots bool
	}{
		"push":                              {push(topicRef, dependabot, "ann"), true},
		"push of a bot in the setting":      {push(topicRef, "Renovate-Bot", ""), true},
		"push of another App":               {push(topicRef, "release[bot]", dependabot), false},
		"another App's push to its branch":  {push(updateRef, "format[bot]", ""), true},
		"a person's push to its branch":     {push(updateRef, "ann", dependabot), false},
		"merge":                             {push(mainRef, dependabot, dependabot), false},
		"polled branch":                     {push(updateRef, "", ""), true},
		"polled commit":                     {push(topicRef, "", "Renovate Bot"), true},
		"polled commit of a person":         {push(topicRef, "", "ann"), false},
		"polled merge":                      {push(mainRef, "", dependabot), false},
		"polled tag":                        {[]Command{eventBy(EventTag, "refs/tags/v1", "", dependabot)}, false},
		"manual build":                      {[]Command{eventBy(EventManual, updateRef, dependabot, dependabot)}, false},
		"pull request":                      {[]Command{opened}, true},
		"reopened by a person":              {[]Command{opened, reopened}, true},
		"reopened without an earlier build": {[]Command{reopened}, true},
		"a person's commit":                 {[]Command{amended}, false},
		"reopened after a person's commit":  {[]Command{amended, reopened}, false},
		"webhook after polling":             {slices.Concat(push(topicRef, "", "ann"), push(topicRef, dependabot, "")), true},
		"a person's webhook after polling":  {slices.Concat(push(updateRef, "", ""), push(updateRef, "ann", "")), false},
		"a person's duplicate":              {slices.Concat(push(topicRef, dependabot, ""), push(topicRef, "ann", "")), true},
	} {
		t.Run(name, func(t *testing.T) {
			env := newGrantEnv(t)
			env.storeSecrets("KEY")
			env.configure("acme/**", grant.BotsSetting, "renovate-bot", "")
			last := len(c.events) - 1
			for _, earlier := range c.events[:last] {
				env.must(earlier)
			}

			jobs := []pipeline.Job{usesKey, workflowJob("ci/test", namesSecrets("KEY"))}
			first, _ := env.plan(c.events[last], atHead, jobs...)
			retry, _ := env.plan(env.retry(first, nil), atHead, jobs...)

			for _, b := range []*Build{first, retry} {
				all := slices.Collect(env.Jobs(b.ID))
				if len(all) != 3 || env.JobGrant(b, all[0]).SecretNames["KEY"] == c.isBots {
					t.Fatalf("build %d has %d jobs, or its plan is wrong about the secret", b.ID, len(all))
				}
				for _, j := range all[1:] {
					g := env.JobGrant(b, j)
					if j.Status != Queued || (g.Secrets["KEY"] == nil) != c.isBots || (len(g.Notices) > 0) != c.isBots {
						t.Errorf("job %s is %s, with secrets %q and notices %q", j.ID, j.Status, g.Secrets, g.Notices)
					}
				}
			}
		})
	}
}

func TestBotGetsNoSecretDuringAnUpgrade(t *testing.T) {
	env := newTrustEnv(t)
	env.must(Command{RaiseVersion: &RaiseVersion{Version: stateversion.Outcomes}})
	env.must(setProduction(nil))
	env.storeSecrets("KEY")
	job := usesKey
	job.Environment = "production"

	b, j := env.plan(eventBy(EventPush, topicRef, dependabot, ""), atHead, job)
	if b.Commit.PushedBy != "" || j.Status != Queued {
		t.Errorf("an older node would store something else than the pusher %q and the status %s", b.Commit.PushedBy, j.Status)
	}
	if g := env.JobGrant(b, j); len(g.Secrets) > 0 || g.Refusal == "" {
		t.Errorf("secrets %q, refusal %q", g.Secrets, g.Refusal)
	}
}

func TestSettingAllowsItemsForABot(t *testing.T) {
	job := workflowJob("ci/test", namesSecrets("GITHUB_TOKEN", "IN_VAULT", "KEY"))
	job.Workflow.AllSecrets = true
	job.Environment = "production"
	job.Credentials = &credential.Spec{AnyAudience: true}

	for _, c := range []struct{ cluster, repo, want string }{
		{"a", "b=KEY", ""},
		{"a=key", "b", "KEY"},
		{"a=KEY", "a", ""},
		{"a=KEY", "a=IN_VAULT,a=UNNAMED", "IN_VAULT UNNAMED"},
		{"a", "a=id-token", "id-token"},
		{"a", "a=*", "GITHUB_TOKEN IN_VAULT KEY UNNAMED id-token"},
	} {
		env := newGrantEnv(t)
		env.must(setProduction(nil))
		env.storeSecrets("KEY", "GITHUB_TOKEN", EnvironmentSecret("production", "UNNAMED"))
		env.configure("", settingIssuer, "https://ci.test", "")
		env.configure("", settingVaultSecrets, "IN_VAULT=secret/data/app#key", "")
		env.configure("", grant.BotsSetting, c.cluster, "")
		env.configure("acme/api", grant.BotsSetting, c.repo, "")
		env.configure("acme/api", ProtectedRefsSetting, "refs/heads/**", "acme/api") // has no effect on the bot

		g := env.JobGrant(env.plan(eventBy(EventPush, topicRef, "a", ""), atHead, job))
		got := grantedSecrets(&g)
		if g.Identity != nil && g.NoIDTokens == "" {
			got = append(got, "id-token")
		}
		if g.Refusal != "" || strings.Join(got, " ") != c.want {
			t.Errorf("%+v: got %q, refusal %q", c, got, g.Refusal)
		}
	}
}

func TestRefusedJobsOfABot(t *testing.T) {
	for item, job := range map[string]pipeline.Job{
		"KEY":            {Name: "deploy", Environment: "production", Secrets: []string{"KEY"}},
		"open.example":   imageJob("open.example/api", true, ""),
		"trigger-builds": {Name: "ship", Trigger: &pipeline.Trigger{Repo: "acme/web"}},
	} {
		env := newRegistryEnv(t)
		env.must(Command{RaiseVersion: &RaiseVersion{Version: StateVersion}})
		env.must(Command{AddRepo: &AddRepo{Name: "acme/web", CloneURL: "https://forge.test/acme/web.git", By: "ann"}})
		env.must(setProduction(nil))
		env.configure("acme/web", AllowTriggersSetting, "acme/api", "")
		env.configure("acme/api", grant.BotsSetting, "other", "")
		advised := "other," + dependabot + "=" + item

		b, j := env.plan(eventBy(EventPush, updateRef, dependabot, ""), atHead, job)
		env.wantRefusal(j, advised)

		env.configure("acme/api", grant.BotsSetting, advised, "")
		_, j = env.plan(env.retry(b, nil), atHead, job)
		env.wantRefusal(j, "")
	}
}
