package fsm

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

const (
	topicRef    = "refs/heads/topic"
	ownPullRef  = "refs/pull/7/head"
	ownRepoOnly = "acme/api" // the AdminOf of an admin of one repository
)

var onBranchOnly = &RefVerification{Result: OnBranch}

func newGrantEnv(t testing.TB) trustEnv {
	env := newTrustEnv(t)
	env.must(Command{RaiseVersion: &RaiseVersion{Version: StateVersion}})
	return env
}

func (env trustEnv) configure(scope, name, value, adminOf string) {
	env.t.Helper()
	env.must(Command{ChangeSettings: &ChangeSettings{
		Repo: scope, By: "ann", Set: []SettingValue{{Name: name, Value: value, AdminOf: adminOf}},
	}})
}

func (env trustEnv) setKeyOf(scope string, r *Restriction) {
	env.t.Helper()
	key := setKey(r)
	key.SetSecret.Secret.Repo = scope
	env.must(key)
}

func TestPullRequestOnNoBranchIsAFork(t *testing.T) {
	for name, c := range map[string]struct {
		verification *RefVerification
		level        TrustLevel
	}{
		"on its ref and a branch": {atHead, TrustRepository},
		"its ref lags":            {onBranchOnly, TrustRepository},
		"on no branch":            {notOnRef, TrustFork},
	} {
		t.Run(name, func(t *testing.T) {
			env := newGrantEnv(t)
			env.configure("", BuildForksSetting, "true", "")
			env.setKeyOf("acme/api", nil)
			g := env.JobGrant(env.plan(request(EventPullRequest, ownPullRef, nil), c.verification, usesKey))
			fork := c.level == TrustFork
			if TrustLevel(g.Level) != c.level || (len(g.Secrets) == 0) != fork || g.SubmoduleCredentials == fork ||
				(len(g.Withheld) == 1) != fork || (g.CacheScopes[0] == "pull/"+ownPullRef) == fork {
				t.Errorf("got %+v, want the grant of the level %s", g, c.level)
			}
		})
	}
}

func TestPullRequestOnNoBranchFollowsBuildForks(t *testing.T) {
	for _, setting := range []string{"false", ApproveForks} {
		env := newGrantEnv(t)
		env.configure("", BuildForksSetting, setting, "")
		b, _ := env.plan(request(EventPullRequest, ownPullRef, nil), notOnRef, usesKey)
		if b.Cause != CauseSkipped || b.Jobs != 1 {
			t.Errorf("%s: the build is %s with %d jobs, want it skipped", setting, b.Status, b.Jobs)
		}
		if retry, _ := env.plan(env.retry(b, nil), notOnRef, usesKey); retry.Jobs != 2 || env.Trust(retry) != TrustFork {
			t.Errorf("%s: the retry has %d jobs and the level %s, want a fork's build", setting, retry.Jobs, env.Trust(retry))
		}
	}
}

func TestRetryKeepsTheLevelAfterTheBranchIsDeleted(t *testing.T) {
	env := newGrantEnv(t)
	b, j := env.plan(request(EventPullRequest, ownPullRef, nil), atHead, usesKey)
	env.run(j.ID, Passed)
	if retry, _ := env.plan(env.retry(b, nil), notOnRef, usesKey); env.Trust(retry) != TrustRepository {
		t.Errorf("the retry has the level %s", env.Trust(retry))
	}
}

