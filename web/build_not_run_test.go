package web_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

func TestBuildShowsWhatIsNotRunHere(t *testing.T) {
	w := newWorld(t, nil, "a")
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	plan := new(pipeline.Pipeline)
	for i, reason := range []string{"", "no Windows"} {
		plan.Jobs = append(plan.Jobs, pipeline.Job{
			Name: fmt.Sprint("ci/", i), Steps: []pipeline.Step{{Name: "Upload"}},
			Workflow: &jobspec.Spec{File: "ci.yml", Key: fmt.Sprint(i), RunsIf: jobspec.Succeeded, NotRun: reason},
		})
	}

	build := w.Build()
	w.Assign(job(build, 0), "a")
	w.Finish(job(build, 0), fsm.Outcome{Status: fsm.Passed, Plan: plan})
	w.Assign(job(build, 1), "a")
	w.Finish(job(build, 1), fsm.Outcome{Status: fsm.Passed, Steps: []fsm.StepResult{
		{Name: "Upload", Status: fsm.Skipped, Cause: fsm.CauseNotRunHere},
	}})

	for path, want := range map[string]string{
		"/builds/%d":           "1 job not run here",
		"/jobs/%d.1/log/heads": ">not run here<",
		"/jobs/%d.2/log":       ">not run here<",
		"/api/v1/builds/%d":    `"not_run_here":1`,
		"/api/v1/jobs/%d.2":    `"cause":"not_run_here"`,
	} {
		if body := w.Nodes["a"].Call("GET", fmt.Sprintf(path, build), "").Want(200).Body; !strings.Contains(body, want) {
			t.Errorf("%s lacks %q:\n%s", path, want, body)
		}
	}
}
