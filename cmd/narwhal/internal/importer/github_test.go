package importer

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/pipeline"
)

const (
	otherWorkflow  = ".github/workflows/other.yml"
	calledWorkflow = ".github/workflows/called.yml"
	callsWorkflow  = "uses: ./" + calledWorkflow
	onLinux        = "runs-on: ubuntu-latest, "
	reusable       = `
on:
  workflow_call:
    inputs: {deploy: {type: boolean}, target: {type: string, default: all}}
    secrets: {key: {}}
    outputs: {version: {value: "v${{ jobs.make.outputs.v }}"}}
jobs:
  make:
    runs-on: ubuntu-latest
    outputs: {v: "${{ inputs.target }}1"}
    steps: [{run: "make ${{ inputs.target }} <${{ secrets.key }}> ${{ github.workflow }} ${{ github.job }}"}]
  deploy: {needs: make, if: inputs.deploy, runs-on: ubuntu-latest, steps: [{run: "deploy ${{ needs.make.outputs.v }}"}]}
`
)

// oneJob returns a workflow in which the job's keys start in line 4.
func oneJob(on string, keys ...string) string {
	if !strings.Contains(strings.Join(keys, ""), "runs-on") {
		keys = append(keys, "runs-on: ubuntu-latest")
	}
	return "on: " + on + "\njobs:\n  j:\n    " + strings.Join(keys, "\n    ") + "\n"
}

func script(text string) string { return fmt.Sprintf("steps: [{run: %q}]", text) }

// scriptsOf converts a repository completely and runs a build. It returns the sorted scripts of the steps that run,
// with the values of their expressions.
func scriptsOf(t *testing.T, input files, facts pipeline.Facts) (scripts []string) {
	t.Helper()
	result, file := input.convert(t)
	if len(result.Problems) > 0 {
		t.Fatalf("%v\nproblems %v\n%s", input, result.Problems, result.YAML)
	}
	facts = withContexts(facts)
	runJobs(t, planFor(t, file, facts), trial{run: func(job *pipeline.Job) map[string]string {
		own, err := expr.ParseJSON([]byte(job.Runtime.Contexts))
		if err != nil {
			t.Fatal(err)
		}
		secrets := expr.Strings(map[string]string{"KEY": "key", "OUTER": "outer"})
		scope := expr.Scope{Contexts: facts.Expressions.Contexts.Merge(own).With("secrets", secrets)}
		for _, s := range job.Steps {
			if s.Skip == "" && s.Runtime != nil {
				scripts = append(scripts, textOf(t, scope, s.Runtime.Run))
			}
		}
		return outputsOf(t, job, scope)
	}})
	slices.Sort(scripts)
	return scripts
}

