package fsm

import (
	"testing"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

func TestUnrelatedPushLeavesChangesToTheRunThatAwaitsApproval(t *testing.T) {
	matched := func(j *pipeline.Job) { j.Changes.Paths = []string{"src/main.go"} }
	for approve, want := range map[bool]bool{true: false, false: true} {
		env := newRollbackEnv(t, StateVersion)
		env.must(setProduction(nil, "ann"))
		env.planPush("", "a", workflowJob("ci/staging", matched),
			workflowJob("ci/production", matched, afterJobs("ci/staging"), func(j *pipeline.Job) { j.Environment = "production" }),
			workflowJob("ci/undo", matched, afterJobs("ci/production"), func(j *pipeline.Job) { j.Workflow.RunsIf = jobspec.Canceled }))
		env.run(JobID{Build: 1, Seq: 1}, Passed)

		startsWorkflow := func(previous, sha string) (starts bool) {
			b, _ := env.Build(env.must(pushOfCommit(previous, sha)).Build)
			_, _, _, pending := env.PathChanges(b, env.job(JobID{Build: b.ID}))
			for _, c := range pending {
				starts = starts || len(c.Paths) > 0
			}

			env.finishPlan(b.ID, Outcome{NoPipeline: true, Plan: &pipeline.Pipeline{}})
			return starts
		}
		if startsWorkflow("a", "b") || startsWorkflow("b", "c") {
			t.Fatal("a push starts the workflow while it awaits approval")
		}

		production := JobID{Build: 1, Seq: 2}
		env.must(Command{DecideJob: &DecideJob{Job: production, Approve: approve, By: "ann"}})
		if approve {
			env.run(production, Passed)
		}
		if got := startsWorkflow("c", "d"); got != want {
			t.Errorf("approved %t: the next push starts the workflow: %t", approve, got)
		}
	}
}
