package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

const mainRef = "refs/heads/main"

// trustEnv has the added repository acme/api, whose default branch is main.
type trustEnv struct{ *repoEnv }

func newTrustEnv(t testing.TB) trustEnv {
	env := trustEnv{newRepoEnv(t, stateversion.Trust)}
	env.must(Command{AddRepo: &AddRepo{Name: "acme/api", CloneURL: apiURL, DefaultBranch: "main", By: "ann"}})
	return env
}

func (env trustEnv) restriction(refs string, events ...Event) *Restriction {
	env.t.Helper()
	r, err := ParseRestriction(strings.Fields(refs), events)
	if err != nil {
		env.t.Fatal(err)
	}
	return r
}

func setKey(r *Restriction) Command {
	return Command{SetSecret: &SetSecret{Secret: Secret{
		Repo: "acme/api", Name: "KEY", Sealed: []byte("key"), Restriction: r, By: "ann",
	}}}
}

func setProduction(r *Restriction, approvers ...string) Command {
	return Command{SetEnvironment: &SetEnvironment{
		Repo: "acme/api", Name: "production", Restriction: r, Approvers: approvers, By: "ann",
	}}
}

// request returns the command of a webhook for commit "a", after change has modified it.
func request(event Event, ref string, change func(*AddBuild)) Command {
	add := &AddBuild{Commit: Commit{Repo: "acme/api", CloneURL: apiURL, SHA: "a", Ref: ref, Event: event, Forge: "github"}}
	if change != nil {
		change(add)
	}
	if add.Key == "" {
		add.Key = add.Commit.Key()
	}
	return Command{AddBuild: add}
}

func (env trustEnv) retry(b *Build, change func(*AddBuild)) Command {
	add := &AddBuild{Key: fmt.Sprint("retry", env.Index()), Commit: b.Commit, RetryOf: b.ID, Inputs: b.Inputs, By: "bob"}
	if change != nil {
		change(add)
	}
	return Command{AddBuild: add}
}

var (
	atHead     = &RefVerification{Result: Verified, Head: "a"}
	behindHead = &RefVerification{Result: Verified, Head: "b"}
	notOnRef   = &RefVerification{Result: NotOnRef, Head: "b"}

	usesKey = pipeline.Job{Name: "deploy", Secrets: []string{"KEY"}}
	deploys = pipeline.Job{Name: "deploy", Environment: "production", EnvironmentURL: "https://acme.test"}
)

// plan creates and plans a build. As a node does, it reports v only if the leader asks for it.
func (env trustEnv) plan(add Command, v *RefVerification, jobs ...pipeline.Job) (*Build, *Job) {
	env.t.Helper()
	id := env.must(add).Build
	o := Outcome{Status: Passed, Plan: &pipeline.Pipeline{Jobs: jobs}}
	if b, _ := env.Build(id); env.NeedsVerification(b) {
		o.Verification = v
	}
	env.must(Command{FinishAttempt: &FinishAttempt{Ref: env.assignPlan(id), Outcome: o}})
	return env.first(id)
}

// first returns a build and the first job of its plan.
func (env trustEnv) first(id BuildID) (*Build, *Job) {
	b, _ := env.Build(id)
	j, _ := env.Job(JobID{Build: id, Seq: 1})
	return b, j
}

func (env trustEnv) start(id JobID) AttemptRef {
	env.t.Helper()
	j, _ := env.Job(id)
	earlier := len(j.Attempts)
	env.must(Command{AssignJob: &AssignJob{Job: id, N: earlier + 1, Node: "n1", Incarnation: 1}})

	j, _ = env.Job(id)
	ref := j.Ref(j.Attempts[earlier])
	env.must(Command{StartAttempt: &StartAttempt{Ref: ref}})
	return ref
}

func (env trustEnv) run(id JobID, result Status) {
	env.t.Helper()
	env.must(Command{FinishAttempt: &FinishAttempt{Ref: env.start(id), Outcome: Outcome{Status: result}}})
}

