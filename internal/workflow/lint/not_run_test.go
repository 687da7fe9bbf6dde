package lint

import (
	"fmt"
	"strings"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func TestWarningsAboutWhatIsNotRunHere(t *testing.T) {
	const text = `on: push
jobs:
  windows: {runs-on: Windows-latest, steps: [{run: a}]}
  macos: {needs: windows, runs-on: macos-15, steps: [{run: a}]}
  scan: {runs-on: linux, steps: [{uses: github/codeql-action/init@v3}]}
  report: {runs-on: linux, steps: [{uses: github/codeql-action/upload-sarif@v3}]}
  ship: {needs: [macos, scan, report], runs-on: linux, steps: [{run: a}]}`
	want := []string{"3 Windows", "4 macOS", "5 so this step", "6 so this step", `7 "job=ci/ship run"`, `7 "scan"`}

	errs, warnings, err := Check(tree{}, Workflow, []pipeline.Document{{Path: "ci.yml", Data: []byte(text)}}, nil)
	if errs != nil || err != nil || len(warnings) != len(want) {
		t.Fatalf("got %v, %v, and the warnings\n%v", errs, err, warnings)
	}
	for i, w := range warnings {
		if line, part, _ := strings.Cut(want[i], " "); fmt.Sprint(w.Line) != line || !strings.Contains(w.Message, part) {
			t.Errorf("got %v, want %s", w, want[i])
		}
	}
}
