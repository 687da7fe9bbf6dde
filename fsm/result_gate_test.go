package fsm

import (
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func TestCheckDoesNotPassBySkippingAFailedDependency(t *testing.T) {
	unit, check := workflowJob("ci/unit"), workflowJob("ci/check", afterJobs("ci/unit"), runsAlways)
	skipped := changed(unit, func(j *pipeline.Job) { j.Skip = "if" })
	waived := changed(skipped, func(j *pipeline.Job) { j.Waived = true })
	firstUnit, firstCheck := JobID{Build: 1, Seq: 1}, JobID{Build: 1, Seq: 2}

	open := func(t *testing.T, jobs ...pipeline.Job) trustEnv {
		env, _ := newStatusEnv(t)
		env.planAsking(openPull(false), "pull_request", jobs...)
		return env
	}

	t.Run("failed dependency", func(t *testing.T) {
		env := open(t, unit, check)
		env.run(firstUnit, Failed)
		env.run(firstCheck, Failed)

		env.run(env.label(check, skipped), Passed)
		env.wantPullStatuses(Failed, Failed)

		env.run(env.label(check, waived), Passed)
		env.wantPullStatuses(Passed, Passed)
	})

	t.Run("passed dependency", func(t *testing.T) {
		env := open(t, unit, check)
		env.run(firstUnit, Passed)
		env.run(firstCheck, Failed)

		env.run(env.label(check, skipped), Passed)
		env.wantPullStatuses(Passed, Passed)
	})

	t.Run("dependency that is canceled later", func(t *testing.T) {
		env := open(t, unit, check)
		env.run(env.label(check, skipped), Passed)

		env.must(Command{CancelJob: &CancelJob{Job: firstCheck, By: "ann"}})
		env.must(Command{CancelJob: &CancelJob{Job: firstUnit, By: "ann"}})
		env.wantPullStatuses(Canceled, Canceled)
	})

	t.Run("label that replaces another", func(t *testing.T) {
		env := open(t, unit, check)
		env.must(Command{CancelJob: &CancelJob{Job: env.label(check, skipped), By: "ann"}})
		last := env.label(check, skipped)
		env.run(last, Passed)

		for n := range values(env.notifications) {
			if n.Job == nil && !n.Comment && n.Build.Commit.Activity != nil && n.Build.Result() == Canceled {
				t.Errorf("the status of the labels is canceled after job %s has passed", last)
			}
		}
	})

	t.Run("dependency that fails for a label", func(t *testing.T) {
		env := open(t, skipped, check)
		labeled := env.label(unit, check)
		env.run(labeled, Failed)
		env.run(JobID{Build: labeled.Build, Seq: 2}, Failed)

		env.run(firstCheck, Passed)
		env.wantPullStatuses(Failed, Failed)
	})
}
