package api_test

import (
	"fmt"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/statustext"
	"github.com/codepr/narwhal/pipeline"
)

// TestJobNamesFromStoredReasons checks the texts that are derived from the reasons that package fsm stores.
func TestJobNamesFromStoredReasons(t *testing.T) {
	for _, version := range []uint{0, fsm.StateVersion} {
		w := newWorld(t, nil, "a")
		if version != 0 {
			w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: version}})
		}
		get := func(id fsm.BuildID) (b api.Build) {
			w.Nodes["a"].Call("GET", fmt.Sprint("/api/v1/builds/", id), "").Want(200).Decode(&b)
			return b
		}
		for _, name := range []string{"test", "test (postgres:17, a: b)", "api/test (f(x)) 2/3"} {
			id := w.Build()
			w.Assign(job(id, 0), "a")
			w.Finish(job(id, 0), fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{
				{Name: name}, {Name: "ship", Needs: []string{name}},
			}}})
			w.Assign(job(id, 1), "a")
			w.Finish(job(id, 1), fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure, Message: "step (unit): exit code 1"})
			b := get(id)
			if b.FailedJob != name {
				t.Errorf("the failed job is %q, want %q", b.FailedJob, name)
			}
			ship := b.Jobs[2]
			if got, want := statustext.Of(ship.Status, ship.Cause, ship.Reason), "not run: "+name+" failed"; got != want {
				t.Errorf("the status of its dependent is %q, want %q", got, want)
			}
		}
		id := w.Build()
		w.Assign(job(id, 0), "a")
		w.Finish(job(id, 0), fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseConfig, Message: "narwhal.yml:1:1: unknown key"})
		if b := get(id); b.Status != fsm.Errored || b.FailedJob != "" {
			t.Errorf("a build without a plan is %s, and its failed job is %q", b.Status, b.FailedJob)
		}
	}
}
