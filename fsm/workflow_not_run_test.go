package fsm

import (
	"maps"
	"testing"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

func onWindows(j *pipeline.Job) { j.Workflow.NotRun = "no Windows" }

func asPlaceholder(j *pipeline.Job) { j.Deferred = &pipeline.Deferred{Job: j.Name} }

func TestDependentOfJobThatIsNotRunHere(t *testing.T) {
	runsIf := func(s jobspec.States) func(*pipeline.Job) { return func(j *pipeline.Job) { j.Workflow.RunsIf = s } }
	for name, c := range map[string]struct {
		change             func(*pipeline.Job)
		job, status, build Status
		notRun             int
	}{
		"no condition":      {runsIf(jobspec.Succeeded), Errored, Errored, Errored, 1},
		"always":            {runsAlways, Errored, Errored, Errored, 1},
		"after a failure":   {runsIf(jobspec.Failed), Errored, Errored, Errored, 1},
		"placeholder":       {asPlaceholder, Errored, Errored, Errored, 1},
		"continue-on-error": {func(j *pipeline.Job) { j.AllowFailure, j.AllowErrors = true, true }, Errored, Errored, Errored, 1},
		"not reached":       {runsIf(jobspec.Canceled), Skipped, Skipped, Passed, 1},
		"left out too":      {onWindows, Skipped, "", Passed, 2},
		"regardless":        {func(j *pipeline.Job) { j.Workflow.RunsRegardless = true }, Queued, Queued, Running, 1},
	} {
		t.Run(name, func(t *testing.T) {
			env, _ := newStatusEnv(t)
			env.planPush("", "a", workflowJob("ci/linux"), workflowJob("ci/windows", onWindows, afterJobs("ci/linux")),
				workflowJob("ci/ship", afterJobs("ci/linux", "ci/windows"), c.change))
			env.run(JobID{Build: 1, Seq: 1}, Passed)

			env.wantJobs(1, Passed, Skipped, c.job)
			if b, _ := env.Build(1); b.Status != c.build || b.NotRunHere != c.notRun {
				t.Errorf("the build is %s, with %d jobs not run here", b.Status, b.NotRunHere)
			}
			if got := env.workflowStatuses(); got["windows"] != "" || got["ship"] != c.status {
				t.Errorf("the statuses are %v", got)
			}
		})
	}
}

func TestPlaceholderThatIsNotRunHereLeavesNoStatus(t *testing.T) {
	env, _ := newStatusEnv(t)
	env.planPush("", "a", workflowJob("ci/linux"),
		workflowJob("ci/test", asPlaceholder, func(j *pipeline.Job) { j.Workflow.MayNotRun = true }))
	plan := &pipeline.Pipeline{FollowUp: true, Jobs: []pipeline.Job{workflowJob("ci/test", onWindows)}}
	env.must(Command{FinishAttempt: &FinishAttempt{
		Ref: env.start(JobID{Build: 1, Seq: 2}), Outcome: Outcome{Status: Passed, Plan: plan},
	}})

	if got := env.workflowStatuses(); !maps.Equal(got, map[string]Status{"linux": Queued}) {
		t.Errorf("the statuses are %v", got)
	}
}

func TestRetryCountsJobsThatAreNotRunHere(t *testing.T) {
	env := newGrantEnv(t)
	b := env.planPush("", "a", workflowJob("ci/linux"), workflowJob("ci/windows", onWindows))
	env.run(JobID{Build: 1, Seq: 1}, Failed)
	env.must(env.retry(b, func(a *AddBuild) { a.RetryJob = 1 }))
	env.run(JobID{Build: 2, Seq: 1}, Passed)

	if retry, _ := env.Build(2); retry.Status != Passed || retry.NotRunHere != 1 {
		t.Errorf("the retry is %s, with %d jobs not run here", retry.Status, retry.NotRunHere)
	}
}

func TestOnlyOlderRepositoriesAcceptAPartOfAMatrix(t *testing.T) {
	inMatrix := func(j *pipeline.Job) { j.Of, j.Workflow.Key = "ci/test", "test" }
	for addedAt, want := range map[uint]Status{
		stateversion.Replacement: Queued, stateversion.Outcomes: Queued, stateversion.SafeDefaults: Errored,
	} {
		env := trustEnv{newRepoEnv(t, addedAt)}
		env.must(request(EventPush, topicRef, nil))
		env.must(Command{RaiseVersion: &RaiseVersion{Version: StateVersion}})

		b := env.planPush("", "a", workflowJob("ci/test (1)", inMatrix), workflowJob("ci/test (2)", inMatrix, onWindows),
			workflowJob("ci/ship", afterJobs("ci/test (1)", "ci/test (2)")))
		env.run(JobID{Build: b.ID, Seq: 1}, Passed)
		env.wantJobs(b.ID, Passed, Skipped, want)
	}
}

func TestNoSuccessUnderTheNameOfAJobThatIsNotRunHere(t *testing.T) {
	env, _ := newStatusEnv(t)
	env.planPush("", "a", workflowJob("linux/test"), workflowJob("windows/Test", onWindows))
	env.run(JobID{Build: 1, Seq: 1}, Passed)

	if got := env.workflowStatuses(); !maps.Equal(got, map[string]Status{"test [narwhal]": Passed}) {
		t.Errorf("the statuses are %v", got)
	}
}

func TestRefusedJobStartsNoFailureHandler(t *testing.T) {
	env, _ := newStatusEnv(t)
	env.planPush("", "a", workflowJob("ci/windows", onWindows), workflowJob("ci/deploy", afterJobs("ci/windows")),
		workflowJob("ci/rollback", afterJobs("ci/deploy"), func(j *pipeline.Job) { j.Workflow.RunsIf = jobspec.Failed }))
	env.wantJobs(1, Skipped, Errored, Errored)
}

func TestLeavingOutAJobDoesNotEndItsFailure(t *testing.T) {
	for first, want := range map[Status]Status{Failed: Failed, Errored: Passed} {
		forge, statuses := newDeployingForgeEnv(t)
		env := forge.trustEnv
		b, j := env.plan(request(EventPush, mainRef, nil), atHead, workflowJob("ci/test"))
		env.run(j.ID, first)

		_, j = env.plan(env.retry(b, nil), atHead, workflowJob("ci/lint"), workflowJob("ci/test", onWindows))
		env.run(j.ID, Passed)
		if got := statuses()[""]; got != want {
			t.Errorf("after a job that was %s, the status is %s, want %s", first, got, want)
		}
	}
}

func TestWorkflowRunNeedsTheJobsThatAreNotRunHere(t *testing.T) {
	for regardless, want := range map[bool]Status{false: Errored, true: Queued} {
		env := trustEnv{newRepoEnv(t, StateVersion)}
		ci := env.planAsking(pushOfCommit("", "a"), "workflow_run",
			workflowJob("ci/linux"), workflowJob("ci/windows", onWindows))
		env.run(JobID{Build: ci.ID, Seq: 1}, Passed)

		next := env.newest().ID
		ship := workflowJob("cd/ship", func(j *pipeline.Job) { j.Workflow.RunsRegardless = regardless })
		own := pipeline.Job{Name: "ship", RunsRegardless: regardless}
		env.finishPlan(next, Outcome{Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{ship, own}}})
		env.wantJobs(next, want, want)
	}
}

