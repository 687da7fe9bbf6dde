package fsm

import (
	"testing"
	"time"

	"github.com/codepr/narwhal/pipeline"
)

var (
	runsTests  = pipeline.Job{Name: "test"}
	skipsTests = pipeline.Job{Name: "test", Skip: "when"}
)

// A branch's result that was never sent must not reach the forge through a later status of main.
func TestProtectedBuildDoesNotRepeatTheResultOfALowerLevel(t *testing.T) {
	held := pipeline.Job{Name: "later", When: pipeline.When{Manual: true}}
	for name, end := range map[string]func(trustEnv, *Build){
		"rejection": func(env trustEnv, b *Build) {
			env.must(Command{DecideJob: &DecideJob{Job: JobID{Build: b.ID, Seq: 2}, By: "ann"}})
		},
		"retry that runs nothing": func(env trustEnv, b *Build) { env.plan(env.retry(b, nil), atHead, skipsTests) },
	} {
		forge, statuses := newDeployingForgeEnv(t)
		env := forge.trustEnv
		main, j := env.plan(request(EventPush, mainRef, nil), atHead, runsTests, held)
		env.run(j.ID, Failed)
		add := request(EventPush, topicRef, nil)
		add.At = env.Now().Add(time.Minute)
		_, j = env.plan(add, atHead, runsTests)
		env.run(j.ID, Passed)
		env.must(Command{At: env.Now().Add(time.Minute), RaiseVersion: &RaiseVersion{Version: StateVersion}})
		end(env, main)
		if got := statuses()[""]; got != Failed {
			t.Errorf("%s: the status is %s, want the failure of main", name, got)
		}
	}
}

// A retry has the level repository until its plan job has verified the commit.
func TestRetryOfAProtectedBuildMakesTheCommitPending(t *testing.T) {
	forge, statuses := newDeployingForgeEnv(t)
	env := forge.trustEnv
	b, j := env.plan(request(EventPush, mainRef, nil), atHead, runsTests)
	env.run(j.ID, Passed)
	_, j = env.plan(env.retry(b, nil), atHead, runsTests)
	env.start(j.ID)
	if got := statuses(); got[""] != Running || got["test"].Terminal() {
		t.Errorf("the statuses are %v, want pending ones", got)
	}
}

func TestProtectedBuildThatRanNothingKeepsTheResultOfALowerLevel(t *testing.T) {
	forge, statuses := newDeployingForgeEnv(t)
	env := forge.trustEnv
	_, j := env.plan(request(EventPush, topicRef, nil), atHead, runsTests)
	env.run(j.ID, Failed)
	env.plan(request(EventPush, mainRef, nil), atHead, skipsTests)
	if got := statuses(); got[""] != Failed || got["test"] != Failed {
		t.Errorf("the statuses are %v, want the failures of the branch", got)
	}
}

// The build of a request sends a status before its plan job has looked up the commit.
func TestPullRequestIsPendingOnlyIfItCanSendItsResult(t *testing.T) {
	for verification, want := range map[*RefVerification]Status{atHead: Running, notOnRef: Passed} {
		forge, statuses := newDeployingForgeEnv(t)
		env := forge.trustEnv
		_, j := env.plan(request(EventPullRequest, ownPullRef, nil), atHead, runsTests)
		env.run(j.ID, Passed)
		add := request(EventPullRequest, "refs/pull/8/head", nil)
		add.AddBuild.Commit.Forge, add.AddBuild.Commit.Unverified = "", true
		env.plan(add, verification, runsTests)
		if got := statuses()[""]; got != want {
			t.Errorf("%s: the status is %s, want %s", verification.Result, got, want)
		}
	}
}
