package fsm

import (
	"testing"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

func pushWithPayload() Command {
	return request(EventPush, mainRef, func(a *AddBuild) { a.Commit.Payload = []byte("body") })
}

func TestPayloadIsKeptWithoutWorkflows(t *testing.T) {
	for version, want := range map[uint]string{stateversion.Outcomes: "", stateversion.SafeDefaults: "body"} {
		env := newRepoEnv(t, version)
		id := env.must(pushWithPayload()).Build
		if b, _ := env.Build(id); string(b.Commit.Payload) != want {
			t.Errorf("version %d: payload = %q", version, b.Commit.Payload)
		}
	}
}

func TestPlanReplacesPayload(t *testing.T) {
	for want, payload := range map[string]*[]byte{"body": nil, "": {}, "more": new([]byte("more"))} {
		env := newRepoEnv(t, stateversion.SafeDefaults)
		id := env.must(pushWithPayload()).Build
		o := Outcome{Status: Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{{Name: "a"}}}, Payload: payload}
		env.must(Command{FinishAttempt: &FinishAttempt{Ref: env.assignPlan(id), Outcome: o}})

		if b, _ := env.Build(id); string(b.Commit.Payload) != want {
			t.Errorf("payload = %q, want %q", b.Commit.Payload, want)
		}
	}
}

func TestMissedPushLacksPayloadOfAnotherPush(t *testing.T) {
	env := newRepoEnv(t, stateversion.SafeDefaults)
	env.must(request(EventPush, mainRef, func(a *AddBuild) { a.Commit.SHA = "first" }))
	late := pushWithPayload()
	late.AddBuild.Commit.Previous = "other"
	id := env.must(late).Build
	o := Outcome{Status: Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{{Name: "a"}}}, Ref: &RefCheck{Head: "b"}}
	env.must(Command{FinishAttempt: &FinishAttempt{Ref: env.assignPlan(id), Outcome: o}})

	if b, ok := env.Build(id + 1); !ok || b.Commit.SHA != "b" || b.Commit.Payload != nil {
		t.Errorf("the build of the head is %+v", b)
	}
}

func TestRepoKeepsFlagsOfWebhooks(t *testing.T) {
	env := newRepoEnv(t, stateversion.SafeDefaults)
	env.must(pushOf("acme/api", apiURL, "a", RepoFacts{IsFork: "true", Private: "true"}))
	env.must(pushOf("acme/api", apiURL, "b", RepoFacts{Private: "false"}))

	if r, _ := env.Repo("acme/api"); r.IsFork != "true" || r.Private != "false" {
		t.Errorf("fork = %q, private = %q", r.IsFork, r.Private)
	}
}