// wantRefusal checks that a job was denied with a message that contains reason, or is queued if reason is empty.
func (env trustEnv) wantRefusal(j *Job, reason string) {
	env.t.Helper()
	denied := j.Status == Errored && j.Cause == CauseDenied && strings.Contains(j.Message, reason)
	if reason == "" && j.Status != Queued || reason != "" && !denied {
		env.t.Errorf("job is %s (%s) %q, want the refusal %q", j.Status, j.Cause, j.Message, reason)
	}
}

func TestRestrictedSecretByBuild(t *testing.T) {
	unverified := func(c *AddBuild) { c.Commit.Unverified = true }
	const queue, pull = "refs/heads/gh-readonly-queue/main/pr-7-abc", "refs/pull/7/head"
	pushOrTag, pulls := []Event{EventPush, EventTag}, []Event{EventPullRequest}
	for _, tt := range []struct {
		name, refs string
		events     []Event
		add        Command
		git        *RefVerification
		trust      TrustLevel
		refusal    string
	}{
		{"push", "main v*", pushOrTag, request(EventPush, mainRef, nil), atHead, TrustProtected, ""},
		{"push that a newer one overtook", "main", pushOrTag, request(EventPush, mainRef, nil), behindHead, TrustProtected, ""},
		{"tag", "main v*", pushOrTag, request(EventTag, "refs/tags/v1", nil), atHead, TrustRepository, ""},
		{"other branch", "main", nil, request(EventPush, "refs/heads/x", nil), atHead, TrustRepository, "of refs/heads/x"},
		{"tag named main", "main v*", pushOrTag, request(EventTag, "refs/tags/main", nil), atHead, TrustRepository, "of refs/tags/main"},
		{"branch named v1", "main v*", pushOrTag, request(EventPush, "refs/heads/v1", nil), atHead, TrustRepository, "of refs/heads/v1"},
		{"push that git denies", "main", nil, request(EventPush, mainRef, nil), notOnRef, TrustRepository, "is not on refs/heads/main"},
		{"remote is down", "main", nil, request(EventPush, mainRef, nil), &RefVerification{Result: RemoteFailed}, TrustRepository, "did not respond"},
		{"node did not verify", "main", nil, request(EventPush, mainRef, nil), nil, TrustRepository, "without verifying"},
		{"request for the head", "main", pushOrTag, request(EventPush, mainRef, unverified), atHead, TrustProtected, ""},
		{"request for an old commit", "main", pushOrTag, request(EventPush, mainRef, unverified), behindHead, TrustProtected, "counts as manual"},
		{"manual build", "main", pushOrTag, request(EventManual, mainRef, unverified), atHead, TrustProtected, "event is manual"},
		{"manual build, any event", "protected", nil, request(EventManual, mainRef, unverified), behindHead, TrustProtected, ""},
		{"narwhal push", "main", nil, request(EventManual, mainRef, func(c *AddBuild) { c.Commit.CloneURL, c.Commit.Bundle = "", "b" }),
			atHead, TrustRepository, "narwhal push"},
		{"schedule", "main", []Event{EventSchedule}, request(EventSchedule, mainRef, nil), atHead, TrustProtected, ""},
		{"schedule run by hand", "main", []Event{EventSchedule}, request(EventSchedule, mainRef, func(c *AddBuild) { c.By = "bob" }),
			atHead, TrustProtected, "counts as manual"},
		{"tag event for a branch", "", pushOrTag, request(EventTag, mainRef, nil), atHead, TrustRepository, "claims the event tag"},
		{"push event for a pull request", "", pushOrTag, request(EventPush, pull, nil), atHead, TrustRepository, "claims the event push"},
		{"pull request for main", "main", nil, request(EventPullRequest, pull, func(c *AddBuild) { c.Commit.Base = "main" }),
			atHead, TrustRepository, "of refs/pull/7/head"},
		{"pull request that names main as its ref", "main", nil, request(EventPullRequest, mainRef, nil), atHead, TrustFork, "claims the event"},
		{"pull request", "", pulls, request(EventPullRequest, pull, nil), atHead, TrustRepository, ""},
		{"fork that claims to be none", "", pulls, request(EventPullRequest, pull, unverified), notOnRef, TrustFork, "on a branch"},
		{"merge group", "", pulls, request(EventPullRequest, queue, nil), atHead, TrustRepository, "merge queue"},
		{"push of the merge queue", "**", nil, request(EventPush, queue, nil), atHead, TrustRepository, "merge queue"},
		{"merge group, allowed", "gh-readonly-queue/**", pulls, request(EventPullRequest, queue, nil), atHead, TrustRepository, ""},
		{"unrestricted", "", nil, request(EventPush, mainRef, nil), notOnRef, TrustRepository, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			env := newTrustEnv(t)
			env.must(setKey(env.restriction(tt.refs, tt.events...)))
			b, j := env.plan(tt.add, tt.git, usesKey)
			env.wantRefusal(j, tt.refusal)
			if got := env.Trust(b); got != tt.trust {
				t.Errorf("trust level %s, want %s", got, tt.trust)
			}
		})
	}
}

