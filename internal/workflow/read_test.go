package workflow

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/codepr/narwhal/internal/lib/yamldoc"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/pipeline"
)

const oneJob = "jobs: {a: {runs-on: x, steps: [{run: x}]}}"

// inJob returns a workflow whose job has more keys. They start at 6:5.
func inJob(lines ...string) string {
	return "on: push\njobs:\n  a:\n    runs-on: x\n    steps: [{run: x}]\n    " + strings.Join(lines, "\n    ")
}

// inSteps returns a workflow whose job has these steps. They start at 6:5.
func inSteps(lines ...string) string {
	return "on: push\njobs:\n  a:\n    runs-on: x\n    steps:\n    " + strings.Join(lines, "\n    ")
}

func mustRead(t *testing.T, text string) *Workflow {
	t.Helper()
	w, errs := Read("ci.yml", []byte(text))
	if errs != nil {
		t.Fatalf("Read: %v\n%s", errs, text)
	}
	return w
}

func compact(v expr.Value) string {
	data, _ := v.MarshalJSON()
	return string(data)
}

// wantMessages checks that a list has one message for each "LINE:COLUMN text", in order.
func wantMessages(t *testing.T, got pipeline.Errors, want ...string) {
	t.Helper()
	ok := len(got) == len(want)
	for i := 0; ok && i < len(want); i++ {
		pos, text, _ := strings.Cut(want[i], " ")
		ok = pos == fmt.Sprintf("%d:%d", got[i].Line, got[i].Column) && strings.Contains(got[i].Message, text)
	}
	if !ok {
		t.Errorf("got:\n%v\nwant %q", got, want)
	}
}

const fullWorkflow = `name: CI
on:
  push: {branches: main, paths: [a, "!b"], tags: }
  schedule: [{cron: "0 3 * * 1", timezone: Europe/Berlin}]
  workflow_dispatch:
    inputs:
      level: {type: choice, options: [1, b], default: b, required: true}
      plain:
  workflow_call:
    secrets: {key: {required: true}}
    outputs: {v: {value: "${{ jobs.test.outputs.v }}"}}
env: &env {http_proxy: a, HTTP_PROXY: 1.10, EMPTY: }
jobs:
  test:
    runs-on: ubuntu-latest
    if: false
    env: *env
    timeout-minutes: "5"
    steps:
      - {id: one, uses: a/b@v1, with: {n: 3.10, b: True}}
      - run: echo ${{ hashFiles('x') }}
  call:
    needs: [TEST, test]
    uses: ./.github/workflows/b.yml
    with: {n: 1, b: true, s: "1"}
    secrets: inherit
`

func TestRead(t *testing.T) {
	w := mustRead(t, fullWorkflow)
	test, call, dispatch := w.Job("test"), w.Job("call"), w.Event("workflow_dispatch")
	for i, pair := range [][2]any{
		{w.Name, "CI"},
		{w.Event("push").Filters, map[string][]string{"branches": {"main"}, "paths": {"a", "!b"}}},
		{w.Event("schedule").Schedules, []Schedule{{Pos{4, 14}, "0 3 * * 1", "Europe/Berlin"}}},
		{dispatch.Inputs, []Input{
			{Pos: Pos{7, 7}, Name: "level", Type: "choice", Required: true, Default: expr.Str("b"), Options: []string{"1", "b"}},
			{Pos: Pos{8, 7}, Name: "plain", Type: "string"},
		}},
		{w.Event("workflow_call").Secrets, []Input{{Pos: Pos{10, 15}, Name: "key", Required: true}}},
		{compact(w.Event("workflow_call").Outputs), `{"v":"${{ jobs.test.outputs.v }}"}`},
		{compact(test.Env), `{"http_proxy":"a","HTTP_PROXY":"1.1","EMPTY":""}`},
		{test.If, "false"},
		{test.TimeoutMinutes, expr.Num(5)},
		{test.KeyPos["if"], Pos{16, 5}},
		{compact(test.Steps[0].With), `{"n":"3.1","b":"true"}`},
		{test.Steps[1], Step{Pos: Pos{21, 9}, Run: "echo ${{ hashFiles('x') }}"}},
		{call.Needs, []string{"test"}},
		{compact(call.With), `{"n":1,"b":true,"s":"1"}`},
		{call.InheritSecrets && call.Secrets.IsNull(), true},
	} {
		if !reflect.DeepEqual(pair[0], pair[1]) {
			t.Errorf("value %d = %+v, want %+v", i, pair[0], pair[1])
		}
	}
}

