package fsm

// These tests combine trust levels with retries, renames, caches and upgrades.

import (
	"slices"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func TestRetryOfFailedJobsStaysAForkAfterTheURLChanges(t *testing.T) {
	env := newGrantEnv(t)
	env.configure("", BuildForksSetting, "true", "")
	env.setKeyOf("acme/api", nil)
	b, j := env.plan(request(EventPullRequest, ownPullRef, nil), notOnRef, usesKey)
	env.run(j.ID, Failed)
	env.must(Command{ChangeRepo: &ChangeRepo{Name: "acme/api", CloneURL: "ssh://git@github.com/acme/api.git", By: "ann"}})
	retry := env.must(env.retry(b, func(a *AddBuild) { a.Failed = true })).Build
	if g := env.JobGrant(env.first(retry)); TrustLevel(g.Level) != TrustFork || len(g.Secrets) > 0 {
		t.Errorf("the retry has the level %s and %d secrets", g.Level, len(g.Secrets))
	}
}

func TestMovedRepositoryCannotWidenTheNewGroupsLimit(t *testing.T) {
	for adminOf, refusal := range map[string]string{
		ownRepoOnly: "only an admin of beta/**", "acme/**": "only an admin of beta/**", "": "",
	} {
		env := newGrantEnv(t)
		env.setKeyOf("beta/**", protectedOnly)
		env.configure("acme/api", ProtectedRefsSetting, "refs/**", adminOf)
		env.must(Command{RenameRepo: &RenameRepo{From: "acme/api", To: "beta/api", By: "ann"}})
		_, j := env.plan(request(EventPush, topicRef, func(a *AddBuild) { a.Commit.Repo = "beta/api" }), atHead, usesKey)
		env.wantRefusal(j, refusal)
	}
}

// A request can name a fork's branch as the ref, and a maintainer can push a fork's commit to a branch.
func TestNoOtherLevelRestoresTheCachesOfAFork(t *testing.T) {
	for _, ref := range []string{mainRef, ownPullRef} {
		env := newGrantEnv(t)
		scopes := func(key string, event Event, check *RefCheck, change func(*Commit)) []string {
			id := env.must(request(event, ref, func(a *AddBuild) { a.Key = key; change(&a.Commit) })).Build
			o := Outcome{Status: Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{{Name: "test"}}}, Ref: check}
			env.must(Command{FinishAttempt: &FinishAttempt{Ref: env.assignPlan(id), Outcome: o}})
			return env.JobGrant(env.first(id)).CacheScopes
		}
		restored := slices.Concat(
			scopes("own", EventPullRequest, nil, func(*Commit) {}),
			scopes("upload", EventManual, nil, func(c *Commit) { c.Bundle = "bundle" }),
		)
		for _, head := range []string{"a", "b"} {
			check := &RefCheck{Head: head, Contains: head == "a"}
			written := scopes(head, EventPullRequest, check, func(c *Commit) { c.Fork, c.Unverified = true, true })[0]
			if slices.Contains(restored, written) {
				t.Errorf("%s at %s: a fork writes %s, and others restore %v", ref, head, written, restored)
			}
		}
	}
}

func TestApprovedDeploymentWithARestrictedSecretRestoresNoBranchCache(t *testing.T) {
	env := newGrantEnv(t)
	env.must(setProduction(nil, "ann"))
	env.setKeyOf("acme/api", env.restriction("", EventPush))
	job := deploys
	job.Secrets = usesKey.Secrets
	g := env.JobGrant(env.plan(request(EventPush, topicRef, nil), atHead, job))
	if len(g.CacheScopes) != 2 || slices.Contains(g.CacheScopes, topicRef) {
		t.Errorf("a branch uses %v, want a scope of its own and main's", g.CacheScopes)
	}
}

// An older node stores the result OnBranch too, and gives that build the level of a fork.
func TestOnBranchAppliesAsOnOlderNodes(t *testing.T) {
	env := newTrustEnv(t)
	env.setKeyOf("acme/api", env.restriction("refs/pull/**"))
	env.configure("acme/api", CapabilitiesSetting, "docker", "")
	job := pipeline.Job{Name: "image", Host: &pipeline.HostAccess{Docker: true}}
	_, j := env.plan(request(EventPullRequest, ownPullRef, nil), onBranchOnly, job)
	env.wantRefusal(j, "fork")
}

// A node that finds the commit on no branch plans it as a fork's: without includes, and with other when conditions.
func TestRetryOfAMergedPullRequestIsNotLookedUpAgain(t *testing.T) {
	for refs, lookUp := range map[string]bool{"main": false, "refs/pull/**": true} {
		for _, byRequest := range []bool{false, true} {
			env := newGrantEnv(t)
			env.setKeyOf("acme/api", env.restriction(refs))
			add := request(EventPullRequest, ownPullRef, func(a *AddBuild) { a.Commit.Unverified = byRequest })
			b, j := env.plan(add, atHead, pipeline.Job{Name: "test"})
			env.run(j.ID, Passed)
			retry, _ := env.Build(env.must(env.retry(b, nil)).Build)
			if got := env.NeedsVerification(retry); got != lookUp || env.Trust(retry) != TrustRepository {
				t.Errorf("secret for %s, by request %v: lookup %v, level %s", refs, byRequest, got, env.Trust(retry))
			}
		}
	}
}

// Jobs get these fields as variables, and a schedule keeps those of the build that has defined it.
func TestManualBuildOfAProtectedRefDescribesNoPullRequest(t *testing.T) {
	for whenEvent, base := range map[Event]string{"": "", EventPullRequest: "main"} {
		env := newGrantEnv(t)
		id := env.must(request(EventManual, mainRef, func(a *AddBuild) {
			c := &a.Commit
			c.Unverified, c.WhenEvent, c.Base = true, whenEvent, "main"
			c.SourceBranch, c.PullRequest = "chosen", 7
		})).Build
		plan := &pipeline.Pipeline{
			Jobs: []pipeline.Job{usesKey}, Schedules: []pipeline.Schedule{{Cron: "0 0 * * *", Branch: "main"}},
		}
		o := Outcome{Status: Passed, Plan: plan, Verification: atHead, Ref: &RefCheck{Head: "a", Contains: true}}
		env.must(Command{FinishAttempt: &FinishAttempt{Ref: env.assignPlan(id), Outcome: o}})
		b, _ := env.Build(id)
		if b.Commit.Base != base {
			t.Errorf("event %q: the base is %q, want %q", whenEvent, b.Commit.Base, base)
		}
		for _, c := range []Commit{b.Commit, slices.Collect(env.Schedules())[0].BuildCommit()} {
			if c.SourceBranch != "" || c.PullRequest != 0 {
				t.Errorf("a %s build has pull request %d from %q", c.Event, c.PullRequest, c.SourceBranch)
			}
		}
	}
}
