package fsm

import (
	"testing"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

// waitsAtStep runs job 1.1 until its step ship awaits approval. Job 1.2 is assigned.
const waitsAtStep = `push acme/api aaaa
	assign 1.0 n1
	finish 1.0 passed jobs=deploy;steps=make/ship?;group=g/1/build,unit
	assign 1.1 n1
	assign 1.2 n1
	start 1.1 waiting=ship
`

func TestManualStepAwaitsApproval(t *testing.T) {
	env := newGraphEnv(t)
	env.mustRun(waitsAtStep + "pass 1s\nfinish 1.2 failed\npass 1h")
	env.wantBuild(AwaitingApproval, Failed)
	if b, _ := env.state.Build(1); b.Duration() != time.Second || len(b.Entered) != 1 {
		t.Errorf("the build took %s and has slots in %q, want 1s and its slot", b.Duration(), b.Entered)
	}
	env.mustRun("lose 1.1")
	env.wantBuild(Running, Running)
	env.mustRun("assign 1.1 n1\nstart 1.1\npass 2s\nstart 1.1 waiting=ship\npass 1h\napprove 1.1 step=ship")
	env.wantBuild(Running, Running)
	env.mustRun("pass 4s\nfinish 1.1 passed")
	if b, _ := env.state.Build(1); b.Duration() != 7*time.Second {
		t.Errorf("the build took %s, want 7s", b.Duration())
	}
}

func TestEndOfManualStepWait(t *testing.T) {
	for script, want := range map[string]Status{
		"cancel 1\nfinish 1.1 canceled":                          Canceled,
		"finish 1.1 canceled":                                    Canceled,
		"finish 1.1 failed cause=timeout":                        Failed,
		"reject 1.1 step=ship\nfinish 1.1 failed cause=rejected": Failed,
	} {
		env := newGraphEnv(t)
		env.mustRun(waitsAtStep + "finish 1.2 passed")
		env.wantBuild(AwaitingApproval, Passed)
		env.mustRun("%s", script)
		env.wantBuild(want, want)
	}
}

func TestManualStepReportsOnlyFailures(t *testing.T) {
	for result, want := range map[Status]int{Passed: 0, Failed: 1} {
		env := newGraphEnv(t)
		env.mustRun("listen webhook/chat webhook format=slack on=passed/failed\n"+waitsAtStep+"finish 1.2 %s", result)
		if chat, _ := env.state.NotificationTarget("webhook/chat"); chat.Waiting != want {
			t.Errorf("%s so far: %d messages, want %d", result, chat.Waiting, want)
		}
	}
}

func TestManualStepCountsAsRunningBeforeTheUpgrade(t *testing.T) {
	env := newGraphEnv(t)
	env.state.version = stateversion.Outcomes - 1
	env.mustRun(waitsAtStep + "finish 1.2 failed")
	env.wantBuild(Running, Running)
	env.mustRun("raise")
	env.wantBuild(AwaitingApproval, Failed)
}

func TestOnlyManualStepOfBuild(t *testing.T) {
	const plan = "push acme/api aaaa\nassign 1.0 n1\nfinish 1.0 passed jobs=a;steps=gone-/ship?\nassign 1.1 n1\n"
	env := newGraphEnv(t)
	env.mustRun(plan + "start 1.1 waiting=ship")
	env.wantBuild(AwaitingApproval, Skipped)
	env.mustRun("reject 1.1 step=ship\nfinish 1.1 failed cause=rejected")
	env.wantBuild(Failed, Failed)
}

func TestJobWaitsOnlyIfNoStepMayRunOrHaveFailed(t *testing.T) {
	type steps = []pipeline.Step
	manual := func(on pipeline.RunOn, needs ...int) pipeline.Step {
		return pipeline.Step{Name: "ship", When: pipeline.When{Manual: true, On: on}, Parallel: needs != nil, Needs: needs}
	}
	beside := func(needs ...int) pipeline.Step { return pipeline.Step{Parallel: true, Needs: needs} }
	for name, tt := range map[string]struct {
		steps steps
		want  bool
	}{
		"in order":            {steps{{}, manual(""), {}}, true},
		"chain of needs":      {steps{{}, beside(0), manual("", 1), beside(2)}, true},
		"two manual steps":    {steps{{}, manual("", 0), manual("", 0)}, true},
		"skipped step":        {steps{{}, {Skip: "no tag"}, manual("", 0)}, true},
		"earlier step runs":   {steps{{}, {}, manual("", 0)}, false},
		"later step runs":     {steps{{}, manual(""), beside(0)}, false},
		"after a failure":     {steps{{}, manual(pipeline.OnFailure)}, false},
		"after either result": {steps{{}, manual(pipeline.Always)}, false},
	} {
		j := Job{Status: Running, Spec: &pipeline.Job{Steps: tt.steps}, Attempts: []Attempt{{Waiting: []string{"ship"}}}}
		if got := j.awaitsStep(); got != tt.want {
			t.Errorf("%s: got %t, want %t", name, got, tt.want)
		}
	}
}

func TestRetriedJobKeepsFailureAtManualStep(t *testing.T) {
	env := newGraphEnv(t)
	env.mustRun(waitsAtStep + `approve 1.1 step=ship
		finish 1.1 failed
		push acme/api aaaa retry=1 job=1
		finish 1.2 passed
		assign 1.1 n1
		start 1.1 waiting=ship`)
	env.wantBuild(AwaitingApproval, Failed)
}