func TestForgejoDialect(t *testing.T) {
	for text, warning := range map[string][]string{
		inSteps("- {run: a, if: secrets.A}", "services: {db: {image: a, cmd: [a, b]}}", "enable-openid-connect: false"): nil,

		"name: Copy to ${{ vars.HOST }}\non: push\n" + oneJob:  nil,
		inJob("container: {options: --user 1000}"):             nil,
		"on: push\njobs: {a: {runs-on: macos, uses: ./b.yml}}": {"2:12 no effect"},
	} {
		w, errs := Read(".forgejo/workflows/ci.yml", []byte(text))
		if errs != nil {
			t.Error(errs)
			continue
		}
		errs, warnings := w.Unsupported()
		wantMessages(t, errs)
		wantMessages(t, warnings, warning...)
		if _, errs := Read(".github/workflows/ci.yml", []byte(text)); errs == nil {
			t.Errorf("GitHub rejects this, but narwhal does not:\n%s", text)
		}
	}
}

func TestScalars(t *testing.T) {
	for text, want := range map[string]string{
		"on": `"on"`, "yes": `"yes"`, "No": `"No"`, "TRUE": "true", "tRUE": `"tRUE"`, "~": "null", "'~'": `"~"`,
		"3.10": "3.1", `"3.10"`: `"3.10"`, "0755": "755", "0o17": "15", "0x1F": "31", "0x": `"0x"`, "0b1": `"0b1"`,
		"1_000": `"1_000"`, "1e3": "1000", "-.inf": "-1e999", "Infinity": `"Infinity"`, "1.2.3": `"1.2.3"`,
		"2024-01-02": `"2024-01-02"`, "80:80": `"80:80"`, "!!str 1.0": `"1.0"`, "!!float 1": "1",
	} {
		w := mustRead(t, inJob("strategy:", "  matrix:", "    v:", "    - "+text))
		if got := compact(w.Jobs[0].Strategy.Get("matrix", "v").Items()[0]); got != want {
			t.Errorf("%s is read as %s, want %s", text, got, want)
		}
	}
}

func TestEncodings(t *testing.T) {
	text := inSteps("- run: |", "    é", "    b", "")
	wide := []byte("\xff\xfe")
	for _, unit := range utf16.Encode([]rune(text)) {
		wide = append(wide, byte(unit), byte(unit>>8))
	}
	for _, data := range []string{"\ufeff" + text, strings.ReplaceAll(text, "\n", "\r\n"), string(wide)} {
		if got := mustRead(t, data).Jobs[0].Steps[0].Run; got != "é\nb\n" {
			t.Errorf("%.20q: run = %q", data, got)
		}
	}
}

var invalidWorkflows = [][2]string{
	{"", `1:1 add "on" and "jobs"`},
	{"- a", "1:1 must be a mapping"},
	{oneJob, `1:1 "on" is missing`},
	{"on: []\n" + oneJob, "1:1 no event"},
	{"on: psuh\n" + oneJob, `1:5 did you mean "push"`},
	{"on: push\njobs: {}", "2:1 no job"},
	{"on: push\nname: ${{ github.ref }}\n" + oneJob, "2:7 not allowed here"},
	{"on: {push: {branches: [!main ]}}\n" + oneJob, "1:24 in quotes"},
	{"on: {schedule: [{cron: '61 * * * *'}]}\n" + oneJob, "1:24 five fields"},
	{"on: {schedule: [{cron: '1 * * * *', timezone: Mars}]}\n" + oneJob, "1:47 time zone"},
	{"on: {workflow_dispatch: {inputs: {a: {type: choice}}}}\n" + oneJob, `1:35 needs "options"`},
	{"on: {workflow_call: {inputs: {a: {}}}}\n" + oneJob, `1:34 "type" is missing`},
	{"on: push\njobs: {a.b: {runs-on: x}}", "2:8 not a valid ID"},
	{"on: push\njobs: {a: {runs-on: x}, A: {runs-on: x}}", "2:25 already on line 2"},
	{"on: push\njobs: {a: {runs-on: []}}", "2:12 empty"},
	{"on: push\njobs: {a: {runs-on: x, needs: b}, b: {runs-on: x, needs: a}}", "2:51 a → b → a"},
	{"on: push\njobs: {test: {runs-on: x}, b: {runs-on: x, needs: tset}}", `2:51 did you mean "test"`},
	{inJob("timeout_minutes: 1"), `6:5 did you mean "timeout-minutes"`},
	{inJob("timeout-minutes: soon"), "6:22 expected a number"},
	{inJob("continue-on-error: yes"), "6:24 true or false"},
	{inJob("uses: a/b/c.yml@v1"), `6:5 either "steps", or "uses"`},
	{inJob("if: env.A"), `6:9 "env" is not available`},
	{inJob("name: a ${{ secrets.A }}"), `6:17 "secrets" is not available`},
	{inJob("name: {{ matrix.a }}"), "6:11 starts with ${{"},
	{inJob("env: {A: [1]}"), "6:14 not a list"},
	{inJob("env: {<<: {A: b}}"), "6:11 merge keys"},
	{inJob("env: {A: '${{ hashFiles(1) }}'}"), "6:19 only in a step"},
	{inJob("strategy: {matrix: {os: []}}"), "6:25 no values"},
	{inJob("container: {env: {A: b}}"), `6:16 "image" is missing`},
	{inJob("permissions: {contents: all}"), "6:29 one of read, write, none"},
	{inSteps("- name: a"), `6:7 needs "run"`},
	{inSteps("-"), "6:6 empty"},
	{inSteps("- {run: a, uses: a/b@v1}"), `6:16 either "run"`},
	{inSteps("- uses: actions/checkout"), "6:13 OWNER/REPO@REF"},
	{inSteps("- {run: a, id: x}", "- {run: a, id: X}"), "7:20 already has the ID"},
	{inSteps("- {run: a, id: __x}"), "6:20 reserved"},
	{inSteps("- {run: a, if: secrets.A}"), `6:20 "secrets" is not available`},
	{inSteps("- run: |", "    one", "    é ${{ nope }}"), `8:15 "nope" is not available`},
	{inSteps("- run: ${{ always() }}"), "6:16 only in a condition"},
	{inSteps("- run: ${{ 1 }}" + strings.Repeat("x", maxTemplate)), "6:12 at most 21000"},
}

