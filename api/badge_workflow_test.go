package api_test

import (
	"encoding/xml"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/pipeline"
)

func wantBadge(t *testing.T, n *apitest.Node, query, title string) {
	t.Helper()
	var svg struct {
		Title string `xml:"title"`
	}
	body := n.Call("GET", "/badges/acme/api.svg?"+query, "").Want(200).Body
	if err := xml.Unmarshal([]byte(body), &svg); err != nil || svg.Title != title {
		t.Errorf("%s: got %q and the error %v, want %q", query, svg.Title, err, title)
	}
}

func secondCommit(c *fsm.AddBuild) {
	c.Commit.Before = apitest.SHA
	c.Commit.SHA = strings.Repeat("b", 40)
}

// issue makes a build that of an event without a commit status.
func issue(c *fsm.AddBuild) {
	c.Commit.Event = activity.Issues
	c.Commit.Action = activity.Opened
	c.Commit.Activity = &activity.Activity{ID: c.Key, Issue: 1, Writer: true}
}

func TestBadgeOfAWorkflow(t *testing.T) {
	w, n := newUpgradedWorld(t)
	w.Run(addTwoWorkflows(w, nil), fsm.Failed, fsm.Passed, fsm.Passed)
	wantBadge(t, n, "workflow=ci.yml", "CI: failed")
	wantBadge(t, n, "workflow=docs", "DOCS: passed")
	wantBadge(t, n, "workflow=docs&branch=topic", "narwhal: unknown")
	wantBadge(t, n, "workflow=%3Cscript%3E", "narwhal: unknown")

	fixed := apitest.WorkflowJob("ci/test", "")
	fixed.Workflow.Workflow = `<b> & "c"`
	w.Run(w.WorkflowBuild(secondCommit, fixed), fsm.Passed)
	wantBadge(t, n, "workflow=ci.yml", `<b> & "c": passed`)
	wantBadge(t, n, "workflow=docs", "DOCS: passed")
}

func TestWorkflowBadgeStaysRedWithoutTheFailedJob(t *testing.T) {
	only := func(event fsm.Event, file string) func(*fsm.AddBuild) {
		return func(c *fsm.AddBuild) { c.Commit.Event, c.Commit.Workflow = event, file }
	}

	t.Run("schedule", func(t *testing.T) {
		w, n := newUpgradedWorld(t)
		w.Run(addTwoWorkflows(w, nil), fsm.Failed, fsm.Passed, fsm.Passed)
		w.Run(w.WorkflowBuild(only(fsm.EventSchedule, "ci.yml"), apitest.WorkflowJob("ci/lint", "")), fsm.Passed)
		wantBadge(t, n, "workflow=ci.yml", "CI: failed")
	})

	t.Run("another file with that name", func(t *testing.T) {
		w, n := newUpgradedWorld(t)
		w.Run(addTwoWorkflows(w, nil), fsm.Failed, fsm.Passed, fsm.Passed)
		other := apitest.WorkflowJob("manual/test", "")
		other.Workflow.Workflow = "CI"
		w.Run(w.WorkflowBuild(only(fsm.EventSchedule, "manual.yml"), other), fsm.Passed)
		wantBadge(t, n, "workflow=ci", "CI: failed")
	})

	t.Run("canceled retry", func(t *testing.T) {
		w, n := newUpgradedWorld(t)
		w.Run(addTwoWorkflows(w, nil), fsm.Passed, fsm.Passed, fsm.Passed)
		w.Run(addTwoWorkflows(w, secondCommit), fsm.Failed, fsm.Passed)
		n.Call("POST", "/api/v1/builds/2/retry", `{"workflow":"ci"}`).Want(201)
		n.Call("POST", "/api/v1/builds/2/cancel?workflow=ci", "").Want(200)
		wantBadge(t, n, "workflow=ci.yml", "CI: failed")
	})

	t.Run("other event", func(t *testing.T) {
		w, n := newUpgradedWorld(t)
		w.Run(addTwoWorkflows(w, nil), fsm.Passed, fsm.Passed, fsm.Passed)
		w.Run(w.WorkflowBuild(issue, apitest.WorkflowJob("cd/deploy", "")), fsm.Failed)
		w.Run(w.WorkflowBuild(issue, apitest.WorkflowJob("cd/report", "")), fsm.Passed)
		wantBadge(t, n, "workflow=cd.yml", "CD: failed")

		w.Run(w.WorkflowBuild(issue, apitest.WorkflowJob("cd/deploy", "")), fsm.Passed)
		w.Run(w.WorkflowBuild(issue, apitest.WorkflowJob("cd/report", "")), fsm.Passed)
		wantBadge(t, n, "workflow=cd.yml", "CD: passed")
	})
}