func TestNarrowerAdminCannotWidenProtectedRefs(t *testing.T) {
	for name, c := range map[string]struct {
		owner, setting, value, adminOf, ref, refusal string
	}{
		"own secret":             {"acme/api", ProtectedRefsSetting, "refs/**", ownRepoOnly, topicRef, ""},
		"the cluster's secret":   {"", ProtectedRefsSetting, "refs/**", ownRepoOnly, topicRef, "only an admin of the cluster"},
		"the group's secret":     {"acme/**", ProtectedRefsSetting, "refs/**", ownRepoOnly, topicRef, "only an admin of acme/**"},
		"by the group's admin":   {"acme/**", ProtectedRefsSetting, "refs/**", "acme/**", topicRef, ""},
		"by the cluster's admin": {"", ProtectedRefsSetting, "refs/**", "", topicRef, ""},
		"default branch":         {"", settingDefaultBranch, "topic", ownRepoOnly, topicRef, "only an admin of the cluster"},
		"main keeps it":          {"", ProtectedRefsSetting, "refs/**", ownRepoOnly, mainRef, ""},
		"narrowing counts":       {"", ProtectedRefsSetting, topicRef, ownRepoOnly, mainRef, "this build is of refs/heads/main"},
	} {
		t.Run(name, func(t *testing.T) {
			env := newGrantEnv(t)
			env.setKeyOf(c.owner, protectedOnly)
			env.configure("acme/api", c.setting, c.value, c.adminOf)
			_, j := env.plan(request(EventPush, c.ref, nil), atHead, usesKey)
			env.wantRefusal(j, c.refusal)
		})
	}
}

func TestRepositoryAdminCannotWidenACapability(t *testing.T) {
	env := newGrantEnv(t)
	env.configure("acme/api", CapabilitiesSetting, "docker:protected", "")
	env.configure("acme/api", ProtectedRefsSetting, "refs/**", ownRepoOnly)
	job := pipeline.Job{Name: "image", Host: &pipeline.HostAccess{Docker: true}}
	_, j := env.plan(request(EventPush, topicRef, nil), atHead, job)
	env.wantRefusal(j, "only an admin of the cluster")
}

func TestShellNeedsAnAdminOfTheLimit(t *testing.T) {
	for _, owner := range []string{"acme/api", "acme/**", ""} {
		env := newGrantEnv(t)
		env.setKeyOf(owner, protectedOnly)
		for _, job := range []pipeline.Job{usesKey, {Name: "writes caches"}} {
			add := request(EventPush, mainRef, func(a *AddBuild) { a.Key = job.Name })
			if shell := env.JobGrant(env.plan(add, atHead, job)).Shell; shell.Reason == "" || shell.Scope != owner {
				t.Errorf("secret of %q, job %s: got %+v", owner, job.Name, shell)
			}
		}
	}
}

func TestPluginsGetNoVariablesOfANarrowerScope(t *testing.T) {
	job := pipeline.Job{Name: "upload", Steps: []pipeline.Step{
		{Name: "s3", Image: "plugins/s3", Plugin: &pipeline.Plugin{}, Secrets: []string{"KEY"}},
	}}
	for owner, want := range map[string][]string{
		"": {"PROXY"}, "acme/**": {"PROXY", "REGION"}, "acme/api": {"PATH", "PROXY", "REGION"},
	} {
		env := newGrantEnv(t)
		env.setKeyOf(owner, &Restriction{Images: []string{"docker.io/plugins/s3"}})
		env.configure("", "var.PROXY", "proxy", "")
		env.configure("", "var.PATH", "/bin", "")
		env.configure("acme/**", "var.REGION", "north", "")
		env.configure("acme/api", "var.PATH", "/narwhal/src", "")
		g := env.JobGrant(env.plan(request(EventPush, mainRef, nil), atHead, job))
		if !slices.Equal(g.PluginVariables, want) || len(g.Withheld) != 3-len(want) {
			t.Errorf("secret of %q: variables %v, want %v; withheld %v", owner, g.PluginVariables, want, g.Withheld)
		}
	}
}

