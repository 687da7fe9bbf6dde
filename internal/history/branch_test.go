package history

import (
	"fmt"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/pipeline"
)

var (
	skippedJobs = []pipeline.Job{{Name: "test", Skip: "its when condition requires a tag"}}
	manualJobs  = []pipeline.Job{testJob, {Name: "deploy", When: pipeline.When{Manual: true}}}
)

// outcomeHistory runs five builds of main: a pass, a pass whose manual job is rejected after an hour, a failure with a
// held job, and two builds in which nothing runs.
func outcomeHistory(t *testing.T) *testCluster {
	c := newTestCluster(t, 1)
	c.run(push("acme/api", "main", 1), passed)
	c.runPlan(push("acme/api", "main", 2), manualJobs, passed)
	c.now = c.now.Add(time.Hour)
	c.must(fsm.Command{DecideJob: &fsm.DecideJob{Job: fsm.JobID{Build: 2, Seq: 2}, By: "otter"}})
	c.runPlan(push("acme/api", "main", 3), manualJobs, failed)
	c.runPlan(push("acme/api", "main", 4), skippedJobs)
	c.runPlan(push("acme/api", "main", 5), skippedJobs)
	return c
}

func TestResultsDecideWhatBranchShows(t *testing.T) {
	c := outcomeHistory(t)
	for _, archived := range []bool{false, true} {
		if archived {
			c.settle(c.archiver.Archive)
		}
		v := c.view()
		if e, _ := v.Lookup(4); e.Archived() != archived {
			t.Fatalf("build 4 is archived: %v, want %v", e.Archived(), archived)
		}
		for status, want := range map[fsm.Status][]fsm.BuildID{
			fsm.Passed: {2, 1}, fsm.Canceled: {2}, fsm.Failed: {3}, fsm.Running: {3}, fsm.AwaitingApproval: {3},
			fsm.Skipped: {5, 4},
		} {
			c.wantIDs(Query{Status: status}, want...)
		}
		if st := v.BranchStatus("acme/api", ""); st.Running || st.Build == nil || st.Build.ID != 3 {
			t.Errorf("status of main = %+v, want build 3", st)
		}
		newest, _ := v.Newest(Query{})
		stats := v.Stats(func(string) bool { return true }, 9)["acme/api"]
		if listed := v.LatestThatRan(newest, ClassHead); listed.ID != 3 || stats.Newest.ID != 3 {
			t.Errorf("the branch lists build %d and the repository build %d, want 3", listed.ID, stats.Newest.ID)
		}
		trend := ""
		for _, r := range stats.Trend {
			trend += fmt.Sprintf("%d %s %s; ", r.ID, r.Status, r.Took)
		}
		if want := "3 failed 3s; 2 passed 3s; 1 passed 3s; "; trend != want {
			t.Errorf("trend = %q, want %q", trend, want)
		}
	}
	if got := c.view().ArchivedByStatus(); got[fsm.Passed] != 1 || got[fsm.Canceled] != 1 || got[fsm.Skipped] == 0 {
		t.Errorf("archived builds by status = %v", got)
	}
}

// A workflow that closes old issues every hour says nothing about the tests.
func TestBuildOfOneWorkflowKeepsStatusOfBranch(t *testing.T) {
	c := newTestCluster(t, 1)
	for _, add := range []*fsm.AddBuild{push("acme/api", "main", 1), push("acme/api", "other", 2)} {
		if add.Commit.Branch() == "main" {
			c.run(add, failed)
		}
		one := &fsm.AddBuild{Key: "one" + add.Key, Commit: add.Commit}
		one.Commit.Event, one.Commit.Workflow = fsm.EventManual, "stale.yml"
		c.run(one, passed)
	}
	for branch, want := range map[string]fsm.Status{"main": fsm.Failed, "other": fsm.Passed} {
		if got := c.view().BranchStatus("acme/api", branch).Result; got != want {
			t.Errorf("%s shows %s, want %s", branch, got, want)
		}
	}
}