func textOf(t *testing.T, scope expr.Scope, template string) string {
	t.Helper()
	text, err := scope.Text(template)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// outputsOf evaluates the "outputs" of a job.
func outputsOf(t *testing.T, job *pipeline.Job, scope expr.Scope) map[string]string {
	t.Helper()
	var program workflow.Program
	if job.Runtime != nil && json.Unmarshal([]byte(job.Runtime.Program), &program) != nil {
		t.Fatalf("invalid program %s", job.Runtime.Program)
	}
	outputs := map[string]string{}
	for name, template := range program.Outputs.Fields() {
		outputs[name] = textOf(t, scope, template.String())
	}
	return outputs
}

// TestMatrixValues compares expressions in the converted matrix with the same expressions in the original one.
func TestMatrixValues(t *testing.T) {
	long := strings.Repeat("x", 200)
	for _, list := range []string{
		`["a", null]`, `["a", "b"]`, `[0, 1]`, `[3.1, "3.10", 3.9]`, `[true, false]`, `[true, "true", "false"]`, `["", "a", "a"]`,
		`[{"k": "a", "n": 0}, {"k": "b"}]`, `[["a"], ["b", "c"]]`, `["a\nb", "${X}", " c"]`, `["` + long + `", "b"]`, `["it's"]`,
	} {
		for _, source := range []string{
			"matrix.v || 'none'", "matrix.v == '3.10'", "matrix.v == true", "matrix.v == 'true'", "matrix.V.k", "!matrix.v.n",
			"toJSON(matrix.v)", "toJSON(matrix)", "contains(matrix.v, 'a')", "matrix['v'][1]", "matrix.v > 3.5",
			"matrix.missing", "strategy.job-index && 'later' || 'first'",
		} {
			template := "<${{ format('{0}', " + source + ") }}>"
			values, _ := expr.ParseJSON([]byte(list))
			var want []string
			for i, v := range values.Items() {
				contexts := expr.Map().With("matrix", expr.Map().With("v", v)).
					With("strategy", expr.Map().With("job-index", expr.Num(float64(i))))
				text, _ := expr.Scope{Contexts: contexts}.Text(template)
				want = append(want, text)
			}
			input := files{githubFile: oneJob("push", "strategy: {matrix: {v: "+list+"}}", script(template))}
			if got := scriptsOf(t, input, sampleBuilds()[0]); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
				t.Errorf("%s with %s: got %q, want %q", source, list, got, want)
			}
		}
	}
}

