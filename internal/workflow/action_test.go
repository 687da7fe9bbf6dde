package workflow

import (
	"reflect"
	"testing"

	"github.com/codepr/narwhal/internal/workflow/expr"
)

const (
	nodeAction = `name: Tool ${{ is not evaluated
branding: {icon: x}
inputs:
  token: {description: "use ${{ secrets.X }}", default: "${{ github.token }}", required: 'true', type: [any]}
  none: {default: null, required: maybe}
  depth: {Default: 1, deprecationmessage: old}
outputs: {path: {description: x}}
runs: {using: Node24, main: a.js, post: b.js, post-if: success()}
`
	compositeAction = `outputs: {v: {value: "${{ steps.a.outputs.v }}"}}
runs:
  using: composite
  steps:
    - {id: a, run: x, shell: "${{ inputs.shell }}"}
    - uses: actions/deploy-pages@v4
`
)

func TestReadAction(t *testing.T) {
	a, errs := ReadAction("action.yml", []byte(nodeAction))
	if errs != nil {
		t.Fatal(errs)
	}
	want := []Input{
		{Pos: Pos{4, 3}, Name: "token", Description: "use ${{ secrets.X }}", Required: true, Default: expr.Str("${{ github.token }}")},
		{Pos: Pos{5, 3}, Name: "none", Default: expr.Str("")},
		{Pos: Pos{6, 3}, Name: "depth", Default: expr.Str("1"), Deprecation: "old"},
	}
	if !reflect.DeepEqual(a.Inputs, want) || a.Using != "node24" || a.Main != "a.js" || a.Post != "b.js" || a.PostIf != "success()" {
		t.Errorf("got %+v", a)
	}

	if a, errs = ReadAction("action.yml", []byte(compositeAction)); errs != nil {
		t.Fatal(errs)
	}
	if len(a.Steps) != 2 || compact(a.Outputs) != `{"v":"${{ steps.a.outputs.v }}"}` {
		t.Errorf("got %+v", a)
	}
	wantMessages(t, HostedSteps("action.yml", a.Steps, HostedAction.Effect), "6:7 Pages")
}

var invalidActions = [][2]string{
	{"name: a", `1:1 "runs" is missing`},
	{"runs:", "1:6 empty"},
	{"runs: {using: python, main: a}", "1:15 expected composite"},
	{"runs: {using: node20}", `1:1 "main" is missing`},
	{"runs: {using: composite}", `1:1 "steps" is missing`},
	{"runs: {using: node20, main: a, post-if: 'a b'}", "1:41 not available"},
	{"runs: {using: composite, steps: [{run: a}]}", `1:34 "shell" is missing`},
	{"runs: {using: composite, steps: [{shell: sh, run: '${{ secrets.A }}'}]}", `1:56 "secrets" is not available`},
}

func TestInvalidActions(t *testing.T) {
	for _, tt := range invalidActions {
		_, errs := ReadAction("action.yml", []byte(tt[0]))
		wantMessages(t, errs, tt[1])
	}
}

func FuzzReadAction(f *testing.F) {
	f.Add([]byte(nodeAction))
	f.Add([]byte(compositeAction))
	for _, tt := range invalidActions {
		f.Add([]byte(tt[0]))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		a, errs := ReadAction("f.yml", data)
		if (a == nil) == (errs == nil) {
			t.Fatalf("ReadAction = %v, %v; want either an action or errors", a, errs)
		}
		checkPositions(t, errs)
		if a != nil {
			errs, warnings := a.Unsupported()
			checkPositions(t, errs, warnings)
		}
	})
}