func TestOldCommitDoesNotCountAsPush(t *testing.T) {
	env := newTrustEnv(t)
	env.must(setKey(env.restriction("main", EventPush)))
	env.plan(request(EventPush, mainRef, func(c *AddBuild) { c.Commit.SHA = "b" }), behindHead, usesKey)
	b, j := env.plan(request(EventPush, mainRef, func(c *AddBuild) { c.Commit.Previous = "b" }), behindHead, usesKey)
	env.wantRefusal(j, "counts as manual")
	_, j = env.plan(env.retry(b, nil), behindHead, usesKey)
	env.wantRefusal(j, "counts as manual")
}

func TestRetriesOfRestrictedJobs(t *testing.T) {
	env := newTrustEnv(t)
	env.must(setKey(env.restriction("main", EventPush)))
	b, j := env.plan(request(EventPush, mainRef, nil), atHead, usesKey)
	env.run(j.ID, Failed)
	failedOnly := func(c *AddBuild) { c.Failed = true }

	_, j = env.plan(env.retry(b, nil), behindHead, usesKey)
	env.wantRefusal(j, "")
	_, j = env.first(env.must(env.retry(b, failedOnly)).Build)
	env.wantRefusal(j, "")
	_, j = env.plan(env.retry(b, func(c *AddBuild) { c.Inputs = map[string]string{"x": "y"} }), atHead, usesKey)
	env.wantRefusal(j, "counts as manual")
	offRef, j := env.plan(env.retry(b, nil), notOnRef, usesKey) // after a force push
	env.wantRefusal(j, "is not on")
	_, j = env.first(env.must(env.retry(offRef, failedOnly)).Build)
	env.wantRefusal(j, "is not on")

	env.must(Command{ChangeRepo: &ChangeRepo{Name: "acme/api", CloneURL: "https://other.test/acme/api", By: "ann"}})
	_, j = env.first(env.must(env.retry(b, failedOnly)).Build)
	env.wantRefusal(j, "without verifying")
}