func TestGitHubScripts(t *testing.T) {
	const withInputs = "{push: {}, workflow_dispatch: {inputs: {Go: {type: boolean, default: true}, to: {default: prod}}}}"
	inputs := oneJob(withInputs, script("${{ inputs.go }},${{ inputs.to }},${{ github.event.inputs.go == 'true' }},${{ inputs.x }}"))
	push, manual := sampleBuilds()[0], pipeline.Facts{Event: "manual", Branch: "main"}
	cron := oneJob("{push: {}, schedule: [{cron: 0 1 * * *}]}", script("<${{ github.event.schedule }}>"))
	for name, test := range map[string]struct {
		text  string
		facts pipeline.Facts
		want  string
	}{
		"inputs of a push":     {inputs, push, ",,false,"},
		"inputs of a dispatch": {inputs, manual, "true,prod,true,"},
		"cron of a push":       {cron, push, "<>"},
		"cron of a schedule":   {cron, sampleBuilds()[4], "<0 1 * * *>"},
		"shell syntax":         {oneJob("push", script("${A} $${B} $${{ 1 }} ${{ '${{' }}")), push, "${A} $${B} $1 ${{"},
		"include and exclude": {oneJob("push", "strategy: {matrix: {a: [1, 2], b: [p, q], exclude: [{a: 1, b: p}], "+
			"include: [{a: 2, c: z}]}}", script("${{ matrix.a }}${{ matrix.b }}${{ matrix.c }}")), push, "1q|2pz|2qz"},
		"computed matrix": {`{on: push, jobs: {a: {` + onLinux + `outputs: {m: '["x", "y"]'}, steps: [{run: a}]},
			b: {needs: a, ` + onLinux + `strategy: {matrix: {v: "${{ fromJSON(needs.a.outputs.m) }}"}}, ` +
			script("${{ matrix.v }}") + `}}}`, push, "a|x|y"},
		"divided matrix": {`{on: push, jobs: {_a: {runs-on: "${{ matrix.os }}", outputs: {o: out}, steps: [{run: a}],
			strategy: {matrix: {os: [ubuntu-latest, ubuntu-24.04-arm]}}}, b: {needs: _a, ` + onLinux +
			script("${{ needs._a.result }} ${{ needs._a.outputs.o }} ${{ join(needs.*.result) }}") + `}}}`,
			push, "a|a|success out success"},
		"call": {`{name: CI, on: push, jobs: {first: {` + onLinux + `outputs: {t: lib}, steps: [{run: first}]},
			c: {needs: first, ` + callsWorkflow + `, with: {target: "${{ needs.first.outputs.t }}"}, secrets: {key: "${{ secrets.OUTER }}"}},
			last: {needs: c, ` + onLinux + script("last ${{ needs.c.outputs.version }} ${{ needs.c.result }}") + `}}}`,
			push, "first|last vlib1 success|make lib <outer> CI make"},
		"calls of a matrix": {`{name: CI, on: push, jobs: {c: {` + callsWorkflow + `, secrets: inherit,
			strategy: {matrix: {t: [a, b]}}, with: {target: "${{ matrix.t }}", deploy: "${{ matrix.t == 'b' }}"}}}}`,
			push, "deploy b1|make a <key> CI make|make b <key> CI make"},
		"call without secrets": {`{name: CI, on: push, jobs: {c: {` + callsWorkflow + `}}}`, push, "make all <> CI make"},
		"skipped call": {`{on: push, jobs: {c: {if: "false", ` + callsWorkflow + `, with: {deploy: true}},
			last: {needs: c, ` + onLinux + script("last") + `}}}`, push, ""},
	} {
		input := files{githubFile: strings.ReplaceAll(test.text, "\t", " "), calledWorkflow: reusable}
		if !strings.Contains(test.text, callsWorkflow) {
			delete(input, calledWorkflow)
		}
		if got := strings.Join(scriptsOf(t, input, test.facts), "|"); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestEachWorkflowKeepsItsEvents(t *testing.T) {
	input := files{
		githubFile:                  oneJob("{schedule: [{cron: 0 1 * * *}], push: {tags: [v*]}}", script("ci")),
		otherWorkflow:               oneJob("{workflow_dispatch: {}, pull_request: {branches-ignore: [old]}}", script("other")),
		".github/workflows/off.yml": "# on: push\n",
	}
	for i, want := range []string{"", "", "ci", "other", "ci"} {
		facts := sampleBuilds()[i]
		if facts.Event == "schedule" {
			facts.Inputs = map[string]string{"workflow": "ci"}
		}
		if got := strings.Join(scriptsOf(t, input, facts), "|"); got != want {
			t.Errorf("%s: got %q, want %q", facts.Build, got, want)
		}
	}
	for selected, want := range map[string]string{"ci": "", "other": "other"} {
		facts := pipeline.Facts{Event: "manual", Branch: "main", Inputs: map[string]string{"workflow": selected}}
		if got := strings.Join(scriptsOf(t, input, facts), "|"); got != want {
			t.Errorf("a manual build of %s: got %q, want %q", selected, got, want)
		}
	}
}

// TestGitHubProblems checks that each key without an equivalent is reported in its line, which is line 4.
func TestGitHubProblems(t *testing.T) {
	const steps = "steps: [{run: make}]"
	const loop = ".github/workflows/loop.yml"
	repo := files{calledWorkflow: reusable, loop: "on: workflow_call\njobs:\n\n  j: {uses: ./" + loop + "}"}
	for _, text := range []string{
		oneJob("push", "colour: red", steps),
		oneJob("push", "runs-on: windows-latest", steps),
		oneJob("push", "runs-on: ${{ vars.RUNNER }}", steps),
		oneJob("push", "timeout-minutes: ${{ vars.LIMIT }}", steps),
		oneJob("push", "if: cancelled()", steps),
		oneJob("push", "env: ${{ fromJSON(vars.ENV) }}", steps),
		oneJob("push", "env: {x-a: b}", steps),
		oneJob("{schedule: [{cron: 0 1 * * *}, {cron: 0 2 * * *}]}", "if: github.event.schedule == '0 1 * * *'", steps),
		oneJob("push", "environment: ${{ vars.TARGET }}", steps),
		oneJob("push", "container: {image: a, options: --network=host}", steps),
		oneJob("push", "steps: [{uses: github/codeql-action/init@v3}]"),
		oneJob("push", "steps: [{run: make, background: true}]"),
		oneJob("\n\n\n  [push, discussion]", steps),
		oneJob("\n\n\n  push: {paths: ['a?.go']}", steps),
		"on: push\njobs:\n  j:\n    uses: acme/ci/.github/workflows/a.yml@v1",
		"on: push\njobs:\n  j:\n    uses: ./.github/workflows/missing.yml",
		"on: push\njobs:\n  j:\n    uses: ./.github/workflows/loop.yml",
		"on: push\njobs:\n  j:\n    {if: always(), " + callsWorkflow + "}",
	} {
		result, _, err := convertText(t, repo.tree(), githubFile, text)
		if err != nil || !slices.ContainsFunc(result.Problems, func(p draft.Problem) bool { return p.Pos.Line == 4 }) {
			t.Errorf("%s\nerror %v, problems %v; want one in line 4", text, err, result.Problems)
		}
	}
}

func TestWorkflowsThatWouldAffectEachOther(t *testing.T) {
	upload := oneJob("push", "steps: [{uses: actions/upload-artifact@v4, with: {name: dist}}]")
	for _, other := range []string{
		oneJob("push", "steps: [{uses: actions/download-artifact@v4}]"),
		oneJob("{workflow_run: {workflows: [CI], types: [completed]}}", script("make")),
		oneJob("push\nconcurrency: one", "strategy: {matrix: {a: [1, 2]}}", script("make")),
	} {
		alone, _ := files{otherWorkflow: other}.convert(t)
		both, _ := files{githubFile: "name: CI\n" + upload, otherWorkflow: other}.convert(t)
		if len(alone.Problems) > 0 || len(both.Problems) == 0 {
			t.Errorf("%s\nproblems %v alone, and %v with another workflow", other, alone.Problems, both.Problems)
		}
	}
}

func TestOnlyJobsThatNeedAnEngineGetOne(t *testing.T) {
	const build = "uses: docker/build-push-action@v6, with: {tags: '${{ vars.TAG }}', push: '${{ vars.PUSH }}'"
	repo := files{"pack/action.yml": "runs: {using: composite, steps: [{shell: sh, run: docker build .}]}"}
	for step, want := range map[string]bool{
		"run: docker compose up": true, "uses: ./pack": true, build + ", load: true}": true,
		"run: echo docker run": false, "uses: docker://alpine": false, build + "}": false,
	} {
		result, _, err := convertText(t, repo.tree(), githubFile, oneJob("push", "steps: [{"+step+"}]"))
		if err != nil || len(result.Problems) > 0 || strings.Contains(string(result.YAML), "docker: true") != want {
			t.Errorf("%s: error %v, problems %v; want docker: %t in\n%s", step, err, result.Problems, want, result.YAML)
		}
	}
}

func TestOnlyTheWindowsPartOfAMatrixFails(t *testing.T) {
	jobs := planText(t, githubFile, oneJob("push", "runs-on: ${{ matrix.os }}",
		"strategy: {matrix: {os: [ubuntu-latest, windows-2022]}}", script("make")), factsOf(false))
	got := map[string]string{}
	for _, j := range jobs {
		got[j.Name] = j.Steps[0].Name
	}
	if want := map[string]string{"j-ubuntu-latest": "make", "j-windows-2022": "import-incomplete"}; !maps.Equal(got, want) {
		t.Errorf("the first steps are %v, want %v", got, want)
	}
}

func TestOnlyWorkflowsThatPassLintAreRunnable(t *testing.T) {
	result, _ := files{
		githubFile:          oneJob("push", "if: cancelled()", script("make")),
		otherWorkflow:       oneJob("push", "steps: [{uses: ./broken}]"),
		"broken/action.yml": "runs: {using: composite}",
	}.convert(t)
	if !slices.Equal(result.Runnable, []string{githubFile}) || len(result.Problems) != 2 {
		t.Errorf("runnable %v, problems %v; want only %s, and a problem for each file", result.Runnable, result.Problems, githubFile)
	}
}
