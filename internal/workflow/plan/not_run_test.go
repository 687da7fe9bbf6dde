package plan

import (
	"testing"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

func describeNotRun(w *jobspec.Spec) string {
	switch {
	case w.Failure != "":
		return "error"
	case w.NotRun != "":
		return "not run"
	case w.MayNotRun:
		return "undecided"
	case w.RunsRegardless:
		return "regardless"
	}
	return "ordinary"
}

func TestNotRunHere(t *testing.T) {
	const windows = "runs-on: windows-latest, steps: [{run: a}]"
	for _, tt := range []struct {
		job, rules string
		byDefault  bool
		want       string
	}{
		{windows, "", false, "error"},
		{windows, "", true, "not run"},
		{windows, "windows* skip", false, "not run"},
		{windows, "windows* image=wine", true, "ordinary"},
		{windows + ", if: false", "", true, "ordinary"},
		{windows + ", if: needs.a.outputs.x", "", true, "not run"},
		{`runs-on: "${{ needs.a.outputs.x || 'macos-15' }}", steps: [{run: a}]`, "", true, "undecided"},
		{"RUNS, if: needs.a.outputs.x", "", true, "ordinary"},
		{"RUNS, if: needs.a.outputs.x && github.ref_type == 'tag'", "", true, "regardless"},
		{"RUNS", "job=ci/b skip; job=* run", false, "not run"},
		{"RUNS", "job=ci/c skip; job=* run", false, "regardless"},
		{"RUNS", "job=CI/B run; ci skip", false, "regardless"},
		{"RUNS", "job=ubuntu-latest skip", false, "ordinary"},
		{"RUNS, snapshot: a", "job=ci skip", false, "not run"},
	} {
		in := ci("a: {RUNS}", "b: {needs: a, "+tt.job+"}")
		in.Work.Workflow.Runners = jobspec.Runners{Labels: []string{tt.rules}, NotRunHere: true, SkipsUnsupported: tt.byDefault}
		if got := describeNotRun(mustPlan(t, in).Jobs[1].Workflow); got != tt.want {
			t.Errorf("%+v: got %s", tt, got)
		}
	}
}
