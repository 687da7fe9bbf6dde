package fsm

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// wantGateWait checks that a queued job waits with a reason that contains want, or does not wait if want is empty.
func (env rollbackEnv) wantGateWait(id JobID, want string) {
	env.t.Helper()
	env.wantStatus(id, Queued)
	if got := env.WorkflowWait(env.job(id)); !strings.Contains(got, want) || want == "" && got != "" {
		env.t.Errorf("job %s has the reason %q, want %q", id, got, want)
	}
}

// pushSequence plans a matrix with max-parallel: 1, whose first combination needs an approval.
func pushSequence(t *testing.T, failFast bool) (env rollbackEnv, first, second JobID) {
	env = newRollbackEnv(t, StateVersion)
	env.must(setProduction(nil, "ann"))

	spec := &jobspec.Spec{File: "ci.yml", Key: "deploy", RunsIf: jobspec.Succeeded, MaxParallel: 1}
	second = env.push("main", "a",
		pipeline.Job{Name: "ci/deploy (1)", Of: "ci/deploy", Workflow: spec, FailFast: failFast, Environment: "production"},
		pipeline.Job{Name: "ci/deploy (2)", Of: "ci/deploy", Workflow: spec, FailFast: failFast},
	)
	return env, JobID{Build: second.Build, Seq: 1}, second
}

func TestHeldCombinationKeepsItsPlaceInTheMatrix(t *testing.T) {
	env, first, second := pushSequence(t, true)
	env.wantGateWait(second, "max-parallel: 1")
	if b, _ := env.Build(first.Build); b.Outcome() != AwaitingApproval || b.Result() != Skipped {
		t.Errorf("the build is %s, with the result %s", b.Outcome(), b.Result())
	}

	env.must(Command{DecideJob: &DecideJob{Job: first, Approve: true, By: "ann"}})
	env.wantGateWait(second, "max-parallel: 1")
	if b, _ := env.Build(first.Build); b.Outcome() != Running {
		t.Errorf("after the approval, the build is %s", b.Outcome())
	}

	env.run(first, Passed)
	env.wantGateWait(second, "")
}

func TestRejectedCombinationEndsTheSequence(t *testing.T) {
	for failFast, want := range map[bool]Status{true: Canceled, false: Queued} {
		env, first, second := pushSequence(t, failFast)
		env.must(Command{DecideJob: &DecideJob{Job: first, By: "ann"}})
		env.wantStatus(second, want)

		retry := env.must(env.retryJob(first, false)).Build
		env.wantStatus(JobID{Build: retry, Seq: second.Seq}, Queued)
	}
}

func TestWorkflowsOfOneBuildWaitForEachOther(t *testing.T) {
	for _, cancel := range []bool{false, true} {
		run := func(name string) pipeline.Job {
			file := name + ".yml"
			group := jobspec.Group{Name: "deploy", Holder: file, CancelInProgress: cancel}
			spec := &jobspec.Spec{File: file, Key: "deploy", RunsIf: jobspec.Succeeded, Groups: []jobspec.Group{group}}
			return pipeline.Job{Name: name + "/deploy", Workflow: spec}
		}

		env := newRollbackEnv(t, StateVersion)
		earlier := env.start(env.push("main", "a", run("web")))
		web := env.push("main", "ab", run("api"), run("web"))
		api := JobID{Build: web.Build, Seq: 1}

		env.must(Command{FinishAttempt: &FinishAttempt{Ref: earlier, Outcome: Outcome{Status: Passed}}})
		env.wantGateWait(web, "api.yml")

		env.run(api, Passed)
		env.wantGateWait(web, "")
	}
}

// heldInGroup returns a deployment that needs an approval, in a group of the job or, with ofRun, of its workflow.
func heldInGroup(ofRun, cancel bool) pipeline.Job {
	group := jobspec.Group{Name: "live", Holder: "cd/deploy", CancelInProgress: cancel}
	if ofRun {
		group.Holder = "cd.yml"
	}

	spec := &jobspec.Spec{File: "cd.yml", Key: "deploy", RunsIf: jobspec.Succeeded, Groups: []jobspec.Group{group}}
	return pipeline.Job{Name: "cd/deploy", Workflow: spec, Environment: "production"}
}

// afterTests returns a job that tests, and deploy with a dependency on it.
func afterTests(deploy pipeline.Job) []pipeline.Job {
	spec := *deploy.Workflow
	spec.Key = "test"
	deploy.Needs = []string{"cd/test"}
	return []pipeline.Job{{Name: "cd/test", Workflow: &spec}, deploy}
}

func TestCancelInProgressEndsAnOlderApproval(t *testing.T) {
	for _, ofRun := range []bool{false, true} {
		for cancel, want := range map[bool]Status{true: Canceled, false: Held} {
			env := newRollbackEnv(t, StateVersion)
			env.must(setProduction(nil, "ann"))

			older := env.push("main", "a", heldInGroup(ofRun, cancel))
			newer := env.push("main", "ab", heldInGroup(ofRun, cancel))
			env.wantStatus(older, want)
			env.wantStatus(newer, Held)
		}
	}
}

func TestCancelInProgressEndsAnApprovalThatIsReachedLate(t *testing.T) {
	env := newRollbackEnv(t, StateVersion)
	env.must(setProduction(nil, "ann"))
	older := env.push("main", "a", afterTests(heldInGroup(false, true))...)
	newer := env.push("main", "ab", heldInGroup(false, true))

	env.run(JobID{Build: older.Build, Seq: 1}, Passed)
	env.wantStatus(older, Canceled)
	env.wantStatus(newer, Held)
}

func TestRollbackDoesNotWaitForAnApproval(t *testing.T) {
	env := newRollbackEnv(t, StateVersion)
	env.must(setProduction(nil, "ann"))
	approve := func(id JobID) { env.must(Command{DecideJob: &DecideJob{Job: id, Approve: true, By: "ann"}}) }

	good := env.push("main", "a", heldInGroup(true, false))
	approve(good)
	env.run(good, Passed)
	waiting := env.push("main", "ab", afterTests(heldInGroup(true, false))...)

	rollback := JobID{Build: env.must(env.retryJob(good, true)).Build, Seq: good.Seq}
	approve(rollback)
	env.wantGateWait(rollback, "cd.yml")

	env.run(JobID{Build: waiting.Build, Seq: 1}, Passed)
	env.wantGateWait(rollback, "")

	approve(waiting)
	env.wantGateWait(waiting, "cd.yml")
}