func TestRestrictionPinsCloneURL(t *testing.T) {
	env := trustEnv{newRepoEnv(t, stateversion.Trust)}
	withDefault := func(branch, cloneURL string) func(*AddBuild) {
		return func(c *AddBuild) { c.Commit.Facts.DefaultBranch, c.Commit.CloneURL = branch, cloneURL }
	}
	shared := setKey(env.restriction("main"))
	shared.SetSecret.Secret.Repo = ""
	env.must(shared)
	_, j := env.plan(request(EventPush, mainRef, withDefault("main", apiURL)), atHead, usesKey)
	env.wantRefusal(j, "narwhal repo add")

	env.must(setKey(env.restriction("protected")))
	b, _ := env.plan(request(EventPush, "refs/heads/x", withDefault("x", "https://other.test/acme/api")), atHead, usesKey)
	if b.Commit.CloneURL != apiURL {
		t.Errorf("a webhook changed the clone URL to %s", b.Commit.CloneURL)
	}
	_, j = env.plan(request(EventPush, "refs/heads/y", withDefault("y", apiURL)), atHead, usesKey)
	env.wantRefusal(j, "restricted to refs/heads/main")
}

func TestReplacedSecretKeepsRestriction(t *testing.T) {
	env := newTrustEnv(t)
	want := func(text string) {
		t.Helper()
		if s, _ := env.Secret("acme/api", "KEY"); s.Restriction.String() != text {
			t.Errorf("restriction %q, want %q", s.Restriction, text)
		}
	}
	restrict := Command{RestrictSecret: &RestrictSecret{Repo: "acme/api", Name: "KEY", Restriction: *env.restriction("v*")}}
	env.want(ErrUnknownSecret, restrict)
	env.must(setKey(env.restriction("main", EventPush)))
	env.must(setKey(nil))
	want("refs/heads/main on push")
	env.must(restrict)
	want("refs/tags/v*")
	env.must(setKey(&Restriction{}))
	want("unrestricted")
}

func TestRestrictionsWaitForUpgrade(t *testing.T) {
	env := trustEnv{newRepoEnv(t, stateversion.Trust-1)}
	env.must(Command{AddRepo: &AddRepo{Name: "acme/api", CloneURL: apiURL, DefaultBranch: "main", By: "ann"}})
	restricted := setKey(env.restriction("main"))
	if Downgrade(restricted, stateversion.Trust-1).SetSecret.Secret.Restriction == nil || MinStateVersion(restricted) != stateversion.Trust {
		t.Error("an older node would get the secret without its restriction")
	}
	env.want(ErrVersionTooNew, restricted)
	env.want(ErrVersionTooNew, setProduction(nil))
	if r, _ := env.Repo("acme/api"); r.ProtectedBranch != "" {
		t.Error("an older node could not read the repository")
	}
	env.must(Command{RaiseVersion: &RaiseVersion{Version: stateversion.Trust}})
	if got := env.ProtectedRefs("acme/api"); !slices.Equal(got, []string{mainRef}) {
		t.Errorf("protected refs after the upgrade: %q", got)
	}
}

func TestCacheScopesFollowTrust(t *testing.T) {
	const tag = "refs/tags/v1"
	for _, tt := range []struct {
		refs string
		add  Command
		git  *RefVerification
		want []string
	}{
		{"main", request(EventPush, mainRef, nil), atHead, []string{mainRef}},
		{"main", request(EventPush, mainRef, nil), notOnRef, []string{"bundle/" + mainRef, mainRef}},
		{"main", request(EventPush, mainRef, nil), &RefVerification{Result: RemoteFailed}, []string{"bundle/" + mainRef, mainRef}},
		{"main", request(EventPush, mainRef, func(c *AddBuild) { c.Commit.Fork = true }), notOnRef, []string{"bundle/" + mainRef, mainRef}},
		{"main", request(EventPush, mainRef, nil), nil, []string{"bundle/" + mainRef, mainRef}},
		{"refs/pull/**", request(EventPullRequest, "refs/pull/7/head", nil), atHead, []string{"pull/verified/refs/pull/7/head"}},
		{"main v*", request(EventTag, tag, nil), atHead, []string{tag, mainRef}},
		{"v*", request(EventTag, tag, nil), atHead, []string{tag}},
		{"v2*", request(EventTag, tag, nil), atHead, []string{tag, mainRef}},
	} {
		env := newTrustEnv(t)
		env.must(setKey(env.restriction(tt.refs)))
		b, _ := env.plan(tt.add, tt.git, pipeline.Job{Name: "build"}, usesKey)
		if got := env.BuildCacheScopes(b); !slices.Equal(got, tt.want) {
			t.Errorf("secret for %s, %s of %s: scopes %q, want %q", tt.refs, b.Verification, b.Commit.Ref, got, tt.want)
		}
	}
}

