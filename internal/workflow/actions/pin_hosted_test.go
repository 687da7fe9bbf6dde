package actions

import (
	"testing"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

func TestHostedActions(t *testing.T) {
	const codeQL, attest = "github/codeql-action/analyze@v3", "actions/attest@v2"
	n := newWorld(t).node()
	n.own = files{"scan/action.yml": `{inputs: {go: {}}, runs: {using: composite, steps: [{if: inputs.go, uses: ` + codeQL + `}]}}`}

	for _, tt := range []struct {
		uses, rules string
		byDefault   bool
		want        string
	}{
		{codeQL, "", false, "error"},
		{codeQL, "", true, "job"},
		{codeQL, "uses=* skip", false, "job"},
		{codeQL + "\nif: always()", "", true, "job"},
		{codeQL + "\nif: github.ref == 'x'", "", false, ""},
		{codeQL + "\nif: steps.a.outputs.x", "", true, "part"},
		{codeQL + "\ncontinue-on-error: true", "", true, "step"},
		{"./scan", "", true, ""},
		{"./scan\nwith: {go: a}", "", true, "part"},
		{"./scan\nwith: {go: a}\nif: failure()", "", true, ""},
		{attest, "", false, "error"},
		{attest, "", true, "step"},
		{attest, "uses=actions/attest* fail", true, "error"},
		{"GitHub/codeql-action/upload-sarif@v3", "", false, "step"},
	} {
		n.work.Workflow.Runners = jobspec.Runners{Labels: []string{tt.rules}, SkipsUnsupported: tt.byDefault}
		got := ""
		switch spec := n.pin(tt.uses); {
		case spec.Failure != "":
			got = "error"
		case spec.NotRun != "":
			got = "job"
		case spec.MissingActions != nil:
			got = "part"
		case spec.SkippedActions != nil:
			got = "step"
		}
		if got != tt.want {
			t.Errorf("%+v: got %q", tt, got)
		}
	}

	if got := n.requests.Load(); got > 0 {
		t.Errorf("the plans sent %d requests", got)
	}
}

func TestJobRunsForItsOtherSteps(t *testing.T) {
	const tests, scan, pages = "./test", "github/codeql-action/init@v3", "actions/deploy-pages@v4"
	n := newWorld(t).node()
	n.own = files{"test/action.yml": `{runs: {using: composite, steps: [{run: make, shell: sh}]}}`}
	n.work.Workflow.Runners.SkipsUnsupported = true

	for _, tt := range []struct {
		uses            []string
		runs, endsEarly bool
	}{
		{[]string{scan, tests}, true, false},
		{[]string{scan, tests + "\nif: matrix.depth == 1"}, false, false},
		{[]string{tests, "actions/configure-pages@v5", pages}, true, true},
		{[]string{"actions/configure-pages@v5", pages}, false, true},
		{[]string{pages, tests}, false, true},
	} {
		spec := n.pin(tt.uses...)
		if (spec.NotRun == "") != tt.runs || (spec.EndsEarly != "") != tt.endsEarly || spec.Failure != "" {
			t.Errorf("%+v: got %+v", tt, spec)
		}
	}
}
