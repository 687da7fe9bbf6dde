package history

import (
	"fmt"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

func TestRunsAreFoundBeforeAndAfterArchiving(t *testing.T) {
	const repo = "acme/api"
	c := newTestCluster(t, 1)
	c.must(fsm.Command{ChangeSettings: &fsm.ChangeSettings{
		By: "admin", Set: []fsm.SettingValue{{Name: "workflows", Value: "true"}},
	}})
	id := func(build uint64, index int) jobspec.RunID {
		return new(jobspec.Numbering).Identify(build, index, "").ID
	}
	jobs := func(build uint64) (all []pipeline.Job) {
		for i, name := range []string{"ci", "docs"} {
			j := testJob
			j.Name, j.Pipeline = name+"/test", name
			j.Workflow = &jobspec.Spec{
				File: ".github/workflows/" + name + ".yml", Workflow: "The " + name, RunsIf: jobspec.Succeeded,
				RunID: id(build, i), RunNumber: build, RunName: fmt.Sprint("Nightly ", build),
			}
			all = append(all, j)
		}
		return all
	}
	pull := func(n int, branch string, fork bool) *fsm.AddBuild {
		add := push(repo, "", n)
		add.Commit.Event, add.Commit.Ref = fsm.EventPullRequest, fmt.Sprintf("refs/pull/%d/head", n)
		add.Commit.SourceBranch, add.Commit.Fork = branch, fork
		return add
	}

	first := push(repo, "main", 1)
	c.runPlan(first, jobs(1), passed, failed)
	c.runPlan(pull(2, "topic", false), jobs(2), failed, passed)
	c.runPlan(pull(3, "main", true), jobs(3), passed, passed)
	c.must(fsm.Command{AddBuild: &fsm.AddBuild{
		Key: "retry", Commit: first.Commit, RetryOf: 1, RetryRun: ".github/workflows/docs.yml",
	}})
	c.must(fsm.Command{CancelBuild: &fsm.CancelBuild{Build: 4, By: "ann"}})
	c.fill(repo, "main", 3)

	check := func() {
		c.wantIDs(Query{Workflow: "ci"}, 3, 2, 1)
		c.wantIDs(Query{Workflow: "THE DOCS"}, 4, 3, 2, 1)
		c.wantIDs(Query{Workflow: "doc"})
		c.wantIDs(Query{Workflow: "ci.yml", Status: fsm.Passed}, 3, 1)
		c.wantIDs(Query{Text: "nightly 2"}, 2)
		c.wantIDs(Query{Branch: "topic"}, 2)
		c.wantIDs(Query{Branch: "main", Repo: repo, Before: 6}, 5, 4, 1)
		c.wantIDs(Query{Branch: "main", Event: fsm.EventPullRequest}, 3)

		for index, want := range []fsm.BuildID{1, 4} {
			if b, _, ok := c.view().Run(id(1, index)); !ok || b.ID != want {
				t.Errorf("run %d is in %+v, want build %d", id(1, index), b, want)
			}
		}
		for workflow, want := range map[string]fsm.Status{"ci": fsm.Passed, "docs": fsm.Failed, "other": ""} {
			if got := c.view().WorkflowStatus(repo, workflow, "").Result; got != want {
				t.Errorf("the badge of %s shows %q, want %q", workflow, got, want)
			}
		}
	}
	check()

	c.settle(c.archiver.Archive)
	if _, inState := c.state.Build(4); inState {
		t.Fatal("build 4 is not archived")
	}
	check()
}