// A developer's choice of inputs or of an older commit must not reach the caches that other builds with a restricted
// secret restore.
func TestManualBuildsWriteAnotherCacheScope(t *testing.T) {
	inputs, build := map[string]string{"flags": "-x"}, pipeline.Job{Name: "build"}
	manual := func(inputs map[string]string) Command {
		return request(EventManual, mainRef, func(c *AddBuild) { c.Inputs, c.By = inputs, "bob" })
	}
	byHand := request(EventSchedule, mainRef, func(c *AddBuild) { c.By = "bob" })
	scheduled := request(EventSchedule, mainRef, func(c *AddBuild) { c.Inputs = inputs })
	const shared, private = "bundle/manual/" + mainRef + " " + mainRef, "bundle/manual/1/" + mainRef + " " + mainRef
	for name, tt := range map[string]struct {
		refs  string
		add   Command
		state RefState
		job   pipeline.Job
		want  string
	}{
		"inputs":                 {"main", manual(inputs), RefCurrent, build, shared},
		"older commit":           {"main", manual(nil), RefBehind, build, shared},
		"schedule run by hand":   {"main", byHand, RefCurrent, build, shared},
		"inputs and the secret":  {"main", manual(inputs), RefCurrent, usesKey, private},
		"failed first ref check": {"main", manual(nil), RefOff, usesKey, private},
		"head without inputs":    {"main", manual(nil), RefCurrent, usesKey, mainRef},
		"inputs of a schedule":   {"main", scheduled, RefCurrent, build, mainRef},
		"unrestricted ref":       {"v*", manual(inputs), RefCurrent, build, mainRef},
	} {
		env := newTrustEnv(t)
		env.must(setKey(env.restriction(tt.refs)))
		planned, _ := env.plan(tt.add, atHead, tt.job)
		b := *planned
		b.RefState = tt.state
		if got := strings.Join(env.BuildCacheScopes(&b), " "); got != tt.want {
			t.Errorf("%s: scopes %q, want %q", name, got, tt.want)
		}
	}
}

func TestWithheldBuildCacheHasAReason(t *testing.T) {
	for setting, want := range map[string]bool{"go": true, "none": false} {
		env := newTrustEnv(t)
		env.must(Command{RaiseVersion: &RaiseVersion{Version: StateVersion}})
		env.must(setKey(env.restriction("main")))
		env.must(Command{ChangeSettings: &ChangeSettings{Set: []SettingValue{{Name: "build-cache", Value: setting}}}})
		withInputs := request(EventManual, mainRef, func(c *AddBuild) { c.Inputs, c.By = map[string]string{"a": "b"}, "bob" })
		withheld := env.JobGrant(env.plan(withInputs, atHead, pipeline.Job{Name: "build"})).Withheld
		if got := len(withheld) == 1 && strings.Contains(withheld[0].What, "caches"); got != want {
			t.Errorf("build-cache %s: withheld %+v", setting, withheld)
		}
	}
}

