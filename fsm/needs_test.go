package fsm

import (
	"testing"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

func (env *scriptEnv) wantStatuses(want map[string]Status) {
	env.t.Helper()
	for id, status := range want {
		if j, _ := env.state.Job(env.job(id)); j.Status != status {
			env.t.Errorf("%s; want %s", jobLine(j), status)
		}
	}
}

// State version 10 ignores the dependencies of a skipped job. After the upgrade, a job that it has held too early
// cannot be approved.
func TestUpgradeAppliesInheritedNeeds(t *testing.T) {
	env := newGraphEnv(t)
	env.state.version = stateversion.Outcomes - 1
	env.mustRun("push acme/api aaaa\nassign 1.0 n1\nfinish 1.0 passed jobs=test,lint,m:test;skip=tag,n:lint;skip=tag," +
		"deploy:m;optional=m;manual,docs:n;optional=n;manual\nassign 1.1 n1\nfinish 1.1 failed cause=failure")
	env.wantStatuses(map[string]Status{"1.5": Held, "1.6": Held})
	env.mustRun("raise")
	env.wantStatuses(map[string]Status{"1.5": Canceled, "1.6": Blocked})
	env.mustRun("assign 1.2 n1\nfinish 1.2 passed")
	env.wantStatuses(map[string]Status{"1.6": Held})
}

// In state version 11, a canceled dependency does not make cancelled() true.
func TestUpgradeEndsJobHeldAfterCanceledNeed(t *testing.T) {
	env := newTrustEnv(t)
	env.must(Command{RaiseVersion: &RaiseVersion{Version: stateversion.Outcomes}})
	deploy := workflowJob("ci/deploy", afterJobs("ci/test"))
	deploy.Workflow.RunsIf |= jobspec.Skipped
	deploy.When.Manual = true

	env.planPush("", "a", workflowJob("ci/test"), deploy)
	env.must(Command{CancelJob: &CancelJob{Job: JobID{Build: 1, Seq: 1}, By: "ann"}})
	env.wantJobs(1, Canceled, Held)

	env.must(Command{RaiseVersion: &RaiseVersion{Version: stateversion.SafeDefaults}})
	env.wantJobs(1, Canceled, Skipped)
}
