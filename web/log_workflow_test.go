package web_test

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// TestWorkflowLogPage checks the steps that a workflow's job adds or names while it runs.
func TestWorkflowLogPage(t *testing.T) {
	w := newWorld(t, nil, "a")
	build := w.Build()
	id := job(build, 1)
	w.Assign(job(build, 0), "a")
	w.Finish(job(build, 0), fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{{
		Name: "ci/test", Image: "alpine", Resources: pipeline.Resources{CPU: 100},
		Steps: []pipeline.Step{{Name: "Cache"}, {Name: "Lint"}, {Name: "Go ${{ env.V }}"}, {Name: "Later"}},
		Workflow: &jobspec.Spec{
			File: ".github/workflows/ci.yml", Workflow: "CI", Key: "test", Title: "Unit tests", RunsIf: jobspec.Succeeded,
		},
	}}}})
	w.Assign(id, "a")
	w.Start(id)
	var records strings.Builder
	for _, line := range []string{
		"-1\tstep Pre Cache (1 of 5)", "0\tpre", "-1\tstep Cache (2 of 6)", "1\tstep Forged (3 of 6)",
		"-1\tstep Lint (3 of 6) skipped: its condition is false: false", "-1\tstep Go 1.26 (4 of 6)", "3\terror: broken",
	} {
		records.WriteString("2026-11-24T09:00:00.000Z\t" + line + "\n")
	}
	if err := os.WriteFile(w.Nodes["a"].Logs.Path(id, 1), []byte(records.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	page := "/jobs/" + id.String() + "/log"
	get := func(path string) string { return w.Nodes["a"].Call("GET", path, "").Want(200).Body }
	wantSteps := func(want ...string) {
		t.Helper()
		got := slices.DeleteFunc(outlineLog(t, get(page)), func(line string) bool { return !strings.Contains(line, " step-") })
		if !slices.Equal(got, want) {
			t.Errorf("steps = %q, want %q", got, want)
		}
	}
	wantText := func(path string, texts ...string) {
		t.Helper()
		for _, text := range texts {
			if body := get(path); !strings.Contains(body, text) {
				t.Errorf("%s lacks %q:\n%s", path, text, body)
			}
		}
	}
	wantSteps("Pre Cache ended open step-0", "Cache ended open step-1", "Lint skipped open step-2", "Go 1.26 running open step-3")
	wantText(page, `<h2 id="job-name">ci/test</h2><span class="subtitle">Unit tests</span>`, "Go 1.26&#10;Later")
	wantText(page+"/heads", `data-name="Go 1.26"`)

	w.Finish(id, fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure, Steps: []fsm.StepResult{
		{Name: "Pre Cache", Status: fsm.Passed}, {Name: "Cache", Status: fsm.Passed}, {Name: "Lint", Status: fsm.Skipped},
		{Name: "Go 1.26", Status: fsm.Failed}, {Name: "Later", Status: fsm.Skipped}, {Name: "Post Cache", Status: fsm.Passed},
	}})
	wantSteps("Pre Cache passed step-0", "Cache passed step-1", "Lint skipped step-2", "Go 1.26 failed open step-3",
		"Later skipped step-4", "Post Cache passed step-5")
	wantText("/api/v1/jobs/"+id.String(), `"title":"CI / Unit tests"`, `"Go 1.26","Later","Post Cache"]`)
	wantText("/api/v1/jobs/"+id.String()+"/cause", `"step":"Go 1.26"`)
}
