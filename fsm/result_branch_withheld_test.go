package fsm

import (
	"testing"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// The retry has stored the skipped job, but not the one before it, when it decides whether the deployment can run.
func TestRetryOfAJobWhoseSkippedDependencyIsDeclaredLater(t *testing.T) {
	deploy := workflowJob("ci/deploy", afterJobs("ci/test"), func(j *pipeline.Job) {
		j.Workflow.RunsIf = jobspec.Succeeded | jobspec.Skipped
		j.Changes = pipeline.Changes{All: true, Unrelated: true}
	})
	smoke := workflowJob("ci/smoke", afterJobs("ci/deploy"))
	later := workflowJob("ci/test", asPlaceholder)
	skipped := &pipeline.Pipeline{FollowUp: true, Jobs: []pipeline.Job{workflowJob("ci/test", func(j *pipeline.Job) { j.Skip = "if" })}}

	env := newRollbackEnv(t, StateVersion)
	b := env.planPush("", "a", deploy, smoke, later).ID
	plan := env.start(JobID{Build: b, Seq: 3})
	env.must(Command{FinishAttempt: &FinishAttempt{Ref: plan, Outcome: Outcome{Status: Passed, Plan: skipped}}})

	failed := JobID{Build: b, Seq: 1}
	env.run(failed, Failed)
	env.wantStatus(JobID{Build: env.must(env.retryJob(failed, false)).Build, Seq: 1}, Queued)
}
