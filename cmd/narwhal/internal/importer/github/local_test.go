package github

import (
	"strings"
	"testing"
	"testing/fstest"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

const (
	greetAction = `
inputs:
  Node: {required: true}
  word: {default: hello}
outputs:
  text: {value: "${{ steps.s.outputs.text }}!"}
runs:
  using: composite
  steps:
    - uses: actions/setup-node@v4
      with: {node-version: "${{ inputs.node }}"}
    - id: s
      shell: bash
      run: echo "text=${{ inputs.word }} $WHO" >> $GITHUB_OUTPUT
    - if: inputs.word == 'bye'
      shell: bash
      run: exit 1
`
	reusableWorkflow = `
on:
  workflow_call:
    inputs:
      deploy: {type: boolean}
      target: {type: string, default: all}
    secrets: {key: {}, other: {}}
    outputs:
      version: {value: "${{ jobs.make.outputs.v }}"}
jobs:
  make:
    runs-on: ubuntu-latest
    outputs: {v: "1"}
    steps:
      - run: make ${{ inputs.target }} "${{ secrets.key }}" "${{ secrets.other }}"
      - {run: ./deploy, if: inputs.deploy}
`
	callReusable = "uses: ./.github/workflows/reusable.yml"
)

// repository returns the files that the tests' workflows refer to.
func repository() fstest.MapFS {
	repo := fstest.MapFS{}
	for name, text := range map[string]string{
		".nvmrc":                         "v20.1.0\n",
		"go.mod":                         "module a\n\ngo 1.22\n\ntoolchain go1.23.4\n",
		"package.json":                   `{"engines": {"node": "^20.3"}}`,
		"global.json":                    `{"sdk": {"version": "9.0.100", "rollForward": "latestFeature"}}`,
		"pyproject.toml":                 `dev = ["ruff==0.5.1"]`,
		"greet/action.yml":               greetAction,
		"loop/action.yml":                "runs: {using: composite, steps: [uses: ./loop, uses: ./loop]}",
		"script/action.yml":              "runs: {using: node20, main: index.js}",
		"cleanup/action.yml":             "runs: {using: composite, steps: [{run: x, shell: sh, if: always()}]}",
		"ci.sh":                          `cat "$GITHUB_EVENT_PATH"`,
		".github/workflows/reusable.yml": reusableWorkflow,
		".github/workflows/loop.yml":     "on: workflow_call\njobs: {j: {uses: ./.github/workflows/loop.yml}}",
	} {
		repo[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return repo
}

func TestCompositeAction(t *testing.T) {
	workflow := oneJob("push", "strategy: {matrix: {node: [20, 22]}}", steps(
		"id: s, run: 'echo text=outer >> $GITHUB_OUTPUT'",
		"id: g, uses: ./greet, with: {node: '${{ matrix.node }}'}, env: {WHO: you}",
		`run: 'echo "${{ steps.s.outputs.text }}, ${{ steps.g.outputs.text }}$WHO"'`))
	expectOutput(t, workflow, "image: node:${matrix.node}", "-exit 1")
	if got := newSandbox(t).run(workflow, "j"); got != "outer, hello you!\n" {
		t.Errorf("got %q", got)
	}
	expectOutput(t, oneJob("[push, pull_request]", steps("uses: ./greet, if: github.event_name == 'pull_request'")),
		"when: {event: pull_request}")
}

func TestReusableWorkflow(t *testing.T) {
	expectOutput(t, `
on: [push, pull_request]
jobs:
  first: {runs-on: ubuntu-latest, steps: [run: x]}
  call:
    needs: first
    if: github.event_name == 'pull_request'
    `+callReusable+`
    secrets: {key: "${{ secrets.OUTER }}"}
  last: {needs: call, runs-on: ubuntu-latest, steps: [run: "x ${{ needs.call.outputs.version }}"]}
`, "call-make:\n    needs: [first]\n    when: {event: pull_request}", `make all "${SECRET_OUTER}" ""`, "-./deploy",
		"needs: [call-make]", "x ${needs.call-make.outputs.v}")
	expectOutput(t, "on: push\njobs: {c: {"+callReusable+", secrets: inherit, strategy: {matrix: {t: [a, b]}}, "+
		"with: {deploy: true, target: '${{ matrix.t }}'}}}",
		"c-a-make:", `make b "${SECRET_KEY}" "${SECRET_OTHER}"`, "./deploy")
}

func TestCalledWorkflowIsConvertedOnlyForItsCall(t *testing.T) {
	p, err := Convert(repository(), []source.File{
		{Name: ".github/workflows/a.yml", Data: []byte("on: push\njobs: {c: {" + callReusable + "}}")},
		{Name: ".github/workflows/reusable.yml", Data: []byte(reusableWorkflow)},
	})
	if err != nil || len(p.Jobs) != 1 || p.Jobs[0].Name != "c-make" || len(p.Jobs[0].Problems) > 0 {
		t.Errorf("error %v, pipeline %+v", err, p)
	}
}

func TestUnsupportedCalls(t *testing.T) {
	for _, keys := range []string{
		"uses: ./.github/workflows/loop.yml",
		"uses: ./.github/workflows/missing.yml",
		"uses: acme/ci/.github/workflows/reusable.yml@v1",
		callReusable + ", concurrency: one",
		callReusable + ", if: always()",
	} {
		p, result, err := convert(t, "on: push\njobs: {c: {"+keys+"}}")
		if err != nil || !strings.Contains(string(result.YAML), "import-incomplete") || !allFail(p.Jobs) {
			t.Errorf("%s: error %v; want only failing jobs in:\n%s", keys, err, result.YAML)
		}
	}
}

func allFail(jobs []*draft.Job) bool {
	for _, j := range jobs {
		if len(j.Problems) == 0 {
			return false
		}
	}
	return len(jobs) > 0
}