func TestShellRestriction(t *testing.T) {
	env, build := newTrustEnv(t), pipeline.Job{Name: "build"}
	want := func(id BuildID, reason string) {
		t.Helper()
		if got := env.ShellRestriction(env.first(id)); !strings.Contains(got, reason) || reason == "" && got != "" {
			t.Errorf("build %d: got %q, want %q", id, got, reason)
		}
	}
	onMain, _ := env.plan(request(EventPush, mainRef, nil), atHead, build)
	want(onMain.ID, "")
	env.must(setKey(env.restriction("main v*")))
	want(onMain.ID, "caches")
	refused, _ := env.plan(request(EventPush, "refs/heads/x", nil), atHead, build, usesKey)
	want(refused.ID, "")
	feeds, _ := env.plan(request(EventTag, "refs/tags/v1", nil), atHead, build, usesKey)
	want(feeds.ID, "job deploy")
	holds, j := env.plan(request(EventTag, "refs/tags/v2", nil), atHead, usesKey)
	env.start(j.ID)
	env.must(Command{RemoveSecret: &RemoveSecret{Repo: "acme/api", Name: "KEY"}})
	want(holds.ID, "it has a restricted secret")
}

func TestEnvironmentRules(t *testing.T) {
	env := newTrustEnv(t)
	_, j := env.plan(request(EventPush, "refs/heads/early", nil), atHead, deploys)
	env.wantRefusal(j, "has no environment production")
	env.must(setProduction(nil))
	_, j = env.plan(request(EventPullRequest, "refs/pull/1/head", func(c *AddBuild) { c.Commit.Fork = true }), nil, deploys)
	env.wantRefusal(j, "forks")

	b, j := env.plan(request(EventPush, mainRef, nil), atHead, deploys)
	env.must(setProduction(env.restriction("protected"), "release"))
	if got := env.Refusal(b, j); !strings.Contains(got, "since the job was queued") {
		t.Errorf("a queued job can skip new approvers: %q", got)
	}
	_, j = env.plan(request(EventPush, "refs/heads/x", nil), atHead, deploys)
	env.wantRefusal(j, "environment production is restricted to refs/heads/main")

	manual := deploys
	manual.When.Manual = true
	_, j = env.plan(request(EventPush, "refs/heads/y", nil), atHead, manual)
	env.want(ErrDenied, Command{DecideJob: &DecideJob{Job: j.ID, Approve: true, By: "release"}})
	env.must(Command{DecideJob: &DecideJob{Job: j.ID, By: "release"}})
	if e, _ := env.Environment("acme/api", "production"); len(e.Deployments) > 0 {
		t.Errorf("a job that never ran is a deployment: %+v", e.Deployments[0])
	}
}

func TestDeploymentsAreRecorded(t *testing.T) {
	env := newTrustEnv(t)
	secret := Command{SetSecret: &SetSecret{Secret: Secret{
		Repo: "acme/api", Name: EnvironmentSecret("production", "KEY"), Sealed: []byte("key"),
	}}}
	env.want(ErrUnknownEnvironment, secret)
	env.must(setProduction(env.restriction("main"), "release"))
	deploy := func(add Command, result Status) *Build {
		t.Helper()
		b, j := env.plan(add, atHead, deploys)
		if j.Status != Held {
			t.Fatalf("the job is %s, want held", j.Status)
		}
		env.must(Command{DecideJob: &DecideJob{Job: j.ID, Approve: true, By: "release"}})
		env.run(j.ID, result)
		return b
	}
	first := deploy(request(EventPush, mainRef, nil), Passed)
	deploy(env.retry(first, nil), Failed)
	env.must(Command{RenameRepo: &RenameRepo{From: "acme/api", To: "acme/core", By: "ann"}})

	e, _ := env.Environment("acme/core", "production")
	if d := e.Current; d.Job.Build != first.ID || d.ApprovedBy != "release" || !d.Verified || d.URL != deploys.EnvironmentURL {
		t.Errorf("current deployment: %+v", d)
	}
	if d := e.Deployments[0]; len(e.Deployments) != 2 || d.Status != Failed || d.StartedBy != "bob" || d.EndedAt.IsZero() {
		t.Errorf("%d deployments, the latest is %+v", len(e.Deployments), d)
	}
	secret.SetSecret.Secret.Repo = "acme/core"
	env.must(secret)
	env.must(Command{RemoveEnvironment: &RemoveEnvironment{Repo: "acme/core", Name: "production"}})
	if left := slices.Collect(env.Secrets()); len(left) > 0 {
		t.Errorf("the secret %s outlasts its environment", left[0].Name)
	}
}