func TestCancelInProgressNeedsEqualTrust(t *testing.T) {
	const releaseRef = "refs/heads/release"
	plain := pipeline.Job{Name: "test"}
	for name, c := range map[string]struct {
		refs         string // of the environment, which otherwise has an approver
		older, newer string
		job          pipeline.Job
		canceled     bool
	}{
		"branch cancels branch":         {"", releaseRef, topicRef, plain, true},
		"main cancels branch":           {"", topicRef, mainRef, plain, true},
		"branch spares main":            {"", mainRef, topicRef, plain, false},
		"branch spares a deployment":    {releaseRef, releaseRef, topicRef, deploys, false},
		"branch spares an approved one": {"", releaseRef, topicRef, deploys, false},
		"the ref cancels its own":       {releaseRef, releaseRef, releaseRef, deploys, true},
	} {
		t.Run(name, func(t *testing.T) {
			env := newGrantEnv(t)
			if c.refs == "" {
				env.must(setProduction(nil, "ann"))
			} else {
				env.must(setProduction(env.restriction(c.refs)))
			}
			c.job.Concurrency = &pipeline.Concurrency{Group: "g", Limit: 1}
			_, older := env.plan(request(EventPush, c.older, nil), atHead, c.job)
			if older.Status == Held {
				env.must(Command{DecideJob: &DecideJob{Job: older.ID, Approve: true, By: "ann"}})
			}
			other := pipeline.Job{Name: "other", Concurrency: &pipeline.Concurrency{Group: "g", Limit: 1, CancelInProgress: true}}
			add := request(EventPush, c.newer, func(a *AddBuild) { a.Commit.SHA = "b" })
			env.plan(add, &RefVerification{Result: Verified, Head: "b"}, other)
			if older, _ = env.Job(older.ID); (older.Status == Canceled) != c.canceled {
				t.Errorf("the older job is %s", older.Status)
			}
		})
	}
}

func TestRequestCannotChooseTheChangesOfAProtectedRef(t *testing.T) {
	for ref, want := range map[string]string{mainRef: "a", topicRef: "chosen"} {
		env := newGrantEnv(t)
		env.plan(request(EventPush, ref, nil), atHead, usesKey)
		report := func(sha string) Result {
			return env.must(request(EventPush, ref, func(a *AddBuild) {
				a.Commit.SHA, a.Commit.Unverified, a.Commit.Before, a.Commit.Base = sha, true, "chosen", "main"
			}))
		}
		if b, _ := env.Build(report("b").Build); b.Commit.Before != want || b.Commit.Base != "" {
			t.Errorf("%s: changes count from %q with the base %q, want %q and none", ref, b.Commit.Before, b.Commit.Base, want)
		}
		manual := request(EventManual, ref, func(a *AddBuild) { a.Commit.Unverified, a.Commit.Before = true, "chosen" })
		if b, _ := env.Build(env.must(manual).Build); (b.Commit.Before == "") != (ref == mainRef) {
			t.Errorf("%s: the changes of a manual build count from %q", ref, b.Commit.Before)
		}
	}
}

func TestRequestDoesNotTakeThePlaceOfAPush(t *testing.T) {
	for event, fork := range map[Event]bool{EventPullRequest: false, EventPush: true} {
		env := newGrantEnv(t)
		report := func(event Event, fork, unverified bool) Result {
			return env.must(request(event, mainRef, func(a *AddBuild) {
				a.Commit.Fork, a.Commit.Unverified = fork, unverified
				a.Key = a.Commit.Key()
			}))
		}
		claimed := report(event, fork, true)
		if b, _ := env.Build(claimed.Build); b.IsPush() {
			t.Errorf("%s, fork %t: the request counts as a push to main", event, fork)
		}
		if again := report(event, fork, true); again.Build != claimed.Build {
			t.Errorf("%s, fork %t: the same request has created a second build", event, fork)
		}
		if report(EventPush, false, false).Known {
			t.Errorf("%s, fork %t: the push counts as a duplicate", event, fork)
		}
	}
}

func TestClaimedAuthorIsReplaced(t *testing.T) {
	env := newGrantEnv(t)
	id := env.must(request(EventPush, mainRef, func(a *AddBuild) {
		a.Commit.Unverified, a.Commit.Author, a.Commit.Message = true, "claimed", "claimed"
	})).Build
	env.must(Command{FinishAttempt: &FinishAttempt{Ref: env.assignPlan(id), Outcome: Outcome{
		Status: Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{usesKey}}, Verification: atHead,
		Ref: &RefCheck{Head: "a"}, Text: &CommitText{Author: "git", Message: "git"},
	}}})
	if b, _ := env.Build(id); b.Commit.Author != "git" || b.Commit.Message != "git" {
		t.Errorf("author %q, message %q", b.Commit.Author, b.Commit.Message)
	}
}