func TestInvalidWorkflows(t *testing.T) {
	for _, tt := range invalidWorkflows {
		t.Run(tt[1], func(t *testing.T) {
			_, errs := Read("ci.yml", []byte(tt[0]))
			wantMessages(t, errs, tt[1])
		})
	}
}

func repeated(n int, format string) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, i, i+1)
	}
	return b.String()
}

func TestLimits(t *testing.T) {
	nested := func(n int) string {
		return inJob("strategy: {matrix: {a: " + strings.Repeat("[", n) + strings.Repeat("]", n) + "}}")
	}
	const aroundVector = 5 // the file, jobs, the job, strategy and matrix
	mustRead(t, nested(maxDepth-aroundVector))
	for want, text := range map[string]string{
		"1 MiB":             inJob("#" + strings.Repeat("x", yamldoc.MaxSize)),
		"50 levels":         nested(maxDepth - aroundVector + 1),
		"expanding aliases": "a: &a0 x\n" + repeated(30, "a%[2]d: &a%[2]d [*a%[1]d, *a%[1]d]\n"),
		"its own anchor":    "on: &a [*a]",
		"limit is 1000":     "on: push\njobs:\n" + repeated(maxJobs+1, "  j%[1]d: {runs-on: x%[2]d}\n"),
		"limit is 500":      "on:\n  workflow_call:\n    secrets:\n" + repeated(maxDeclared+1, "      s%d_%d:\n") + oneJob,
		"too many messages": repeated(5000, "k%d: %d\n"),
	} {
		if _, errs := Read("ci.yml", []byte(text)); len(errs) > maxReported || !strings.Contains(errs.Error(), want) {
			t.Errorf("got %.300v, want %q", errs, want)
		}
	}
}

// checkPositions fails if a message lacks its file, its position or its text.
func checkPositions(t *testing.T, lists ...pipeline.Errors) {
	for _, list := range lists {
		for _, e := range list {
			if e.File != "f.yml" || e.Line < 1 || e.Column < 1 || e.Message == "" || strings.ContainsAny(e.Message, "\n\x1b") {
				t.Errorf("malformed message %#v", e)
			}
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add([]byte(fullWorkflow))
	f.Add([]byte(inJob(`env: {"a\nb\e": []}`, `services: {"\e": {"\n": 1}}`)))
	for _, tt := range invalidWorkflows[:len(invalidWorkflows)-1] {
		f.Add([]byte(tt[0]))
	}
	for _, tt := range unsupportedCases {
		f.Add([]byte(tt.file))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		w, errs := Read("f.yml", data)
		if (w == nil) == (errs == nil) {
			t.Fatalf("Read = %v, %v; want either a workflow or errors", w, errs)
		}
		if checkPositions(t, errs); w == nil {
			return
		}
		errs, warnings := w.Unsupported()
		checkPositions(t, errs, warnings)
		for i := range w.Jobs {
			if w.Jobs[i].Uses != "" {
				checkPositions(t, CheckCall(w, &w.Jobs[i], w, w.Credentials(&w.Jobs[i], false, nil)))
			}
		}
	})
}
