package fsm

import (
	"maps"
	"testing"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/pipeline"
)

// wantPullStatuses checks the statuses of the pull request's own build and of the job "check".
func (env trustEnv) wantPullStatuses(build, check Status) {
	env.t.Helper()
	got := map[string]Status{"check": env.workflowStatuses()["check"]}
	for n := range values(env.notifications) {
		if n.Job == nil && !n.Comment && n.Build.Commit.Activity == nil {
			got["build"] = n.Build.Result()
		}
	}

	if want := map[string]Status{"build": build, "check": check}; !maps.Equal(got, want) {
		env.t.Errorf("the statuses are %v, want %v", got, want)
	}
}

func (env trustEnv) label(jobs ...pipeline.Job) JobID {
	env.t.Helper()
	return JobID{Build: env.planAsking(env.activityOf(EventPullRequest, activity.Labeled), "", jobs...).ID, Seq: 1}
}

func TestLaterEventEndsFailureOfPullRequest(t *testing.T) {
	check, unit := workflowJob("labels/check"), workflowJob("ci/unit")
	skipped := workflowJob("labels/check", func(j *pipeline.Job) { j.Skip = "if" })
	waived := changed(skipped, func(j *pipeline.Job) { j.Waived = true })
	dependent := workflowJob("labels/next", afterJobs("labels/check"))
	first, second := JobID{Build: 1, Seq: 1}, JobID{Build: 1, Seq: 2}

	open := func(t *testing.T, jobs ...pipeline.Job) trustEnv {
		env, _ := newStatusEnv(t)
		env.planAsking(openPull(false), "pull_request", jobs...)
		return env
	}

	t.Run("skip", func(t *testing.T) {
		env := open(t, check, dependent)
		env.run(first, Failed)
		env.label(skipped, dependent)
		env.wantPullStatuses(Failed, Failed)

		env.label(waived, dependent)
		env.wantPullStatuses(Skipped, Skipped)

		env.label(skipped, dependent) // the label is gone
		env.wantPullStatuses(Failed, Failed)
	})

	t.Run("pass", func(t *testing.T) {
		env := open(t, check)
		env.run(first, Failed)
		env.run(env.label(check), Passed)
		env.wantPullStatuses(Passed, Passed)

		env.run(env.label(check), Failed)
		env.wantPullStatuses(Failed, Failed)
	})

	t.Run("failure in an activity", func(t *testing.T) {
		env := open(t, skipped, unit)
		env.run(second, Passed)
		env.run(env.label(check), Failed)
		env.label(waived)
		env.wantPullStatuses(Passed, Skipped)
	})

	t.Run("job that was skipped for a draft", func(t *testing.T) {
		env := open(t, skipped, unit)
		env.run(second, Passed)

		ready := env.label(check)
		env.wantPullStatuses(Running, Queued)
		env.run(ready, Failed)
		env.wantPullStatuses(Failed, Failed)

		env.run(env.label(check), Passed)
		env.wantPullStatuses(Passed, Passed)
	})

	t.Run("cancellation after a draft", func(t *testing.T) {
		env := open(t, skipped, unit)
		env.run(second, Passed)

		env.must(Command{CancelBuild: &CancelBuild{Build: env.label(check).Build, By: "ann"}})
		env.wantPullStatuses(Canceled, Canceled)
		env.label(skipped)
		env.wantPullStatuses(Canceled, Canceled)

		again := env.label(check)
		env.wantPullStatuses(Running, Queued)
		env.run(again, Passed)
		env.wantPullStatuses(Passed, Passed)
	})

	t.Run("cancellation after a later pass", func(t *testing.T) {
		env := open(t, skipped, unit)
		env.run(second, Passed)

		replaced := env.label(check)
		env.run(env.label(check), Passed)
		env.must(Command{CancelJob: &CancelJob{Job: replaced, By: "ann"}})
		env.wantPullStatuses(Passed, Passed)
	})

	t.Run("cancellation before a draft", func(t *testing.T) {
		env := open(t, skipped, unit)
		env.run(second, Passed)

		env.must(Command{CancelJob: &CancelJob{Job: env.label(check), By: "ann"}})
		env.label(waived)
		env.wantPullStatuses(Passed, Skipped)
	})

	t.Run("cancellation after a pass", func(t *testing.T) {
		env := open(t, check)
		env.run(first, Passed)

		env.must(Command{CancelJob: &CancelJob{Job: env.label(check), By: "ann"}})
		env.wantPullStatuses(Passed, Passed)
	})

	t.Run("failure after a pass", func(t *testing.T) {
		env := open(t, check)
		env.run(first, Passed)
		env.run(env.label(check), Failed)
		env.wantPullStatuses(Failed, Failed)
	})

	t.Run("late failure", func(t *testing.T) {
		env := open(t, check, unit)
		env.label(waived)
		env.run(first, Failed)
		env.run(second, Passed)
		env.wantPullStatuses(Passed, Skipped)
	})

	t.Run("other failure in an unfinished build", func(t *testing.T) {
		env := open(t, check, unit)
		env.run(first, Failed)
		env.label(waived)
		env.run(second, Failed)
		env.wantPullStatuses(Failed, Skipped)
	})
}