func TestWorkflowBadgeCombinesRetries(t *testing.T) {
	w, n := newUpgradedWorld(t)
	w.Run(addTwoWorkflows(w, nil), fsm.Failed, fsm.Failed, fsm.Passed)

	n.Call("POST", "/api/v1/jobs/1.1/retry", "").Want(201)
	w.Run(2, fsm.Passed)
	wantBadge(t, n, "workflow=ci.yml", "CI: failed")

	n.Call("POST", "/api/v1/jobs/1.2/retry", "").Want(201)
	w.Run(3, "", fsm.Passed)
	wantBadge(t, n, "workflow=ci.yml", "CI: passed")
}

func TestWorkflowBadgeCombinesRetriesWithoutCommitStatuses(t *testing.T) {
	// In each case, the jobs 2.1 and 2.2 have failed.
	start := func(t *testing.T, second string, more ...pipeline.Job) (*apitest.World, *apitest.Node) {
		w, n := newUpgradedWorld(t)
		w.Run(addTwoWorkflows(w, nil), fsm.Passed, fsm.Passed, fsm.Passed)

		jobs := append([]pipeline.Job{apitest.WorkflowJob("cd/east", ""), apitest.WorkflowJob(second, "")}, more...)
		w.Run(w.WorkflowBuild(issue, jobs...), fsm.Failed, fsm.Failed)
		return w, n
	}
	retry := func(w *apitest.World, n *apitest.Node, job string, statuses ...fsm.Status) {
		var b api.Build
		n.Call("POST", "/api/v1/jobs/"+job+"/retry", "").Want(201).Decode(&b)
		w.Run(b.ID, statuses...)
	}

	t.Run("both pass", func(t *testing.T) {
		w, n := start(t, "cd/west")
		retry(w, n, "2.1", fsm.Passed)
		wantBadge(t, n, "workflow=cd.yml", "CD: failed")

		retry(w, n, "2.2", "", fsm.Passed)
		wantBadge(t, n, "workflow=cd.yml", "CD: passed")
	})

	t.Run("the first fails again", func(t *testing.T) {
		w, n := start(t, "cd/west")
		retry(w, n, "2.1", fsm.Passed)
		retry(w, n, "2.1", fsm.Failed)
		retry(w, n, "2.2", "", fsm.Passed)
		wantBadge(t, n, "workflow=cd.yml", "CD: failed")
	})

	t.Run("the second is of another workflow", func(t *testing.T) {
		w, n := start(t, "notify/chat")
		retry(w, n, "2.1", fsm.Passed)
		retry(w, n, "2.2", "", fsm.Passed)
		wantBadge(t, n, "workflow=cd.yml", "CD: passed")
		wantBadge(t, n, "workflow=notify.yml", "NOTIFY: passed")
	})

	t.Run("a job that needs both has never run", func(t *testing.T) {
		last := apitest.WorkflowJob("cd/switch", "")
		last.Needs = []string{"cd/east", "cd/west"}

		w, n := start(t, "cd/west", last)
		retry(w, n, "2.1", fsm.Passed)
		retry(w, n, "2.2", "", fsm.Passed)
		wantBadge(t, n, "workflow=cd.yml", "CD: failed")
	})
}

func TestWorkflowBadgeShowsAFailedPlan(t *testing.T) {
	w, n := newUpgradedWorld(t)
	w.Run(addTwoWorkflows(w, nil), fsm.Passed, fsm.Passed, fsm.Passed)

	first, _ := n.State().Build(1)
	push := &fsm.AddBuild{Key: "second", Commit: first.Commit}
	secondCommit(push)
	plan := job(w.Must(fsm.Command{AddBuild: push}).Build, 0)
	w.Assign(plan, "a")
	w.Finish(plan, fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseConfig})
	wantBadge(t, n, "workflow=ci.yml", "narwhal: errored")
}
