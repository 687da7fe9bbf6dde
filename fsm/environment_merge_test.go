package fsm

import (
	"slices"
	"testing"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/pipeline"
)

func TestEnvironmentOfTheBaseAdmitsAMerge(t *testing.T) {
	onMain := Restriction{Refs: []string{mainRef}}
	for name, c := range map[string]struct {
		rule     Restriction
		change   func(*Commit)
		onBase   bool
		admitted bool
	}{
		"merged":             {onMain, func(*Commit) {}, true, true},
		"protected":          {*protectedOnly, func(*Commit) {}, true, true},
		"not on the base":    {onMain, func(*Commit) {}, false, false},
		"only closed":        {onMain, func(c *Commit) { c.Activity.Merged = false }, true, false},
		"another base":       {onMain, func(c *Commit) { c.Base = "topic" }, true, false},
		"from a fork":        {onMain, func(c *Commit) { c.Fork = true }, true, false},
		"only pushes deploy": {Restriction{Refs: onMain.Refs, Events: []Event{EventPush}}, func(*Commit) {}, true, false},
	} {
		env := newRollbackEnv(t, StateVersion)
		env.must(setProduction(&c.rule))
		env.planAsking(request(EventPush, mainRef, nil), "pull_request", runsTests)

		merged := func(c *Commit) {
			c.Base = "main"
			c.Activity.Merged = true
		}
		id := env.must(env.activityOf(EventPullRequest, activity.Closed, merged, c.change)).Build
		env.finishPlan(id, Outcome{
			Plan:         &pipeline.Pipeline{Jobs: []pipeline.Job{deploys}},
			Verification: &RefVerification{Result: OnBranch, OnBase: c.onBase},
		})

		j := env.job(JobID{Build: id, Seq: 1})
		if (j.Status == Queued) != c.admitted {
			t.Errorf("%s: the job is %s: %s", name, j.Status, j.Message)
		}

		b, _ := env.Build(id)
		scopes := env.BuildCacheScopes(b)
		if c.admitted && (slices.Contains(scopes, "pull/"+pullRef) || slices.Contains(scopes, "pull/verified/"+pullRef)) {
			t.Errorf("%s: the deployment restores the pull request's caches: %q", name, scopes)
		}
	}
}

// Any branch can take over a worker of the level repository, or fill its pull request's caches.
func TestDeploymentOfAMergeSharesNothingWithBranches(t *testing.T) {
	later := workflowJob("ci/deploy", asPlaceholder, afterJobs("test"), func(j *pipeline.Job) {
		j.Workflow.Environments = []string{"production"}
	})

	for name, c := range map[string]struct {
		rule       *Restriction
		base       string
		job        pipeline.Job
		worker     TrustLevel
		restricted bool
	}{
		"a deployment":          {protectedOnly, "main", deploys, TrustProtected, true},
		"a placeholder":         {protectedOnly, "main", later, TrustProtected, true},
		"an unprotected base":   {&Restriction{Refs: []string{"refs/heads/next"}}, "next", later, TrustRepository, true},
		"an environment of all": {nil, "main", deploys, TrustRepository, false},
	} {
		env := newRollbackEnv(t, StateVersion)
		env.must(setProduction(c.rule))
		env.planAsking(request(EventPush, mainRef, nil), "pull_request", runsTests)

		id := env.must(env.activityOf(EventPullRequest, activity.Closed, func(merged *Commit) {
			merged.Base = c.base
			merged.Activity.Merged = true
		})).Build
		env.finishPlan(id, Outcome{
			Plan:         &pipeline.Pipeline{Jobs: []pipeline.Job{{Name: "test"}, c.job}},
			Verification: &RefVerification{Result: OnBranch, OnBase: true},
		})

		b, first := env.first(id)
		for _, level := range []TrustLevel{TrustRepository, TrustProtected} {
			if refusal := env.WorkerRefusal(newWorkerToken("pool", level), first); (refusal == "") != (level == c.worker) {
				t.Errorf("%s: for a worker of the level %s, the refusal is %q", name, level, refusal)
			}
		}

		g := env.JobGrant(b, first)
		if slices.Contains(g.CacheScopes, "pull/"+pullRef) == c.restricted || g.PackageScope != string(c.worker)+":"+first.Repo {
			t.Errorf("%s: caches %q, packages %q", name, g.CacheScopes, g.PackageScope)
		}
	}
}
