package sched

import (
	"slices"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

const unusedJobs = "  a: {extends: .x}"

func TestRunsOnRulesOfAllScopesApply(t *testing.T) {
	f := newFilteredBranch(t, unusedJobs)
	change := func(scope, name, value string) fsm.Command {
		return fsm.Command{ChangeSettings: &fsm.ChangeSettings{Repo: scope, Set: []fsm.SettingValue{{Name: name, Value: value}}}}
	}
	for scope, value := range map[string]string{"": "a skip", "acme/api": "b skip", "acme/other": "c skip"} {
		f.apply(change(scope, settings.RunsOn, value))
	}
	f.apply(change("", settings.Workflows, "true"))
	got := Work(f.s, fsm.AttemptRef{Job: fsm.JobID{Build: f.commit("a")}}).Workflow.Runners
	if !slices.Equal(got.Labels, []string{"b skip", "a skip"}) || got.AMD64 {
		t.Errorf("got %+v", got)
	}
}

// All jobs of a workflow share its path filter, so one that is always skipped must not keep the filter matching.
func TestSkippedJobOfAWorkflowLeavesNoPendingChanges(t *testing.T) {
	job := func(name string, runsIf jobspec.States) pipeline.Job {
		return pipeline.Job{
			Name: "ci/" + name, Pipeline: "ci", Changes: pipeline.Changes{Paths: []string{"a"}},
			Workflow: &jobspec.Spec{File: "ci.yml", Key: name, RunsIf: runsIf},
		}
	}
	for _, tt := range []struct {
		test    fsm.Status
		pending bool
	}{{fsm.Passed, false}, {fsm.Failed, true}, {fsm.Skipped, true}} {
		f := newFilteredBranch(t, unusedJobs)
		b := f.commit("a")
		if tt.test == fsm.Skipped {
			f.plan(b, job("test", jobspec.Failed))
		} else {
			f.plan(b, job("test", jobspec.Succeeded), job("report", jobspec.Failed))
			f.end(b, 1, fsm.Outcome{Status: tt.test})
		}
		got := Work(f.s, fsm.AttemptRef{Job: fsm.JobID{Build: f.commit("b")}}).Pending
		if c := got["ci/test"].Union(got["ci/report"]); (c.All || len(c.Paths) > 0) != tt.pending {
			t.Errorf("test %s: pending changes %v", tt.test, got)
		}
	}
}

func TestBuildThatStartsNoWorkflowIsSkippedAndUnreported(t *testing.T) {
	f := newFilteredBranch(t, unusedJobs)
	c := fsm.Commit{
		Repo: "acme/api", CloneURL: "https://example.org/acme/api", SHA: "1", Event: fsm.EventPush, Ref: "refs/heads/main",
		Forge: "github",
	}
	f.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}})
	b, _ := f.s.BuildByKey(c.Key())
	unreported := b.Unreported
	plan := &pipeline.Pipeline{Schedules: []pipeline.Schedule{{Cron: "0 0 * * *", Timezone: "UTC", Branch: "main"}}}
	f.end(b.ID, 0, fsm.Outcome{Status: fsm.Passed, Plan: plan, NoPipeline: true})
	b, _ = f.s.Build(b.ID)
	schedules := slices.Collect(f.s.Schedules())
	if b.Result() != fsm.Skipped || !unreported || !b.Unreported || len(schedules) != 1 {
		t.Errorf("result %s, unreported %v and then %v, %d schedules", b.Result(), unreported, b.Unreported, len(schedules))
	}
	if err := f.s.Verify(); err != nil {
		t.Error(err)
	}
}

// A follow-up plan must read the same pipeline file as the first plan.
func TestFollowUpGetsTheMergeOnlyIfItsFileUsesIt(t *testing.T) {
	for _, ownMerges := range []bool{false, true} {
		f := newFilteredBranch(t, unusedJobs)
		b := f.commit("a")
		f.end(b, 0, fsm.Outcome{Status: fsm.Passed, Merge: fsm.Merge{SHA: "m"}, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{
			{Name: "own", Deferred: &pipeline.Deferred{Job: "own"}, Clone: pipeline.Clone{Merge: ownMerges}},
			{
				Name: "ci/a", Deferred: &pipeline.Deferred{Job: "ci/a"}, Clone: pipeline.Clone{Merge: true},
				Workflow: &jobspec.Spec{File: "ci.yml", Key: "a", RunsIf: jobspec.Succeeded},
			},
		}}})
		for seq, want := range map[uint32]bool{1: ownMerges, 2: true} {
			if w := Work(f.s, fsm.AttemptRef{Job: fsm.JobID{Build: b, Seq: seq}}); w.FollowUp == nil || (w.Merge.SHA != "") != want {
				t.Errorf("clone.merge %v: %s has the merge %v", ownMerges, w.Name, w.Merge)
			}
		}
	}
}