func TestDefaultBranchOfAnUnaddedRepositoryIsReserved(t *testing.T) {
	for to, denied := range map[string]bool{mainRef: true, topicRef: false} {
		env := newGrantEnv(t)
		env.must(Command{AddBuild: &AddBuild{Key: "k", Commit: Commit{Repo: "acme/deploy", CloneURL: deployURL, SHA: "d"}}})
		env.configure("acme/deploy", AllowTriggersSetting, "acme/api", "")
		_, j := env.plan(request(EventPush, topicRef, nil), atHead, triggersDeploy)
		if j = env.trigger(j, to); (j.Cause == CauseDenied) != denied {
			t.Errorf("trigger of %s: the job is %s %q", to, j.Status, j.Message)
		}
	}
}

// The caches of main reach the inputs of its triggers, also from a build in which no trigger runs.
func TestBuildsThatFeedTriggers(t *testing.T) {
	skipped := triggersDeploy
	skipped.Skip = "only for pushes"
	for name, c := range map[string]struct {
		adminOf string
		second  pipeline.Job
		feeds   bool
	}{
		"skipped trigger":         {"acme/deploy", skipped, true},
		"the cluster's rule":      {"", pipeline.Job{}, true},
		"another admin's setting": {"acme/deploy", pipeline.Job{}, false},
	} {
		t.Run(name, func(t *testing.T) {
			env := newGrantEnv(t)
			env.configure("acme/deploy", AllowTriggersSetting, "*", c.adminOf)
			c.second.Name = cmp.Or(c.second.Name, "lint")
			add := request(EventManual, mainRef, func(a *AddBuild) { a.Inputs = map[string]string{"version": "chosen"} })
			g := env.JobGrant(env.plan(add, atHead, pipeline.Job{Name: "build"}, c.second))
			if (g.Shell.Reason != "") != c.feeds || (g.CacheScopes[0] != mainRef) != c.feeds {
				t.Errorf("shell %+v, cache scopes %v", g.Shell, g.CacheScopes)
			}
		})
	}
}

func TestApprovedDeploymentsRestoreOnlyProtectedCaches(t *testing.T) {
	env := newGrantEnv(t)
	env.must(setProduction(nil, "ann"))
	manual := request(EventManual, mainRef, func(a *AddBuild) { a.Inputs = map[string]string{"x": "chosen"} })
	if g := env.JobGrant(env.plan(manual, atHead, pipeline.Job{Name: "test"})); g.CacheScopes[0] == mainRef {
		t.Errorf("a build with inputs writes %v", g.CacheScopes)
	}
	if g := env.JobGrant(env.plan(request(EventPush, mainRef, nil), atHead, deploys)); !slices.Equal(g.CacheScopes, []string{mainRef}) {
		t.Errorf("main uses %v", g.CacheScopes)
	}
	g := env.JobGrant(env.plan(request(EventPush, topicRef, nil), atHead, deploys))
	if len(g.CacheScopes) != 2 || !strings.HasPrefix(g.CacheScopes[0], "bundle/") || g.CacheScopes[1] != mainRef {
		t.Errorf("a branch uses %v, want a scope of its own and main's", g.CacheScopes)
	}
}

// The leader computes a grant for each attempt, and some rules read all jobs of the build.
func BenchmarkJobGrant(b *testing.B) {
	jobs := []pipeline.Job{usesKey}
	for i := range 999 {
		jobs = append(jobs, pipeline.Job{Name: fmt.Sprint("test ", i), Steps: []pipeline.Step{{Name: "test"}}})
	}
	for name, r := range map[string]*Restriction{"unrestricted": nil, "restricted": protectedOnly} {
		env := newGrantEnv(b)
		env.setKeyOf("acme/api", r)
		build, j := env.plan(request(EventPush, mainRef, nil), atHead, jobs...)
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				env.JobGrant(build, j)
			}
		})
	}
}

