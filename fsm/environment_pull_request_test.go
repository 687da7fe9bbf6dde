package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/pipeline"
)

func ofPullRequest(number int, sha string) func(*Commit) {
	return func(c *Commit) {
		c.Ref = fmt.Sprintf("refs/pull/%d/head", number)
		c.PullRequest = number
		c.SHA = sha
	}
}

func (env rollbackEnv) preview(number int, sha string) JobID {
	env.t.Helper()
	opened := request(EventPullRequest, "", func(add *AddBuild) { ofPullRequest(number, sha)(&add.Commit) })
	return env.build(opened, deploys)
}

// merge plans the build for a pull request whose merge has created the commit sha.
func (env rollbackEnv) merge(number int, sha string, jobs ...pipeline.Job) JobID {
	env.t.Helper()
	merged := func(c *Commit) { c.Activity.Merged = true }
	return env.build(env.activityOf(EventPullRequest, activity.Closed, ofPullRequest(number, sha), merged), jobs...)
}

func TestPreviewsOfStackedPullRequestsAreNotCompared(t *testing.T) {
	env := newRollbackEnv(t, StateVersion)
	env.run(env.preview(2, "abc"), Passed)
	env.wantStatus(env.preview(1, "ab"), Queued)
	env.wantStatus(env.preview(2, "ab"), Canceled)
}

func TestCleanupRunsAfterThatOfALaterMerge(t *testing.T) {
	cleanup := changed(deploys, func(j *pipeline.Job) { j.Name = "cleanup" })

	env := newRollbackEnv(t, StateVersion)
	env.planAsking(request(EventPush, mainRef, nil), "pull_request", runsTests)
	env.run(env.preview(1, "ax"), Passed)
	env.run(env.preview(2, "ay"), Passed)

	env.run(env.merge(2, "abc", cleanup), Passed)
	env.wantStatus(env.merge(1, "ab", cleanup), Queued)
}

func TestDeploymentOfAMergeDoesNotReplaceALaterOne(t *testing.T) {
	env := newRollbackEnv(t, StateVersion)
	env.planAsking(request(EventPush, mainRef, nil), "pull_request", runsTests)

	env.run(env.merge(2, "abc", deploys), Passed)
	env.wantRefused(env.merge(1, "ab", deploys), "abc")
}

// Terraform often plans in a pull request and applies after its merge, both in the same environment.
func TestMergeAfterAPlanInItsEnvironmentDoesNotReplaceALaterOne(t *testing.T) {
	apply := changed(deploys, func(j *pipeline.Job) { j.Name = "apply" })
	check := pipeline.Job{Name: "check", ReadsMerged: true}

	for name, jobs := range map[string][]pipeline.Job{
		"own condition": {changed(apply, func(j *pipeline.Job) { j.ReadsMerged = true })},
		"needed job":    {check, changed(apply, func(j *pipeline.Job) { j.Needs = []string{check.Name} })},
	} {
		t.Run(name, func(t *testing.T) {
			env := newRollbackEnv(t, StateVersion)
			env.planAsking(request(EventPush, mainRef, nil), "pull_request", runsTests)
			env.run(env.preview(1, "ax"), Passed)
			env.run(env.merge(2, "abc", apply), Passed)

			late := env.merge(1, "ab", jobs...)
			if len(jobs) > 1 {
				env.run(JobID{Build: late.Build, Seq: 1}, Passed)
			}
			env.wantRefused(late, "abc")
		})
	}
}

// One job plans and applies, and only its script knows which.
func TestMergeOfAnUnknownJobDoesNotReplaceALaterOne(t *testing.T) {
	for _, plansSince := range []bool{false, true} {
		env := newRollbackEnv(t, StateVersion)
		env.planAsking(request(EventPush, mainRef, nil), "pull_request", runsTests)
		env.run(env.preview(1, "ax"), Passed)
		env.run(env.merge(2, "abc", deploys), Passed)
		if plansSince {
			env.run(env.preview(3, "az"), Passed)
		}

		// It may also remove a preview, so the build must not pass without it.
		late := env.job(env.merge(1, "ab", deploys))
		if late.Status != Errored || !strings.Contains(late.Message, "--rollback") {
			t.Errorf("another plan %t: the job is %s %q", plansSince, late.Status, late.Message)
		}
	}
}

func TestPreviewDoesNotStopTheDeploymentOfAMerge(t *testing.T) {
	env := newRollbackEnv(t, StateVersion)
	env.planAsking(request(EventPush, mainRef, nil), "pull_request", runsTests)
	env.run(env.preview(2, "abx"), Passed)
	env.wantStatus(env.merge(1, "ab", deploys), Queued)
}
