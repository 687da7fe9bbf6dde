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

// mergeOf returns the closing of a pull request whose merge has created the commit sha.
func (env rollbackEnv) mergeOf(number int, sha string) Command {
	merged := func(c *Commit) { c.Activity.Merged = true }
	return env.activityOf(EventPullRequest, activity.Closed, ofPullRequest(number, sha), merged)
}

// merge plans the build for mergeOf.
func (env rollbackEnv) merge(number int, sha string, jobs ...pipeline.Job) JobID {
	env.t.Helper()
	return env.build(env.mergeOf(number, sha), jobs...)
}

func TestPreviewsOfStackedPullRequestsAreNotCompared(t *testing.T) {
	env := newRollbackEnv(t, StateVersion)
	env.run(env.preview(2, "abc"), Passed)
	env.wantStatus(env.preview(1, "ab"), Queued)
	env.wantStatus(env.preview(2, "ab"), Canceled)
}

// The first closing waits for a build of its pull request. The second must not overtake it.
func TestCleanupsRunInTheOrderOfTheirMerges(t *testing.T) {
	env := newRollbackEnv(t, StateVersion)
	env.planAsking(request(EventPush, mainRef, nil), "pull_request", runsTests)
	env.run(env.preview(2, "ay"), Passed)
	preview := env.preview(1, "ax")

	first := env.must(env.mergeOf(1, "ab")).Build
	second := env.job(JobID{Build: env.must(env.mergeOf(2, "abc")).Build})
	wantWait := func(want bool) {
		t.Helper()
		if reason := env.OrderWait(second); strings.Contains(reason, fmt.Sprint("build ", first)) != want {
			t.Errorf("the reason to wait is %q, want one: %t", reason, want)
		}
	}
	wantWait(true)

	manual := changed(deploysManually, func(j *pipeline.Job) { j.Name = "announce" })
	env.run(preview, Passed)
	env.finishPlan(first, Outcome{Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{deploys, manual}}})
	wantWait(true)

	env.run(JobID{Build: first, Seq: 1}, Passed)
	wantWait(false) // an approval can take weeks
}

func TestMergeWaitsForAMergeIntoItsOwnBranch(t *testing.T) {
	for base, waits := range map[string]bool{"develop": true, "release": false} {
		env := newRollbackEnv(t, StateVersion)
		env.planAsking(request(EventPush, mainRef, nil), "pull_request", runsTests)
		env.preview(1, "ax")
		env.run(env.preview(2, "ay"), Passed)

		first := env.mergeOf(1, "ab")
		first.AddBuild.Commit.Base = base
		env.must(first)

		second := env.mergeOf(2, "abc")
		second.AddBuild.Commit.Base = "main"
		second.AddBuild.Commit.SourceBranch = "develop"
		plan := env.job(JobID{Build: env.must(second).Build})

		if reason := env.OrderWait(plan); (reason != "") != waits {
			t.Errorf("after a merge into %s, the reason to wait is %q", base, reason)
		}
	}
}

func TestMergesWithoutPreviewsDoNotWait(t *testing.T) {
	env := newRollbackEnv(t, StateVersion)
	env.planAsking(request(EventPush, mainRef, nil), "pull_request", runsTests)
	env.merge(1, "ab", deploys)
	env.wantStatus(env.merge(2, "abc", deploys), Queued)
}

func TestDeploymentOfAMergeDoesNotReplaceALaterOne(t *testing.T) {
	env := newRollbackEnv(t, StateVersion)
	env.planAsking(request(EventPush, mainRef, nil), "pull_request", runsTests)

	env.run(env.merge(2, "abc", deploys), Passed)
	env.wantRefused(env.merge(1, "ab", deploys), "abc")
}

func TestMergeOfAJobNamedLikeACleanupDoesNotReplaceALaterOne(t *testing.T) {
	for _, name := range []string{"clean-deploy", "stop-start", "cleanup"} {
		job := changed(deploys, func(j *pipeline.Job) { j.Name = name })

		env := newRollbackEnv(t, StateVersion)
		env.planAsking(request(EventPush, mainRef, nil), "pull_request", runsTests)
		env.run(env.preview(1, "ax"), Passed)
		env.run(env.merge(2, "abc", job), Passed)

		late := env.merge(1, "ab", job)
		env.wantStatus(late, Errored)

		env.must(env.retryJob(late, true))
		env.wantJobs(env.newest().ID, Queued)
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
