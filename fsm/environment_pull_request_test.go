package fsm

import (
	"fmt"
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
func (env rollbackEnv) merge(number int, sha string, job pipeline.Job) JobID {
	env.t.Helper()
	merged := func(c *Commit) { c.Activity.Merged = true }
	return env.build(env.activityOf(EventPullRequest, activity.Closed, ofPullRequest(number, sha), merged), job)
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
