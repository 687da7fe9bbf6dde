package fsm

import (
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

// triggered describes the job that starts a build of acme/deploy, and that build.
type triggered struct {
	trigger, job pipeline.Job
	events       string // that the build's file asks for
}

// passTriggering passes the first job of b, which is a trigger, and returns after the build that it starts has passed.
func (env trustEnv) passTriggering(b *Build, t triggered) {
	env.t.Helper()
	_, trigger := env.first(b.ID)
	downstream := env.trigger(trigger, mainRef).Downstream

	env.finishPlan(downstream, Outcome{Plan: planAskingFor(t.events, t.job)})
	env.run(JobID{Build: downstream, Seq: 1}, Passed)
}

func TestRollbackOfOneTriggerBeforeARun(t *testing.T) {
	staging := changed(triggersDeploy, func(j *pipeline.Job) { j.Environment = "staging" })
	for name, tt := range map[string]struct {
		triggered
		want Status // of the deployment that follows the run
	}{
		"it waits for tests":              {triggered{triggersDeploy, runsTests, ""}, Queued},
		"it has an environment":           {triggered{staging, runsTests, ""}, Canceled},
		"its build deploys":               {triggered{triggersDeploy, deploys, ""}, Canceled},
		"a deployment may follow its run": {triggered{triggersDeploy, runsTests, "workflow_run"}, Canceled},
	} {
		t.Run(name, func(t *testing.T) {
			env := newTriggerEnv(t, "acme/api")
			env.must(Command{RaiseVersion: &RaiseVersion{Version: StateVersion}})
			env.must(setProduction(nil))
			env.must(Command{SetEnvironment: &SetEnvironment{Repo: "acme/api", Name: "staging", By: "ann"}})
			if tt.job.Environment != "" {
				env.must(Command{SetEnvironment: &SetEnvironment{Repo: "acme/deploy", Name: "production", By: "ann"}})
			}

			branch := linearBranch{"a", "b"}
			first := env.planAsking(pushOfCommit("", "a"), "workflow_run", tt.trigger, runsTests)
			env.passTriggering(first, tt.triggered)
			env.run(JobID{Build: first.ID, Seq: 2}, Passed)
			env.passCreating(env.planFollower(branch[:1], deploys))

			env.passCreating(env.planAsking(pushOfCommit("a", "b"), "workflow_run", runsTests))
			env.passCreating(env.planFollower(branch, deploys))

			rollback := retryOfBuild(first, true)
			rollback.AddBuild.RetryJob = 1
			env.must(rollback)
			env.passTriggering(env.newest(), tt.triggered)

			b := env.planFollower(branch, deploys)
			if tt.want == Canceled {
				env.wantRefusedBuild(b)
				return
			}

			env.wantCommit(b, "a")
			env.wantJobs(b.ID, tt.want)
		})
	}
}
