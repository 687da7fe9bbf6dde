package fsm

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/pipeline"
)

func dispatchingJob() pipeline.Job {
	return withPermissions(workflowJob("ci/start"), credential.Permissions{credential.ActionsScope: credential.Write})
}

func newDispatchEnv(t *testing.T, ceiling string) trustEnv {
	env := newAppEnv(t)
	env.configure("acme/**", settingTokenCeiling, ceiling, "")
	return env
}

// running plans a build with one job, and starts that job.
func (env trustEnv) running(add Command, job pipeline.Job) *Job {
	b := env.planAsking(add, "", job)
	env.start(JobID{Build: b.ID, Seq: 1})
	_, j := env.first(b.ID)
	return j
}

func dispatchOf(j *Job, ref, version string) Command {
	c := Commit{Repo: j.Repo, CloneURL: apiURL, SHA: "a", Ref: ref, Event: EventManual, Workflow: "ci.yml"}
	return j.Dispatch(c, map[string]string{"version": version})
}

func TestDispatchDoesNotRaiseTrust(t *testing.T) {
	main, topic := request(EventPush, mainRef, nil), request(EventPush, topicRef, nil)
	byBot := request(EventPush, topicRef, func(add *AddBuild) { add.Commit.Pusher = grant.Dependabot })
	for name, c := range map[string]struct {
		from         Command
		job          pipeline.Job
		ceiling, ref string
		want         error
	}{
		"main starts main":       {main, dispatchingJob(), "write", mainRef, nil},
		"main starts a tag":      {main, dispatchingJob(), "actions=write:protected", "refs/tags/v1", nil},
		"a branch starts itself": {topic, dispatchingJob(), "write", topicRef, nil},
		"a branch starts main":   {topic, dispatchingJob(), "write", mainRef, ErrInvalid},
		"a ref with a secret":    {topic, dispatchingJob(), "write", "refs/tags/v1", ErrInvalid},
		"a fork":                 {openPull(true), dispatchingJob(), "write", topicRef, ErrInvalid},
		"a bot":                  {byBot, dispatchingJob(), "write", topicRef, ErrInvalid},
		"no permission":          {main, workflowJob("ci/start"), "write", mainRef, ErrInvalid},
		"default ceiling":        {main, dispatchingJob(), "read", mainRef, ErrInvalid},
		"protected ceiling":      {topic, dispatchingJob(), "actions=write:protected", topicRef, ErrInvalid},
	} {
		t.Run(name, func(t *testing.T) {
			env := newDispatchEnv(t, c.ceiling)
			env.must(setKey(env.restriction("refs/tags/*")))
			env.want(c.want, dispatchOf(env.running(c.from, c.job), c.ref, "1"))

			if started := env.newest().DispatchedBy != nil; started != (c.want == nil) {
				t.Errorf("started = %v", started)
			}
		})
	}
}

// A build of main can start any ref, so a branch that cannot do that must not start main.
func TestBranchThatANarrowerAdminProtectsCannotDispatchMain(t *testing.T) {
	allowTriggers := func(adminOf string) func(trustEnv) {
		return func(env trustEnv) { env.configure("acme/**", AllowTriggersSetting, "acme/api", adminOf) }
	}
	restrictKey := func(scope string) func(trustEnv) {
		return func(env trustEnv) { env.setKeyOf(scope, env.restriction("refs/heads/prod")) }
	}

	for name, c := range map[string]struct {
		limit       func(trustEnv)
		protectedBy string
		want        error
	}{
		"the cluster's secret":     {restrictKey(""), ownRepoOnly, ErrInvalid},
		"own secret":               {restrictKey("acme/api"), ownRepoOnly, nil},
		"the group's triggers":     {allowTriggers("acme/**"), ownRepoOnly, ErrInvalid},
		"protected by the group":   {allowTriggers("acme/**"), "acme/**", nil},
		"the cluster's triggers":   {allowTriggers(""), "acme/**", ErrInvalid},
		"protected by the cluster": {allowTriggers(""), "", nil},
	} {
		t.Run(name, func(t *testing.T) {
			env := newDispatchEnv(t, "write")
			c.limit(env)
			env.configure("acme/api", ProtectedRefsSetting, "refs/**", c.protectedBy)

			j := env.running(request(EventPush, topicRef, nil), dispatchingJob())
			env.want(c.want, dispatchOf(j, mainRef, "1"))
		})
	}
}

// The repository's admin could protect main again while its build runs.
func TestNarrowerAdminCannotOpenMainToDispatches(t *testing.T) {
	env := newDispatchEnv(t, "write")
	env.setKeyOf("", env.restriction("refs/heads/prod"))
	env.configure("acme/api", ProtectedRefsSetting, topicRef, ownRepoOnly)

	fromMain := env.running(request(EventPush, mainRef, nil), dispatchingJob())
	env.must(dispatchOf(fromMain, mainRef, "1"))

	fromTopic := env.running(request(EventPush, topicRef, nil), dispatchingJob())
	err := env.want(ErrInvalid, dispatchOf(fromTopic, mainRef, "2")).Err
	if !strings.Contains(err.Error(), "an admin of the cluster") {
		t.Errorf("the refusal does not say who can allow it: %v", err)
	}
}