func TestParseRestriction(t *testing.T) {
	r, err := ParseRestriction([]string{" main", "v*", "1.*", "vendor/**", "refs/heads/v2", "main", "protected"}, nil)
	want := []string{mainRef, "refs/tags/v*", "refs/tags/1.*", "refs/heads/vendor/**", "refs/heads/v2", "protected"}
	if err != nil || !slices.Equal(r.Refs, want) {
		t.Errorf("got %v, %v; want %q", r, err, want)
	}
	for _, pattern := range []string{"", "!main", "a b", "{a,b}", "v[0-9]", "release/", "refs/heads", "a\x00", "\xff"} {
		if _, err := ParseRestriction([]string{pattern}, nil); err == nil {
			t.Errorf("the pattern %q is accepted", pattern)
		}
	}
	for pattern, event := range map[string]Event{"v*": EventPush, "release-*": EventTag, "main": "merge"} {
		if _, err := ParseRestriction([]string{pattern}, []Event{event}); err == nil {
			t.Errorf("%s on %s is accepted, but can never match", pattern, event)
		}
	}
	_, groupErr := ParseApprovers([]string{"group:ops"})
	_, validErr := ParseApprovers([]string{"bot", "okta:ann", "group:okta:Site Ops", "id:okta:7"})
	if groupErr == nil || validErr != nil {
		t.Errorf("approvers: %v, %v", groupErr, validErr)
	}
}

// A manual build gets no secret that is restricted to other events, but it writes the caches that those builds restore.
func TestShellCannotChangeCachesOfRestrictedBuilds(t *testing.T) {
	const tag, release, other = "refs/tags/v1", "refs/heads/release/1", "refs/heads/x"
	for _, tt := range []struct {
		refs, ref  string
		event      Event
		git        *RefVerification
		restricted bool
	}{
		{"v*", tag, EventTag, atHead, true},
		{"v*", tag, EventTag, notOnRef, false},
		{"v*", mainRef, EventTag, atHead, false},
		{"release/*", release, EventPush, atHead, true},
		{"release/*", other, EventPush, atHead, false},
		{"", tag, EventTag, atHead, true},
		{"", mainRef, EventTag, atHead, true},
		{"", other, EventTag, atHead, false},
	} {
		env := newTrustEnv(t)
		env.must(setKey(env.restriction(tt.refs, tt.event)))
		b, j := env.plan(request(EventManual, tt.ref, nil), tt.git, pipeline.Job{Name: "build"}, usesKey)
		if got := env.ShellRestriction(b, j); (got != "") != tt.restricted {
			t.Errorf("secret for %q on %s, %s build of %s: got %q, want restricted = %v",
				tt.refs, tt.event, b.Verification, tt.ref, got, tt.restricted)
		}
	}
}

func TestFirstPlanProtectsBranchOfEmptyRepository(t *testing.T) {
	env := trustEnv{newRepoEnv(t, StateVersion)}
	env.must(Command{AddRepo: &AddRepo{Name: "acme/api", CloneURL: apiURL, By: "ann"}})

	for i, branch := range []string{"main", "topic"} { // a later report changes nothing
		env.must(request(EventPush, branchPrefix+branch, nil))
		found := &RefVerification{Result: Verified, Head: atHead.Head, DefaultBranch: branch}
		env.must(Command{FinishAttempt: &FinishAttempt{
			Ref:     env.start(JobID{Build: BuildID(i + 1)}),
			Outcome: Outcome{Status: Errored, Cause: CauseConfig, Verification: found},
		}})

		if got := env.ProtectedRefs("acme/api"); !slices.Equal(got, []string{mainRef}) {
			t.Errorf("protected refs after a build of %s: %q", branch, got)
		}
	}
}
