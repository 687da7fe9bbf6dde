package api_test

import (
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

func TestSecondCancelStopsCleanupJobs(t *testing.T) {
	w, n := newUpgradedWorld(t)
	w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: "k", Commit: fsm.Commit{Repo: "acme/api", SHA: sha}}})
	w.Assign(apitest.Job(1, 0), "a")
	w.Finish(apitest.Job(1, 0), fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{
		{Name: "ci/clean", Workflow: &jobspec.Spec{File: "ci.yml", Key: "clean", RunsIf: jobspec.AllStates}},
	}}})
	for i, want := range []fsm.Status{fsm.Queued, fsm.Canceled} {
		var b api.Build
		n.Call("POST", "/api/v1/builds/1/cancel", "").Want(200).Decode(&b)
		if got := b.Jobs[1].Status; got != want {
			t.Errorf("after cancel %d, the job is %s, want %s", i+1, got, want)
		}
	}
}
