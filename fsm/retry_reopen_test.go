package fsm

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

const failedBesideHeld = "push acme/api aaaa\nassign 1.0 n1\nfinish 1.0 passed jobs=unit,review;manual\n" +
	"assign 1.1 n1\nfinish 1.1 failed cause=failure"

func (env *scriptEnv) wantRejected(line string, want error) {
	env.t.Helper()
	if out := env.block(line); !strings.HasPrefix(out, "rejected: "+want.Error()) {
		env.t.Errorf("%s: got %q, want %v", line, out, want)
	}
}

func TestOldVersionReopensNoJob(t *testing.T) {
	env := newGraphEnv(t)
	env.state.version = stateversion.Outcomes - 1
	env.mustRun(failedBesideHeld)
	env.wantRejected("push acme/api aaaa retry=1 job=1", ErrUnfinished)
	env.wantRejected("push acme/api aaaa failed=1", ErrUnfinished)
}

func TestReopeningIsLimited(t *testing.T) {
	env := newGraphEnv(t)
	env.mustRun(failedBesideHeld)
	for i := range maxReopenings {
		env.mustRun("push acme/api aaaa retry=1 job=1 key=%d\nassign 1.1 n1\nfinish 1.1 failed cause=failure", i)
	}
	env.wantRejected("push acme/api aaaa retry=1 job=1", ErrUnfinished)
}

func (env *scriptEnv) wantBuild(outcome, result Status) {
	env.t.Helper()
	if b, _ := env.state.Build(1); b.Outcome() != outcome || b.Result() != result {
		env.t.Errorf("the outcome is %s and the result %s, want %s and %s", b.Outcome(), b.Result(), outcome, result)
	}
}

func TestReopenedJobKeepsItsResultUntilItRuns(t *testing.T) {
	const plan = "push acme/api aaaa\nassign 1.0 n1\nfinish 1.0 passed jobs=gate;manual,test:gate,other;manual\n" +
		"approve 1.1\nassign 1.1 n1\n"
	const retry = "\npush acme/api aaaa retry=1 job=1 key="
	for script, want := range map[string]Status{
		"finish 1.1 failed":                                    Failed,
		"finish 1.1 failed" + retry + "0\nreject 1.1":          Failed,
		"finish 1.1 passed\nassign 1.2 n1\nfinish 1.2 errored": Errored,
		"finish 1.1 passed\nassign 1.2 n1\nfinish 1.2 passed":  Passed,
	} {
		start := func() *scriptEnv {
			env := newGraphEnv(t)
			env.mustRun("%s", plan+script+retry)
			env.wantBuild(AwaitingApproval, want)
			return env
		}
		env := start()
		env.mustRun("reject 1.3\nreject 1.1")
		env.wantBuild(Canceled, want)

		env = start()
		env.mustRun("approve 1.1\nassign 1.1 n1\nfinish 1.1 passed\nassign 1.2 n1\nfinish 1.2 passed")
		env.wantBuild(AwaitingApproval, Passed)
	}
}

func TestRetryBuildKeepsFailureOfHeldJob(t *testing.T) {
	const failed = "push acme/api aaaa\nassign 1.0 n1\nfinish 1.0 passed jobs=unit,ship:unit;manual\n" +
		"assign 1.1 n1\nfinish 1.1 passed\napprove 1.2\nassign 1.2 n1\nfinish 1.2 failed\npush acme/api aaaa "
	for _, retry := range []string{"retry=1 job=2", "failed=1"} {
		for script, want := range map[string]Status{
			"":           Failed,
			"reject 2.2": Failed,
			"approve 2.2\nassign 2.2 n1\nfinish 2.2 passed": Passed,
		} {
			env := newGraphEnv(t)
			env.mustRun("%s", strings.TrimSpace(failed+retry+"\n"+script))
			if b, _ := env.state.Build(2); b.Result() != want {
				t.Errorf("%s, then %q: the result is %s, want %s", retry, script, b.Result(), want)
			}
		}
	}
}

// lastStatuses returns the pending commit statuses of the forge git.example.com, by job or pipeline. That of a build
// has the name "".
func (env *scriptEnv) lastStatuses() map[string]Status {
	statuses := make(map[string]Status)
	for n := range values(env.state.notifications) {
		if n.Job != nil {
			statuses[n.Job.Name] = n.Job.Status
		} else {
			statuses[""] = n.Build.Result()
		}
	}
	return statuses
}

func TestPipelineStatusKeepsFailureOfHeldJob(t *testing.T) {
	env := newGraphEnv(t)
	env.mustRun(`listen forge/git.example.com gitea
		push acme/api aaaa url=https://git.example.com/acme/api.git
		assign 1.0 n1
		finish 1.0 passed jobs=unit;pipeline=api,e2e;manual;pipeline=api,ship;manual;pipeline=api
		approve 1.2
		assign 1.1 n1
		assign 1.2 n1
		finish 1.1 failed
		finish 1.2 failed
		push acme/api aaaa url=https://git.example.com/acme/api.git failed=1
		assign 1.1 n1
		finish 1.1 passed`)
	if got := env.lastStatuses(); got["api"] != Failed || got[""] != Failed {
		t.Errorf("the statuses are %v, want failures", got)
	}
}
