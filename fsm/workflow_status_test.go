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