func TestOnlyALimitWithRefsGuardsAnUnprotectedMain(t *testing.T) {
	env := newDispatchEnv(t, "write")
	env.configure("acme/api", ProtectedRefsSetting, "refs/heads/release", ownRepoOnly)
	fromTopic := env.running(request(EventPush, topicRef, nil), dispatchingJob())

	env.setKeyOf("", env.restriction("", EventPush))
	env.must(dispatchOf(fromTopic, mainRef, "1"))

	env.setKeyOf("", env.restriction("refs/heads/prod"))
	err := env.want(ErrInvalid, dispatchOf(fromTopic, mainRef, "2")).Err
	if !strings.Contains(err.Error(), "a restriction of the cluster") {
		t.Errorf("the refusal does not say why main is guarded: %v", err)
	}
}

func TestRepeatedDispatchStartsOneBuild(t *testing.T) {
	env := newDispatchEnv(t, "write")
	j := env.running(request(EventPush, mainRef, func(add *AddBuild) { add.Commit.Pusher = "bob" }), dispatchingJob())
	first := env.must(dispatchOf(j, mainRef, "1"))
	if b := env.newest(); !slices.Contains(b.StartedBy, "bob") || b.began().Build != j.ID.Build {
		t.Errorf("the build lacks the user or the order of its cause: %+v", b)
	}

	moved := dispatchOf(j, mainRef, "1")
	moved.AddBuild.Commit.SHA = "b"
	if again := env.must(moved); !again.Known || again.Build != first.Build {
		t.Errorf("the repetition of %+v gave %+v", first, again)
	}
	if other := env.must(dispatchOf(j, mainRef, "2")); other.Known {
		t.Error("other inputs count as a repetition")
	}

	env.must(Command{FinishAttempt: &FinishAttempt{Ref: j.Ref(j.Attempts[0]), Outcome: Outcome{Status: Passed}}})
	env.want(ErrEnded, dispatchOf(j, mainRef, "3"))
}

func TestDispatchLoopsEnd(t *testing.T) {
	env := newDispatchEnv(t, "write")
	first := env.running(request(EventPush, mainRef, nil), dispatchingJob())

	last := first
	for range maxDispatchDepth {
		last = env.running(dispatchOf(last, mainRef, "next"), dispatchingJob())
	}
	env.want(ErrInvalid, dispatchOf(last, mainRef, "next"))

	// The test's own checks of each state would take seconds.
	tx := begin(env.State, env.Index()+1)
	for i := maxDispatchDepth; i <= maxDispatches; i++ {
		r := tx.addRequestedBuild(dispatchOf(first, mainRef, fmt.Sprint(i)).AddBuild)
		if errors.Is(r.Err, ErrInvalid) != (i == maxDispatches) {
			t.Fatalf("dispatch %d: %v", i+1, r.Err)
		}
	}
}

func TestRunsThatMayFeedAJob(t *testing.T) {
	env := newAppEnv(t)
	env.must(setKey(env.restriction("main release")))

	builds := make(map[string]*Build)
	for name, add := range map[string]Command{
		"main": request(EventPush, mainRef, nil), "topic": request(EventPush, topicRef, nil), "fork": openPull(true),
		"release": request(EventPush, "refs/heads/release", nil),
		"bot":     request(EventPush, "refs/heads/update", func(add *AddBuild) { add.Commit.Pusher = grant.Dependabot }),
		"inputs":  request(EventManual, mainRef, func(add *AddBuild) { add.Inputs = map[string]string{"a": "b"} }),
	} {
		builds[name] = env.planAsking(add, "", workflowJob("ci/test"))
	}

	for reader, want := range map[string]string{
		"main": "main", "inputs": "main inputs", "release": "main release", "topic": "main inputs release topic", "fork": "",
	} {
		g := env.RunGrant(env.first(builds[reader].ID))
		for source, b := range builds {
			if rule := g.NoRead + g.WhyUntrusted(b); (rule == "") != strings.Contains(want, source) {
				t.Errorf("%s reads %s: the refusal is %q", reader, source, rule)
			}
		}
	}
}

func TestForkOfAPublicRepositoryGetsAToken(t *testing.T) {
	job := withPermissions(workflowJob("ci/test"), credential.Permissions{
		"contents": credential.Write, "security-events": credential.Read, "packages": credential.Read,
	})
	for _, private := range []string{"false", "true", ""} {
		env := newDispatchEnv(t, "write")
		add := openPull(true)
		add.AddBuild.Commit.Facts = RepoFacts{ID: "7", Private: private}

		token := env.JobGrant(env.plan(add, atHead, job)).ForgeToken
		if (token != nil) != (private == "false") || token != nil && token.Permissions.String() != "contents: read" {
			t.Errorf("private = %q: got %+v", private, token)
		}
	}
}
