package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func withPlanError(j *pipeline.Job) { j.Workflow.Failure = "a setting forbids it" }

func onlyFailedJobs(a *AddBuild) { a.Failed = true }

// passPlan ends a plan job with these jobs.
func (env trustEnv) passPlan(id JobID, jobs ...pipeline.Job) {
	plan := &pipeline.Pipeline{FollowUp: id.Seq != 0, Jobs: jobs}
	env.must(Command{FinishAttempt: &FinishAttempt{Ref: env.start(id), Outcome: Outcome{Status: Passed, Plan: plan}}})
}

// describeJobs returns the name, the status and the dependencies of each job.
func (env trustEnv) describeJobs(build BuildID) string {
	var all []string
	for j := range env.Jobs(build) {
		all = append(all, fmt.Sprint(strings.TrimPrefix(j.Name, "ci/"), " ", j.Status, " ", j.Needs))
	}
	return strings.Join(all[1:], "; ")
}

func TestRetryPlansAgain(t *testing.T) {
	type jobs = []pipeline.Job
	job := workflowJob
	for name, c := range map[string]struct {
		before, after jobs
		retryJob      uint32
		want          string
	}{
		"one job": {
			before: jobs{job("ci/a", withPlanError, afterJobs("ci/deploy"))},
			after:  jobs{job("ci/a", afterJobs("ci/deploy")), job("other/deploy")},
			want:   "a queued [1]",
		},
		"a call gets its jobs": {
			before: jobs{job("ci/z", afterJobs("ci/c")), job("ci/c", withPlanError)},
			after:  jobs{job("ci/z", afterJobs("ci/c/a", "ci/c/b")), job("ci/c/a"), job("ci/c/b", afterJobs("ci/c/a"))},
			want:   "z blocked [3 4]; c/a queued []; c/b blocked [3]",
		},
		"a call is left out": {
			before: jobs{job("ci/c/a", withPlanError), job("ci/c/b", afterJobs("ci/c/a"))},
			after:  jobs{job("ci/c", onWindows)},
			want:   "c skipped []",
		},
		"the new plan lacks the job": {
			before: jobs{job("ci/a", withPlanError)},
			want:   "a errored []",
		},
		"a retry of one job keeps the other error": {
			before:   jobs{job("ci/a", withPlanError), job("ci/b", withPlanError)},
			after:    jobs{job("ci/a"), job("ci/b")},
			retryJob: 3,
			want:     "a errored []; b queued []",
		},
	} {
		t.Run(name, func(t *testing.T) {
			env := newGrantEnv(t)
			b := env.planPush("", "a", append(jobs{job("ci/deploy")}, c.before...)...)
			env.run(JobID{Build: 1, Seq: 1}, Passed)

			env.must(env.retry(b, func(a *AddBuild) { a.Failed, a.RetryJob = c.retryJob == 0, c.retryJob }))
			env.passPlan(JobID{Build: 2}, append(jobs{job("ci/deploy")}, c.after...)...)

			if got, want := env.describeJobs(2), "deploy passed []; "+c.want; got != want {
				t.Errorf("got  %s\nwant %s", got, want)
			}
		})
	}
}

func TestRetryPlansPlaceholderAgainUnlessAJobHasPassed(t *testing.T) {
	env := newGrantEnv(t)
	b := env.planPush("", "a", workflowJob("ci/test", asPlaceholder))
	env.passPlan(JobID{Build: 1, Seq: 1}, workflowJob("ci/test (1)", withPlanError))

	env.must(env.retry(b, onlyFailedJobs))
	env.passPlan(JobID{Build: 2}, workflowJob("ci/test", asPlaceholder))
	env.passPlan(JobID{Build: 2, Seq: 1}, workflowJob("ci/test (1)"), workflowJob("ci/test (2)", withPlanError))
	env.run(JobID{Build: 2, Seq: 2}, Passed)

	b, _ = env.Build(2)
	env.must(env.retry(b, onlyFailedJobs))
	env.wantJobs(3, Passed, Passed, Errored)
	if j, _ := env.Job(JobID{Build: 3, Seq: 3}); !strings.Contains(j.Message, "whole build") {
		t.Errorf("the error has no way out: %s", j.Message)
	}
}

func TestCanceledReplanDoesNotBecomeAWholeRetry(t *testing.T) {
	env := newGrantEnv(t)
	b := env.planPush("", "a", workflowJob("ci/deploy"), workflowJob("ci/a", withPlanError))
	env.run(JobID{Build: 1, Seq: 1}, Passed)
	env.must(env.retry(b, onlyFailedJobs))
	env.must(Command{CancelBuild: &CancelBuild{Build: 2, By: "ann"}})

	b, _ = env.Build(2)
	env.want(ErrInvalid, env.retry(b, onlyFailedJobs))
}
