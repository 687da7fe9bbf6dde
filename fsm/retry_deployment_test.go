package fsm

import (
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

// addStaging creates or updates an environment, and returns its name.
func (env sizingEnv) addStaging(approvers ...string) string {
	env.must(Command{SetEnvironment: &SetEnvironment{Repo: "acme/api", Name: "staging", Approvers: approvers}})
	return "staging"
}

// startDeployment approves and starts a job with automatic memory.
func (env sizingEnv) startDeployment(spec pipeline.Job) AttemptRef {
	env.t.Helper()
	spec.Environment = env.addStaging("ann")
	spec.Resources, spec.AutoMemory = autoJob.Resources, true

	id := env.queueJob(TrustProtected, spec)
	env.must(Command{DecideJob: &DecideJob{Job: id, Approve: true, By: "ann"}})
	return env.start(id)
}

// interrupt ends an attempt with o. A canceled one is stopped by a drain.
func (env sizingEnv) interrupt(ref AttemptRef, o Outcome) *Job {
	env.t.Helper()
	if o.Status == Canceled {
		env.must(Command{DrainNode: &DrainNode{Node: "n1", Drain: true, Until: time.Unix(1, 0)}})
		env.must(Command{MoveAttempt: &MoveAttempt{Ref: ref}})
	}

	env.must(Command{FinishAttempt: &FinishAttempt{Ref: ref, Outcome: o}})
	j, _ := env.Job(ref.Job)
	return j
}

var interruptions = map[string]Outcome{
	"lost":     {Status: Errored, Cause: CauseNodeLost},
	"drain":    {Status: Canceled, Cause: CauseCanceled},
	"engine":   {Status: Errored, Cause: CauseEngine},
	"pull":     {Status: Errored, Cause: CauseImagePull, Steps: []StepResult{{Status: Passed}}},
	"oom":      outOfMemory,
	"shortage": memoryShortage,
}

func TestDeploymentStartsOnce(t *testing.T) {
	const (
		before, current = stateversion.Outcomes, stateversion.SafeDefaults
		all             = "lost drain engine pull oom shortage"
	)
	workflow, plain := workflowJob("ci/deploy"), pipeline.Job{Name: "deploy"}
	rerun, resume := plain, plain
	rerun.ExplicitRerun = true
	resume.OnNodeLoss = pipeline.NodeLossResume
	retrying := func(n int, when ...pipeline.Class) pipeline.Job {
		return pipeline.Job{Name: "deploy", Retry: &pipeline.Retry{Max: n, When: when}}
	}
	exitCode, exitCodeOrOOM := retrying(1), retrying(1, pipeline.ClassFailure, pipeline.ClassOOM)
	exitCode.Retry.ExitCodes, exitCodeOrOOM.Retry.ExitCodes = []int{75}, []int{75}

	for name, c := range map[string]struct {
		spec              pipeline.Job
		createdAt, runsAt uint
		rerunAfter        string
	}{
		"workflow":                     {workflow, current, current, ""},
		"workflow, old environment":    {workflow, before, current, ""},
		"workflow, old version":        {workflow, before, before, all},
		"narwhal.yml":                  {plain, current, current, ""},
		"narwhal.yml, old environment": {plain, before, current, all},
		"rerun":                        {rerun, current, current, "lost drain shortage"},
		"resume":                       {resume, current, current, "lost drain shortage"},
		"retry: 0":                     {retrying(0), current, current, ""},
		"retry: 1":                     {retrying(1), current, current, "lost drain pull oom shortage"},
		"retry after oom":              {retrying(1, pipeline.ClassOOM), current, current, "oom"},
		"exit code":                    {exitCode, current, current, ""},
		"exit code or oom":             {exitCodeOrOOM, current, current, "oom"},
	} {
		for cause, o := range interruptions {
			env := newSizingEnv(t).raisedTo(c.createdAt)
			env.addStaging()
			j := env.interrupt(env.raisedTo(c.runsAt).startDeployment(c.spec), o)

			if (j.Status == Queued) != strings.Contains(c.rerunAfter, cause) {
				t.Errorf("%s, %s: the job is %s: %s", name, cause, j.Status, j.Message)
			}
			if j.FailsOnNodeLoss() == strings.Contains(c.rerunAfter, "lost") {
				t.Errorf("%s: FailsOnNodeLoss = %t", name, j.FailsOnNodeLoss())
			}
			if j.Exclusive() {
				t.Errorf("%s: the job is exclusive, so it would stop without a leader", name)
			}
		}
	}
}

func TestDeploymentIsRetriedForItsExitCode(t *testing.T) {
	env := newSizingEnv(t).raisedTo(stateversion.SafeDefaults)
	ref := env.startDeployment(pipeline.Job{Name: "deploy", Retry: &pipeline.Retry{Max: 1, ExitCodes: []int{75}}})

	if j := env.interrupt(ref, Outcome{Status: Failed, Cause: CauseFailure, ExitCode: 75}); j.Status != Queued {
		t.Errorf("the job is %s: %s", j.Status, j.Message)
	}
}

func TestDeploymentWithoutAStepKeepsItsApproval(t *testing.T) {
	for _, o := range []Outcome{
		{Status: Errored, Cause: CauseNodeLost, Unstarted: true},
		{Status: Canceled, Cause: CauseCanceled, Unstarted: true},
		{Status: Errored, Cause: CauseEngine, Unstarted: true},
		{Status: Errored, Cause: CauseCheckout},
		{Status: Errored, Cause: CauseImagePull},
	} {
		env := newSizingEnv(t).raisedTo(stateversion.SafeDefaults)
		if j := env.interrupt(env.startDeployment(workflowJob("ci/deploy")), o); j.Status != Queued {
			t.Errorf("%s: the job is %s: %s", o.Cause, j.Status, j.Message)
		}
	}
}

func TestDeploymentStartsOnceAcrossAnUpgrade(t *testing.T) {
	for cause, o := range interruptions {
		for _, endsAt := range []uint{stateversion.Outcomes, stateversion.SafeDefaults} {
			env := newSizingEnv(t).raisedTo(stateversion.Outcomes)
			ref := env.startDeployment(workflowJob("ci/deploy"))
			env.raisedTo(endsAt).interrupt(ref, o)

			j, _ := env.raisedTo(stateversion.SafeDefaults).Job(ref.Job)
			if !j.hasFailed() || !strings.Contains(j.Message, "narwhal retry "+j.ID.String()) {
				t.Errorf("%s at version %d: the job is %s: %s", cause, endsAt, j.Status, j.Message)
			}
		}
	}
}

func TestLostDeploymentMayStillBeRunning(t *testing.T) {
	for name, mayRun := range map[string]bool{"silent": true, "removed": true, "reported": false, "unknown": false} {
		env := newSizingEnv(t).raisedTo(stateversion.SafeDefaults)
		ref := env.startDeployment(workflowJob("ci/deploy"))
		env.must(map[string]Command{
			"silent":   {LoseAttempt: &LoseAttempt{Ref: ref, Message: "no heartbeat"}},
			"removed":  {RemoveDeadNode: &RemoveDeadNode{Node: "n1"}},
			"reported": {FinishAttempt: &FinishAttempt{Ref: ref, Outcome: interruptions["lost"]}},
			"unknown":  {LoseAttempt: &LoseAttempt{Ref: ref, NeverStarted: true}},
		}[name])

		j, _ := env.Job(ref.Job)
		if j.Status != Errored || strings.Contains(j.Message, "may still be running") != mayRun {
			t.Errorf("%s: the job is %s: %s", name, j.Status, j.Message)
		}
	}
}

func TestExpiredArtifactsRepeatNoDeployment(t *testing.T) {
	after := func(name string, needs ...string) pipeline.Job {
		return pipeline.Job{Name: name, Needs: needs, Environment: "production"}
	}
	jobs := []pipeline.Job{{Name: "build"}, after("api", "build"), after("web", "build", "api"), {Name: "lint"}}

	for _, tt := range []struct {
		failed, retried uint32
		want            []Status
	}{
		{failed: 4, want: []Status{Passed, Passed, Passed, Queued}},
		{failed: 3, want: []Status{Queued, Passed, Blocked, Passed}},
		{retried: 3, want: []Status{Queued, Passed, Blocked, Passed}},
	} {
		env := newRollbackEnv(t, StateVersion)
		id := env.push("main", "a", jobs...).Build
		for seq := uint32(1); seq <= 4; seq++ {
			o := Outcome{Status: Passed, Artifacts: &Artifacts{Files: 1, ExpireAt: time.Unix(0, 0)}}
			if seq == tt.failed {
				o = Outcome{Status: Failed}
			}
			env.must(Command{FinishAttempt: &FinishAttempt{Ref: env.start(JobID{Build: id, Seq: seq}), Outcome: o}})
		}

		b, _ := env.Build(id)
		retry := env.retry(b, func(c *AddBuild) { c.Failed, c.RetryJob = tt.failed != 0, tt.retried })
		env.wantJobs(env.must(retry).Build, tt.want...)
	}
}