// newStatusEnv returns a cluster that sends the statuses of builds and jobs, and the name of its forge.
func newStatusEnv(t testing.TB) (trustEnv, string) {
	env, forge := newGrantEnv(t), ForgeTargetName("forge.test")
	env.must(Command{SetListener: &SetNotificationTarget{Listener: NotificationTarget{
		Name: forge, Kind: KindGitHub, URL: "https://forge.test", Sealed: []byte("token"), JobStatuses: true,
	}}})
	return env, forge
}

// Anyone can build a commit again on a ref of their own, where other jobs may run.
func TestLowerLevelKeepsTheCommitStatus(t *testing.T) {
	fork := func(a *AddBuild) { a.Commit.Fork = true }
	for name, c := range map[string]struct {
		first, second Command
		want          Status
	}{
		"branch after main":   {request(EventPush, mainRef, nil), request(EventPush, topicRef, nil), Failed},
		"main after branch":   {request(EventPush, topicRef, nil), request(EventPush, mainRef, nil), Passed},
		"branch after branch": {request(EventPush, topicRef+"2", nil), request(EventPush, topicRef, nil), Failed},
		"fork after own":      {request(EventPullRequest, ownPullRef, nil), request(EventPullRequest, "refs/pull/8/head", fork), Failed},
	} {
		env, forge := newStatusEnv(t)
		_, j := env.plan(c.first, atHead, pipeline.Job{Name: "test"})
		env.run(j.ID, Failed)
		_, j = env.plan(c.second, atHead, pipeline.Job{Name: "test"})
		env.run(j.ID, Passed)
		statuses := slices.Collect(env.Notifications(forge))
		for _, n := range statuses {
			if n.Build.Status != c.want && n.Job == nil || n.Job != nil && n.Job.Status != c.want {
				t.Errorf("%s: build %d has sent a status that is not %s", name, n.Build.ID, c.want)
			}
		}
		if len(statuses) != 2 {
			t.Errorf("%s: %d statuses, want those of the build and of its job", name, len(statuses))
		}
	}
}

// A branch is often merged by fast-forward while its build is running.
func TestEarlierLowerLevelKeepsTheJobStatuses(t *testing.T) {
	env, forge := newStatusEnv(t)
	test := pipeline.Job{Name: "test"}
	topic, _ := env.plan(request(EventPush, topicRef, nil), atHead, test, pipeline.Job{Name: "preview"})
	_, j := env.plan(request(EventPush, mainRef, nil), atHead, test)
	env.run(j.ID, Failed)
	env.run(JobID{Build: topic.ID, Seq: 1}, Passed)
	env.run(JobID{Build: topic.ID, Seq: 2}, Passed)
	got := map[string]Status{}
	for n := range env.Notifications(forge) {
		if n.Job != nil {
			got[n.Job.Name] = n.Job.Status
		}
	}
	if want := map[string]Status{"test": Failed, "preview": Passed}; !maps.Equal(got, want) {
		t.Errorf("job statuses = %v, want %v", got, want)
	}
}

// BenchmarkCommitStatus measures a new build and its pending status, with a short and a long queue.
func BenchmarkCommitStatus(b *testing.B) {
	for _, queued := range []int{100, 9000} {
		env, _ := newStatusEnv(b)
		pull := func(n int) Command {
			return request(EventPullRequest, fmt.Sprintf("refs/pull/%d/head", n), func(a *AddBuild) {
				a.Commit.SHA, a.Commit.Forge = fmt.Sprint(n), ""
			})
		}
		s := env.State
		for n := range queued {
			s, _ = Apply(s, s.Index()+1, 1, []Command{pull(n)})
		}
		b.Run(fmt.Sprint("queued=", queued), func(b *testing.B) {
			for b.Loop() {
				if next, results := Apply(s, s.Index()+1, 1, []Command{pull(queued)}); next.SameNotifications(s) {
					b.Fatal("no status was sent:", results[0].Err)
				}
			}
		})
	}
}