func withoutPages(j *pipeline.Job) { j.Workflow.MissingActions = []string{"actions/deploy-pages"} }

func TestJobThatEndsAtAMissingAction(t *testing.T) {
	env, _ := newStatusEnv(t)
	inPages := func(j *pipeline.Job) { j.Environment = pagesEnvironment }
	b := env.planPush("", "a", workflowJob("ci/site", withoutPages, inPages), workflowJob("ci/announce", afterJobs("ci/site")))
	env.run(JobID{Build: 1, Seq: 1}, Failed)
	if got := env.workflowStatuses(); got["site [narwhal]"] != Failed || got["site"] != "" {
		t.Errorf("after a failure, the statuses are %v", got)
	}

	env.must(env.retry(b, func(a *AddBuild) { a.RetryJob = 1 }))
	env.must(Command{FinishAttempt: &FinishAttempt{
		Ref: env.start(JobID{Build: 2, Seq: 1}), Outcome: Outcome{Status: Passed, Cause: CauseNotRunHere},
	}})

	env.wantJobs(2, Passed, Errored)
	if got := env.workflowStatuses(); got["site [narwhal]"] != Passed || got["site"] != "" {
		t.Errorf("after the retry, the statuses are %v", got)
	}
}

func TestPartOfAJobHasNoStatusUnderThePlainName(t *testing.T) {
	env, _ := newStatusEnv(t)
	env.planPush("", "a", workflowJob("ci/site", asPlaceholder, func(j *pipeline.Job) { j.Workflow.MayNotRun = true }))
	plan := &pipeline.Pipeline{FollowUp: true, Jobs: []pipeline.Job{workflowJob("ci/site", withoutPages)}}
	env.must(Command{FinishAttempt: &FinishAttempt{
		Ref: env.start(JobID{Build: 1, Seq: 1}), Outcome: Outcome{Status: Passed, Plan: plan},
	}})
	env.run(JobID{Build: 1, Seq: 2}, Passed)

	if got := env.workflowStatuses(); !maps.Equal(got, map[string]Status{"site [narwhal]": Passed}) {
		t.Errorf("the statuses are %v", got)
	}
}
