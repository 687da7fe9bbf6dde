package cli

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/pipeline"
)

func TestCommandsForRuns(t *testing.T) {
	w := apitest.New(t, nil, "a")
	n := w.Nodes["a"]
	w.WorkflowBuild(func(c *fsm.AddBuild) {
		c.Commit.Event, c.Commit.Ref = fsm.EventPullRequest, "refs/pull/7/head"
		c.Commit.PullRequest, c.Commit.SourceBranch = 7, "topic"
	}, apitest.WorkflowJob("ci/test", ""), apitest.WorkflowJob("docs/site", "Publish v2"))

	wantOutput(t, n, cancelCommand(), "1 --workflow=", "--workflow needs")
	wantOutput(t, n, cancelCommand(), "1.1 --workflow ci", "only to a build")
	wantOutput(t, n, cancelCommand(), "1 --workflow other", "ci.yml, docs.yml")

	wantOutput(t, n, cancelCommand(), "1 --workflow docs.yml", "DOCS #1 of build 1 is canceled")
	wantOutput(t, n, buildsCommand(), "--branch topic", "pull/7/head (topic)", "CI #1, DOCS #1 Fix a typo")
	wantOutput(t, n, buildsCommand(), "--branch topic --json", `"builds": []`)
	wantOutput(t, n, buildsCommand(), "--workflow docs", "1 canceled", "DOCS #1 Publish v2")

	wantOutput(t, n, retryCommand(), "1 --workflow docs --debug", "build 1 retries all jobs of docs")
	wantOutput(t, n, buildCommand(), "1", "ci.yml CI #1 queued 1 -", "docs.yml DOCS #1 queued 2, with debug logging")
}

func TestApproverSeesTheValuesOfInputs(t *testing.T) {
	w := apitest.New(t, nil, "a")
	n := w.Nodes["a"]
	restore := apitest.WorkflowJob("restore/run", "")
	restore.When.Manual = true
	w.WorkflowBuild(func(c *fsm.AddBuild) {
		c.Commit.Event, c.Inputs = fsm.EventManual, map[string]string{"database": "customers", "note": "x database=scratch"}
	}, restore)
	n.Inputs = []pipeline.Input{{Name: "database", Default: "scratch"}, {Name: "region", Default: "eu"}}

	wantOutput(t, n, approvalsCommand(), "", `database=customers note="x database=scratch"`)
	wantOutput(t, n, buildCommand(), "1", "database customers", "region eu (default)", `note "x database=scratch"`)
}
