package lint

import (
	"fmt"
	"io/fs"
	"slices"
	"testing"
	"testing/fstest"

	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/pipeline"
)

// tree is a pipeline.Tree with the text of each file.
type tree map[string]string

func (t tree) ReadFile(path string) ([]byte, error) {
	if text, ok := t[path]; ok {
		return []byte(text), nil
	}
	return nil, fs.ErrNotExist
}

func (t tree) ReadDir(path string) (map[string]fs.FileMode, error) {
	files, modes := fstest.MapFS{}, map[string]fs.FileMode{}
	for name := range t {
		files[name] = &fstest.MapFile{}
	}
	entries, err := files.ReadDir(path)
	for _, e := range entries {
		modes[e.Name()] = e.Type()
	}
	return modes, err
}

func TestCheck(t *testing.T) {
	const ci = ".github/workflows/ci.yml"
	files := tree{
		ci: `on: push
jobs:
  call: {uses: ./.github/workflows/called.yml, with: {nope: 1}}
  missing: {uses: ./.github/workflows/missing.yml}
  options: {runs-on: ubuntu-latest, container: {image: a, options: --nope}, steps: [{run: a}]}
  actions:
    runs-on: ubuntu-latest
    steps:
      - uses: ./loop
      - uses: ./image
      - uses: ./generated
`,
		".github/workflows/called.yml": "on: workflow_call\njobs: {a: {runs-on: linux, snapshot: a, steps: [{run: a}]}}",
		"loop/action.yaml":             "runs:\n  using: composite\n  steps: [{uses: ./loop}, {uses: $/invalid}]",
		"invalid/action.yml":           "name: a",
		"image/Dockerfile":             "",
	}
	errs, warnings, err := Check(files, Workflow, []pipeline.Document{{Path: ci, Data: []byte(files[ci])}}, nil)
	var got []string
	for _, e := range slices.Concat(errs, warnings) {
		got = append(got, fmt.Sprint(e.File, ":", e.Line))
	}
	want := []string{".github/workflows/called.yml:2", ci + ":3", ci + ":4", ci + ":5", "invalid/action.yml:1", ci + ":10", ci + ":11"}
	if !slices.Equal(got, want) || len(warnings) != 2 || err != nil {
		t.Errorf("got errors\n%v\nwarnings\n%v\n%v; want %q", errs, warnings, err, want)
	}
}

func TestFindWorkflows(t *testing.T) {
	files := tree{
		".github/workflows/b.yaml": "", ".github/workflows/_a.yml": "", ".github/workflows/README.md": "",
		".github/workflows/dir.yml/c.yml": "", ".gitea/workflows/d.yml": "",
	}
	for forge, want := range map[string][]string{
		"github": {".github/workflows/_a.yml", ".github/workflows/b.yaml"},
		"gitea":  {".gitea/workflows/d.yml"},
	} {
		if got, err := workflow.Find(files, forge); !slices.Equal(got, want) || err != nil {
			t.Errorf("Find(%q) = %q, %v; want %q", forge, got, err, want)
		}
	}
	if got, err := workflow.Find(tree{"a": ""}, ""); got != nil || err != nil {
		t.Errorf("without workflows, Find = %q, %v", got, err)
	}
}

func TestDetect(t *testing.T) {
	for _, tt := range []struct {
		name, text string
		want       Kind
	}{
		{"/r/.forgejo/workflows/action.yml", "[", Workflow},
		{"/r/.narwhal/action.yml", "on: push", Pipeline},
		{"/r/action.yaml", "[", Action},
		{"/r/action.yml", "steps: [{command: a}]", Pipeline},
		{"", "\ufeffruns: {}", Action},
		{"", `{"on": "push"}`, Workflow},
		{"", "jobs: {a: {runs-on: x}}", Workflow},
		{"", "jobs: {runs: {steps: [{command: 'on: runs-on'}]}}", Pipeline},
		{"", "[", Pipeline},
	} {
		if got := Detect(tt.name, []byte(tt.text)); got != tt.want {
			t.Errorf("Detect(%q, %q) = %d, want %d", tt.name, tt.text, got, tt.want)
		}
	}
}

func TestCheckFindsWhatDependsOnTheCaller(t *testing.T) {
	const ci, called = ".github/workflows/ci.yml", ".github/workflows/called.yml"
	const steps = "steps: [{run: a}]"
	files := tree{
		called: "on: {workflow_call: {inputs: {os: {type: string}}}}\n" +
			"jobs: {a: {runs-on: '${{ inputs.os }}', " + steps + "}}",
	}
	for job, want := range map[string][]string{
		"runs-on: 'windows-${{ matrix.v }}', strategy: {matrix: {v: [2025]}}, " + steps: {ci + ":2"},
		"runs-on: '${{ matrix.v }}', strategy: {matrix: {v: [macos-15]}}, " + steps:     {ci + ":2"},
		"uses: ./" + called + ", with: {os: macos-15}":                                  {called + ":2"},
		"uses: ./" + called + ", with: {os: ubuntu-latest}":                             nil,
	} {
		text := "on: push\njobs: {a: {" + job + "}}"
		errs, warnings, err := Check(files, Workflow, []pipeline.Document{{Path: ci, Data: []byte(text)}}, nil)
		var got []string
		for _, e := range warnings {
			got = append(got, fmt.Sprint(e.File, ":", e.Line))
		}
		if !slices.Equal(got, want) || errs != nil || err != nil {
			t.Errorf("%s: got %v, %v, %v; want warnings at %q", job, warnings, errs, err, want)
		}
	}
}