func TestSkipMarkerKeepsStatusOfRepository(t *testing.T) {
	c := newTestCluster(t, 1)
	c.run(push("acme/api", "main", 1), failed)
	plan := fsm.JobID{Build: c.must(fsm.Command{AddBuild: push("acme/api", "main", 2)}).Build}
	c.must(fsm.Command{AssignJob: &fsm.AssignJob{Job: plan, N: 1, Node: "n1"}})
	c.must(fsm.Command{FinishAttempt: &fsm.FinishAttempt{
		Ref:     fsm.AttemptRef{Job: plan, N: 1, Token: fsm.Token{Index: c.state.Index()}},
		Outcome: fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: manualJobs}, SkipMarker: "[skip ci]"},
	}})
	if stats := c.view().Stats(func(string) bool { return true }, 9)["acme/api"]; stats.Newest.ID != 1 || stats.Builds != 2 {
		t.Errorf("the repository shows build %d of %d, want 1 of 2", stats.Newest.ID, stats.Builds)
	}
}

func TestBranchKeepsResultWhileBuildRunsAgain(t *testing.T) {
	for name, command := range map[string]fsm.Command{
		"retry":    {AddBuild: &fsm.AddBuild{Key: "retry", RetryOf: 3, RetryJob: 1}},
		"approval": {DecideJob: &fsm.DecideJob{Job: fsm.JobID{Build: 3, Seq: 2}, Approve: true, By: "otter"}},
	} {
		c := outcomeHistory(t)
		if b, _ := c.state.Build(3); command.AddBuild != nil {
			command.AddBuild.Commit = b.Commit
		}
		c.must(command)
		if st := c.view().BranchStatus("acme/api", "main"); !st.Running || st.Build.ID != 3 || st.Result != fsm.Failed {
			t.Errorf("%s: main shows build %d as %s, running: %t; want the failure of build 3", name, st.Build.ID, st.Result, st.Running)
		}
	}
}

func TestRetentionKeepsStatusBehindSkippedBuilds(t *testing.T) {
	c := outcomeHistory(t)
	c.must(fsm.Command{DecideJob: &fsm.DecideJob{Job: fsm.JobID{Build: 3, Seq: 2}, By: "otter"}})
	keepOne := []fsm.SettingValue{{Name: settings.KeepBuilds, Value: "1"}}
	c.must(fsm.Command{ChangeSettings: &fsm.ChangeSettings{Repo: "acme/api", Set: keepOne}})
	c.now = c.now.Add(time.Hour)
	c.settle(c.archiver.Archive, c.archiver.Expire)
	c.wantIDs(Query{}, 5, 3)
}

// TestSegmentWithoutResults reads a segment in the format of release b1312b20.
func TestSegmentWithoutResults(t *testing.T) {
	c := newTestCluster(t, 1)
	var w Writer
	for n, outcome := range []fsm.Outcome{failed, passed} {
		id := c.run(push("acme/api", "main", n), outcome)
		b, _ := c.state.Build(id)
		w.Add(c.state.Record(b))
	}
	w.index.Results = nil
	file, archive := w.Finish(0)
	check(t, c.archiver.store(t.Context(), file, &archive.Segment))
	c.must(fsm.Command{ChangeHistory: &fsm.ChangeHistory{Archive: archive}})
	c.wantIDs(Query{Status: fsm.Failed, Class: ClassVerdict}, 1)
	if st := c.view().BranchStatus("acme/api", "main"); st.Build == nil || st.Build.ID != 2 {
		t.Errorf("status of main = %+v, want build 2", st)
	}
}

func TestCancellationKeepsPassOfBranch(t *testing.T) {
	for _, earlier := range []fsm.Outcome{passed, failed} {
		c := newTestCluster(t, 1)
		first := c.run(push("acme/api", "main", 1), earlier)
		for n := range 2 {
			id := c.runPlan(push("acme/api", "main", 2+n), []pipeline.Job{testJob})
			c.must(fsm.Command{CancelBuild: &fsm.CancelBuild{Build: id, By: "otter"}})
		}

		if st := c.view().BranchStatus("acme/api", "main"); st.Result != earlier.Status || st.Build.ID != first {
			t.Errorf("main shows build %d as %s, want build %d as %s", st.Build.ID, st.Result, first, earlier.Status)
		}
	}
}

func TestBranchIsRunningWhileAnOlderBuildRuns(t *testing.T) {
	c := newTestCluster(t, 1)
	c.runPlan(push("acme/api", "main", 1), []pipeline.Job{testJob})
	c.runPlan(push("acme/api", "main", 2), manualJobs, passed)

	if st := c.view().BranchStatus("acme/api", "main"); !st.Running || st.Result != fsm.Passed {
		t.Errorf("main is %s, running: %t", st.Result, st.Running)
	}
}
