package fsm

import (
	"testing"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

func TestUnrelatedPushLeavesChangesToTheRunThatAwaitsApproval(t *testing.T) {
	matched := func(j *pipeline.Job) { j.Changes.Paths = []string{"src/main.go"} }
	for _, c := range []struct{ approve, readsOutputs bool }{{true, false}, {false, false}, {true, true}, {false, true}} {
		env := newRollbackEnv(t, StateVersion)
		env.must(setProduction(nil, "ann"))
		deploy := workflowJob("ci/production", func(j *pipeline.Job) { j.Environment = "production" })
		planned := changed(changed(deploy, matched), afterJobs("ci/staging"))
		if c.readsOutputs {
			planned.Deferred = &pipeline.Deferred{Job: planned.Name}
		}

		env.planPush("", "a", workflowJob("ci/staging", matched), planned,
			workflowJob("ci/undo", matched, afterJobs("ci/production"), func(j *pipeline.Job) { j.Workflow.RunsIf = jobspec.Canceled }))
		env.run(JobID{Build: 1, Seq: 1}, Passed)

		production := JobID{Build: 1, Seq: 2}
		if c.readsOutputs {
			env.followUp(production, deploy)
			production.Seq = 4
		}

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

		env.must(Command{DecideJob: &DecideJob{Job: production, Approve: c.approve, By: "ann"}})
		if c.approve {
			env.run(production, Passed)
		}
		if got := startsWorkflow("c", "d"); got == c.approve {
			t.Errorf("%+v: the next push starts the workflow: %t", c, got)
		}
	}
}

// followUp lets a placeholder add jobs.
func (env rollbackEnv) followUp(id JobID, jobs ...pipeline.Job) {
	env.t.Helper()
	plan := &pipeline.Pipeline{Jobs: jobs, FollowUp: true}
	env.must(Command{FinishAttempt: &FinishAttempt{Ref: env.start(id), Outcome: Outcome{Status: Passed, Plan: plan}}})
}
