package fsm

import (
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func TestJobThatIsSkippedAfterACancellationSendsNoSuccess(t *testing.T) {
	env, _ := newStatusEnv(t)
	env.planPush("", "a", workflowJob("ci/test"), workflowJob("ci/gate", afterJobs("ci/test"), runsAlways, asPlaceholder))
	env.must(Command{CancelJob: &CancelJob{Job: JobID{Build: 1, Seq: 1}, By: "ann"}})

	skipped := workflowJob("ci/gate", func(j *pipeline.Job) { j.Skip = "its condition is false" })
	o := Outcome{Status: Passed, Plan: &pipeline.Pipeline{FollowUp: true, Jobs: []pipeline.Job{skipped}}}
	env.must(Command{FinishAttempt: &FinishAttempt{Ref: env.start(JobID{Build: 1, Seq: 2}), Outcome: o}})

	if got := env.workflowStatuses()["gate"]; got != Canceled {
		t.Errorf("the status is %s", got)
	}
}

func TestSkipForAnotherBaseEndsTheFailureOfAWorkflowJob(t *testing.T) {
	for base, want := range map[string]Status{"main": Failed, "train": Skipped} {
		env, _ := newStatusEnv(t)
		pull := func(key, base string) Command {
			return request(EventPullRequest, "refs/pull/1/head", func(a *AddBuild) {
				a.Key = key
				a.Commit.PullRequest = 1
				a.Commit.Base = base
			})
		}

		_, j := env.plan(pull("first", "main"), atHead, workflowJob("ci/squash"))
		env.run(j.ID, Failed)
		env.plan(pull("second", base), atHead, workflowJob("ci/squash", func(j *pipeline.Job) { j.Skip = "its condition is false" }))

		if got := env.workflowStatuses()["squash"]; got != want {
			t.Errorf("with the base %s, the status is %s, want %s", base, got, want)
		}
	}
}
