package fsm

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/pipeline"
)

// TestRaisingVersionReclassifiesHeldBuilds checks that no new field is written before version 11, and that a build
// which awaits approval during the upgrade gets its verdict and its wait without a second chat message.
func TestRaisingVersionReclassifiesHeldBuilds(t *testing.T) {
	env := &scriptEnv{t: t, state: New(), at: time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)}
	env.block(`raise to=10
		listen webhook/chat webhook format=slack on=passed/failed
		node n1
		push acme/api aaaa event=manual
		assign 1.0 n1
		pass 1s
		finish 1.0 passed jobs=a;manual
		pass 1h`)
	if b, _ := env.state.Build(1); b.Verdict != Passed || b.StatusWithheld || !b.AwaitingSince.IsZero() {
		t.Fatalf("before the upgrade, the build is %+v", b)
	}
	env.block("raise")
	if b, _ := env.state.Build(1); b.Result() != Skipped || b.Duration() != time.Second {
		t.Errorf("after the upgrade, the result is %s after %s, want skipped after 1s", b.Result(), b.Duration())
	}
	if chat, _ := env.state.NotificationTarget("webhook/chat"); chat.Waiting != 1 || !slices.Contains(chat.On, Skipped) {
		t.Errorf("the chat has %d messages and selects %v, want 1 message and skipped builds", chat.Waiting, chat.On)
	}
}

func TestPushThatRanNothingKeepsStatusOfCommit(t *testing.T) {
	for sha, want := range map[string]Status{"aaaa": Failed, "bbbb": Skipped} {
		env := newGraphEnv(t)
		env.mustRun(`listen forge/git.example.com gitea
			jobstatuses forge/git.example.com on
			push acme/api aaaa url=https://git.example.com/acme/api.git
			assign 1.0 n1
			finish 1.0 passed jobs=unit
			assign 1.1 n1
			finish 1.1 failed
			push acme/api %s url=https://git.example.com/acme/api.git branch=other
			assign 2.0 n1
			finish 2.0 passed jobs=unit;skip=main`, sha)
		if got := env.lastStatuses(); got[""] != want || got["unit"] != want {
			t.Errorf("commit %s: the statuses are %v, want %s", sha, got, want)
		}
	}
}

func TestPushThatRanNothingSendsNoPassForOtherBranch(t *testing.T) {
	for script, want := range map[string]Status{
		"start 1.1 waiting=ship\nfinish 1.2 passed":          Running,
		"cancel 1\nfinish 1.1 canceled\nfinish 1.2 canceled": Canceled,
		"finish 1.1 failed\nfinish 1.2 failed":               Failed,
		"finish 1.2 failed\ncancel 1\nfinish 1.1 canceled":   Failed,
	} {
		env := newGraphEnv(t)
		env.mustRun(`listen forge/git.example.com gitea
			jobstatuses forge/git.example.com on
			push acme/api aaaa url=https://git.example.com/acme/api.git
			assign 1.0 n1
			finish 1.0 passed jobs=deploy;steps=make/ship?,unit
			assign 1.1 n1
			assign 1.2 n1
			%s
			push acme/api aaaa url=https://git.example.com/acme/api.git branch=other
			assign 2.0 n1
			finish 2.0 passed jobs=deploy;steps=make-/ship-
			assign 2.1 n1
			finish 2.1 passed`, script)
		if got := env.lastStatuses(); got[""] != want || got["deploy"] == Passed || got["deploy"] == Skipped {
			t.Errorf("%q: the statuses are %v, want %s", script, got, want)
		}
	}
}

func TestReasonNamesTheDependencyThatHasFailed(t *testing.T) {
	env := newGrantEnv(t)
	env.planPush("", "a", workflowJob("ci/test", asPlaceholder), workflowJob("ci/check", afterJobs("ci/test"), runsAlways))
	plan := &pipeline.Pipeline{FollowUp: true, Jobs: []pipeline.Job{workflowJob("ci/test (1)")}}
	env.must(Command{FinishAttempt: &FinishAttempt{
		Ref: env.start(JobID{Build: 1, Seq: 1}), Outcome: Outcome{Status: Passed, Plan: plan},
	}})

	env.run(JobID{Build: 1, Seq: 3}, Failed)
	env.run(JobID{Build: 1, Seq: 2}, Failed)
	if b, _ := env.Build(1); !strings.HasPrefix(b.Message, "ci/test (1): ") {
		t.Errorf("the reason is %q", b.Message)
	}
}
