package lint

import (
	"fmt"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func TestSettingsChangeTheFindings(t *testing.T) {
	const text = `on: push
jobs:
  windows: {runs-on: windows-latest, steps: [{run: a}]}
  ship: {needs: windows, runs-on: linux, steps: [{uses: actions/checkout@v4}]}
  big: {runs-on: big, steps: [{uses: acme/tool@v1}]}
  engine: {runs-on: linux, steps: [{run: docker run a}, {uses: "docker://alpine"}]}
  attest: {runs-on: linux, steps: [{uses: actions/attest@v1}]}
  call: {uses: other/ci/.github/workflows/a.yml@v1}`
	lines := func(list pipeline.Errors) (all []int) {
		for _, e := range list {
			all = append(all, e.Line)
		}
		return all
	}

	for _, tt := range []struct {
		settings Settings
		want     string // the lines of the errors, and of the warnings
	}{
		{nil, "[] [3 4 5 6 7]"},
		{Settings{"runs-on": "big cpu=4; job=ci/ship run"}, "[] [3 6 7]"},
		{Settings{"runs-on": "windows* skip; job=ci/ship,ci/engine skip; uses=* fail"}, "[7] [5]"},
		{Settings{"capabilities": "docker:protected"}, "[] [3 4 5 7]"},
		{Settings{"capabilities": "engine"}, "[] [3 4 5 7]"},
		{Settings{"allow-actions": "acme/*"}, "[6 8] [3 4 5 6 7]"},
		{Settings{"action-pins": "required"}, "[5 6 8] [3 4 5 6 7]"},
		{Settings{"skip-workflows": "c*.yml"}, "[] []"},
	} {
		errs, warnings, err := Check(tree{}, Workflow, []pipeline.Document{{Path: "ci.yml", Data: []byte(text)}}, tt.settings)
		if got := fmt.Sprint(lines(errs), lines(warnings)); got != tt.want || err != nil {
			t.Errorf("%v: got %s, %v, want %s\n%v\n%v", tt.settings, got, err, tt.want, errs, warnings)
		}
	}
}
