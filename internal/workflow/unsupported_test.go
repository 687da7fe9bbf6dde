package workflow

import (
	"slices"
	"strings"
	"testing"
)

// unsupportedCases has valid workflows with at most one error or warning.
var unsupportedCases = []struct {
	file, err, warning string
	inJob              bool // UnsupportedIn returns the error too
}{
	{file: inJob("permissions: read-all", "environment: ${{ inputs.a }}", "concurrency: {group: a, queue: single}")},
	{file: inJob("environment: {name: a, url: '${{ needs.a.outputs.url }}'}")},
	{file: inSteps("- {run: a, background: false}", "- uses: https://example.com/a/b@v1")},
	{file: "on: push\npermissions: {id-token: write}\n" + oneJob},
	{file: "on: gollum\n" + oneJob, err: "1:5 gollum is not supported"},
	{file: "on: [push, gollum]\n" + oneJob, warning: "1:12 gollum is not supported"},
	{file: "on: {pull_request: {types: closed}, release: {types: [published]}, issues: , issue_comment: }\n" + oneJob},
	{file: "on: workflow_run\n" + oneJob, err: "1:5 names no workflow"},
	{file: "on: {workflow_run: {workflows: [CI], types: requested}}\n" + oneJob, err: "1:6 completed"},
	{file: "on: {workflow_run: {workflows: [CI], types: [requested, completed]}}\n" + oneJob, warning: "1:6 completed"},
	{file: "on: {push: {branch: a}}\n" + oneJob, warning: `1:13 did you mean "branches"`},
	{file: "on: {push: {tags: a, tags-ignore: b}}\n" + oneJob, err: "1:22 exclude each other", inJob: true},
	{file: "on: {push: {tags: 'v['}}\n" + oneJob, err: "1:19 invalid pattern"},
	{file: "on: {schedule: [{cron: 0 0 31 2 *}]}\n" + oneJob, warning: "1:24 matches no date"},
	{file: "on: push\njobs: {a: {runs-on: x}}", err: "2:8 no steps", inJob: true},
	{file: "on: push\njobs: {a: {uses: a/b@v1}}", err: "2:18 not a workflow file", inJob: true},
	{file: "on: push\njobs: {a: {runs-on: [self-hosted, macOS], steps: [{run: x}]}}", warning: "2:35 macOS"},
	{file: strings.Replace(inJob("strategy: {matrix: {os: [a, windows-2022], b: [macos]}}"), "x", "${{ matrix.os }}", 1), warning: "6:33 Windows"},
	{file: strings.Replace(inJob("strategy: {matrix: {include: [{t: {os: macos-15}}]}}"), "x", "${{ matrix.t.os }}", 1), warning: "6:44 macOS"},
	{file: strings.Replace(inJob(), "x", "${{ vars.A == 'macos' && 'a' || 'windows-2025' }}", 1), warning: "4:14 Windows"},
	{file: inJob("permissions: {contents: write}")},
	{file: inJob("permissions: {packages: write}")}, // only the job knows whether it has a personal token
	{file: inJob("concurrency: {group: a, queue: max}"), warning: "6:29 single"},
	{file: inJob("if: ${{ 1 }} && ${{ 0 }}"), warning: "6:9 always true"},
	{file: inJob("if: success('b')"), err: "6:5 needs.JOB.result", inJob: true},
	{file: inJob("environment: {name: a, deployment: true}")},
	{file: inJob("environment: {name: a, deployment: false}"), warning: "6:28 deployment"},
	{file: inJob("snapshot: a"), err: "6:5 snapshot", inJob: true},
	{file: inJob("environment: ${{ needs.b.outputs.e }}"), err: "6:5 another job", inJob: true},
	{file: inSteps("- uses: docker://a b"), err: "6:13 image", inJob: true},
	{file: inSteps("- uses: github/codeql-action/init@v3")},
	{file: inSteps("- uses: ./../x"), err: "6:13 leaves the repository", inJob: true},
	{file: inSteps("- {run: a, background: true}"), err: "6:16 same time", inJob: true},
	{file: inSteps("- run: echo $GITHUB_SERVER_URL/a/b/actions/runs/$GITHUB_RUN_ID"), warning: "6:12 job.build_url"},
	{file: inSteps("- run: echo https://github.com/a/b/actions/runs/${{ github.run_id }}"), warning: "6:12 job.build_url"},
	{file: inSteps("- run: echo https://github.com/a/b/actions/runs/123")},
	{file: inSteps("- run: gh api repos/a/b/actions/runs/$GITHUB_RUN_ID")},
	{file: inSteps("- {if: job.check_run_id, run: a}"), warning: "6:12 job.check_run_id"},
	{file: inSteps("- run: echo check_run_id ${{ toJSON(job) }} ${{ github.actor_id }}")},
	{file: "on: workflow_dispatch\nenv: {A: '${{ github.actor_id }}'}\n" + oneJob, warning: "2:10 no webhook"},
	{file: inSteps("- wait-all:"), err: "6:7 same time", inJob: true},
	{file: inSteps("- parallel: [{run: a}]"), err: "6:7 same time", inJob: true},
}

func TestUnsupported(t *testing.T) {
	present := func(want string) []string {
		return slices.DeleteFunc([]string{want}, func(s string) bool { return s == "" })
	}
	for _, tt := range unsupportedCases {
		t.Run(tt.err+tt.warning, func(t *testing.T) {
			w := mustRead(t, tt.file)
			errs, warnings := w.Unsupported()
			wantMessages(t, errs, present(tt.err)...)
			wantMessages(t, append(warnings, w.ForeignRunners(func(string) bool { return false })...), present(tt.warning)...)
			if got := w.UnsupportedIn(&w.Jobs[0]); (got != nil) != tt.inJob {
				t.Errorf("UnsupportedIn = %v", got)
			}
		})
	}
}

func TestCheckCall(t *testing.T) {
	called := mustRead(t, `on:
  workflow_call:
    inputs: {count: {type: number, required: true}}
    secrets: {key: {required: true}}
permissions: {contents: read}
`+oneJob)
	for keys, want := range map[string][]string{
		"with: {COUNT: 1}, secrets: {key: a}":                 nil,
		"with: {count: '${{ vars.N }}'}, secrets: inherit":    nil,
		"secrets: inherit":                                    {"3:7 requires the input"},
		"with: {count: 1}":                                    {"3:7 requires the secret"},
		"with: {count: a}, secrets: inherit":                  {"4:17 expects a number"},
		"with: {count: 1, cuont: 1}, secrets: inherit":        {`4:20 did you mean "count"`},
		"with: {count: 1}, secrets: inherit, permissions: {}": {"3:7 contents: read"},
	} {
		w := mustRead(t, "on: push\njobs:\n  a: {uses: ./b.yml,\n  "+keys+"}")
		wantMessages(t, CheckCall(w, &w.Jobs[0], called, w.Credentials(&w.Jobs[0], false, nil)), want...)
	}

	top := mustRead(t, "on: push\npermissions: {}\njobs: {a: {uses: ./b.yml}}")
	wantMessages(t, CheckCall(top, &top.Jobs[0], top, nil), "3:12 add workflow_call")
	middle := mustRead(t, "on: workflow_call\njobs: {a: {uses: ./b.yml, with: {count: 1}, secrets: inherit}}")
	wantMessages(t, CheckCall(middle, &middle.Jobs[0], called, nil))
	inherited := middle.Credentials(&middle.Jobs[0], true, top.Credentials(&top.Jobs[0], false, nil))
	wantMessages(t, CheckCall(middle, &middle.Jobs[0], called, inherited), "2:12 contents: read")
}
