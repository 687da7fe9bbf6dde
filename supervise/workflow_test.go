package supervise_test

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/steps"
	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/supervise"
)

// workflowJob is a job whose task has a workflow.
type workflowJob struct{ *job }

// newWorkflowJob returns a job with the given keys, which start in the first column, and at line 5 of their file.
func newWorkflowJob(t *testing.T, keys string) workflowJob {
	t.Helper()
	const file = ".github/workflows/ci.yml"
	text := "on: push\njobs:\n  test:\n    runs-on: linux" + strings.ReplaceAll(keys, "\n", "\n    ")
	w, errs := workflow.Read(file, []byte(text))
	if errs != nil {
		t.Fatal(errs)
	}
	contexts, err := expr.ParseJSON([]byte(`{"github": {"sha": "abc", "ref_protected": true, "event": {"number": 7}},
		"matrix": {"go": 1.26}, "inputs": {"who": "workflow"}}`))
	if err != nil {
		t.Fatal(err)
	}
	j, from := workflowJob{newJob(t)}, w.Jobs[0]
	j.task.Dir, j.task.Env = t.TempDir(), []string{"PATH=" + os.Getenv("PATH")}
	j.task.Workflow = &steps.Job{
		Program: workflow.Program{
			File: file, Env: []expr.Value{from.Env}, Defaults: []expr.Value{from.Defaults}, Outputs: from.Outputs,
			EnvironmentURL: from.Environment.Get("url").String(), Steps: from.Steps,
		},
		Contexts: contexts, Temp: t.TempDir(), ToolCache: t.TempDir(), Actions: make(map[string]string),
	}
	return j
}

// addFiles writes pairs of a name and a text to dir.
func (j workflowJob) addFiles(dir string, files ...string) {
	j.t.Helper()
	for pair := range slices.Chunk(files, 2) {
		path := filepath.Join(dir, pair[0])
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			j.t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(pair[1]), 0o644); err != nil {
			j.t.Fatal(err)
		}
	}
}

// addAction adds the repository of an action.
func (j workflowJob) addAction(uses string, files ...string) {
	j.t.Helper()
	j.task.Workflow.Actions[uses] = j.t.TempDir()
	j.addFiles(j.task.Workflow.Actions[uses], files...)
}

func (j workflowJob) wholeLog() string {
	j.t.Helper()
	data, err := os.ReadFile(j.log())
	if err != nil {
		j.t.Fatal(err)
	}
	return string(data)
}

// expectPrinted compares the lines that the steps printed with "= " in front.
func (j workflowJob) expectPrinted(want ...string) {
	j.t.Helper()
	lines, err := joblog.Read(j.log(), 0, 0)
	if err != nil {
		j.t.Fatal(err)
	}
	var got []string
	for _, l := range lines {
		if text, ok := strings.CutPrefix(l.Text, "= "); ok {
			got = append(got, text)
		}
	}
	if !slices.Equal(got, want) {
		j.t.Errorf("printed:\n%q\nwant:\n%q\nlog:\n%s", got, want, j.wholeLog())
	}
}

func (j workflowJob) expectLogged(texts ...string) {
	j.t.Helper()
	for _, text := range texts {
		if !strings.Contains(j.wholeLog(), text) {
			j.t.Errorf("the log lacks %q:\n%s", text, j.wholeLog())
		}
	}
}

// runAndThen runs the job, and calls fn once a step has printed "ready".
func (j workflowJob) runAndThen(ctx context.Context, fn func()) fsm.Outcome {
	j.t.Helper()
	j.addFiles(j.dir, supervise.LogFile, "")
	var waiting sync.WaitGroup
	defer waiting.Wait()
	waitCtx, cancel := context.WithCancel(j.t.Context())
	defer cancel()
	waiting.Go(func() {
		j.waitForLine(waitCtx, "ready")
		fn()
	})
	return j.run(ctx)
}

// runAndCancel cancels the job once a step has printed "ready", and then creates the file "canceled".
func (j workflowJob) runAndCancel(grace time.Duration) fsm.Outcome {
	j.t.Helper()
	j.task.SocketDir = j.t.TempDir()
	return j.runAndThen(j.t.Context(), func() {
		socket := filepath.Join(j.task.SocketDir, supervise.ControlSocket)
		if err := supervise.RequestCancel(j.t.Context(), socket, grace); err != nil {
			j.t.Error(err)
		}
		j.addFiles(j.task.Dir, "canceled", "")
	})
}

func expectSteps(t *testing.T, o fsm.Outcome, want ...string) {
	t.Helper()
	var got []string
	for _, s := range o.Steps {
		got = append(got, fmt.Sprintf("%s: %s", s.Name, s.Status))
	}
	if !slices.Equal(got, want) {
		t.Errorf("steps:\n%q\nwant:\n%q", got, want)
	}
}

func TestWorkflowVariablesAndFiles(t *testing.T) {
	j := newWorkflowJob(t, `
env: {A: job, B: "go${{ matrix.go }}", GITHUB_SHA: forged}
outputs: {Mixed-Case: "${{ steps.one.outputs.OUT-PUT }}", stars: "***", empty: "${{ steps.one.outputs.none }}"}
steps:
- id: one
  env: {A: "step-${{ env.A }}"}
  run: |
    echo "= $A ${{ env.A }} $B $GITHUB_SHA $GITHUB_REF_PROTECTED $GITHUB_ACTION $GITHUB_ACTIONS $CI $RUNNER_OS"
    printf 'out-put<<END\na\nb\nEND\n' >> "${{ github.output }}"
    printf 'A=file\nNODE_OPTIONS=--bad\n' >> "$GITHUB_ENV"
    printf '/first\n/second\n/first\n' >> "$GITHUB_PATH"
    echo one >> "$GITHUB_STEP_SUMMARY"
    echo "::set-output name=old::printed"
    rm -r "${RUNNER_TEMP:?}"/*
- run: |
    echo "= $A ${{ env.A }} [${{ env.a }}$NODE_OPTIONS] ${PATH:0:15} $GITHUB_ACTION ${{ steps.one.outputs.old }}"
    echo = $(cat "$GITHUB_EVENT_PATH") "${{ forge.workspace == github.workspace }}"
    echo two >> "$GITHUB_STEP_SUMMARY"
- {name: "Go ${{ matrix.go }} ${{ env.A }}", run: 'echo = $GITHUB_ACTION; test "$PWD" = "$GITHUB_WORKSPACE"'}`)
	o := j.run(t.Context())
	expect(t, o, fsm.Passed, "", 0, "")
	j.expectPrinted("step-job step-job go1.26 abc true one true true Linux", "file file [] /first:/second: __run printed",
		`{ "number": 7 } true`, "__run_2")
	j.expectLogged("output empty is empty", "cannot set NODE_OPTIONS", "step Go 1.26 file (3 of 3)")
	if want := map[string]string{"Mixed-Case": "a\nb", "stars": "***"}; !maps.Equal(o.Outputs, want) ||
		!slices.Equal(o.LiteralOutputs, []string{"stars"}) || o.Summary != "one\n\ntwo" {
		t.Errorf("outputs = %q, literal = %q, summary = %q", o.Outputs, o.LiteralOutputs, o.Summary)
	}
	if left, _ := filepath.Glob(j.dir + "/process-*"); left != nil {
		t.Errorf("files are left: %q", left)
	}
}

func TestWorkflowShells(t *testing.T) {
	j := newWorkflowJob(t, `
defaults: {run: {working-directory: sub}}
steps:
- run: 'false | true; echo "= ${BASH_VERSION:+bash} ${PWD##*/}"'
- {id: pipefail, shell: bash, run: false | true, continue-on-error: true}
- {id: errexit, shell: sh, run: "false\ntrue", continue-on-error: true}
- {shell: "bash {0}", working-directory: /, run: "false\nexec 3>&1; echo = $PWD $LINENO"}
- {shell: 'sed -e "s/a b/= custom/" {0}', run: a b}
- {shell: '../tools/pwsh -x "{0}.x"', run: direct}
- {shell: pwsh, env: {PATH: "${{ github.workspace }}/tools:/bin"}, run: Write-Host}
- run: echo = ${{ steps.pipefail.outcome }} ${{ steps.pipefail.conclusion }} ${{ steps.errexit.outcome }}`)
	j.task.Prelude = "true; "
	j.addFiles(j.task.Dir, "sub/file", "", "tools/pwsh", "#!/bin/sh\necho = $1 ${2##*.}\n")
	if err := os.Chmod(j.task.Dir+"/tools/pwsh", 0o755); err != nil {
		t.Fatal(err)
	}
	expect(t, j.run(t.Context()), fsm.Passed, "", 0, "")
	j.expectPrinted("bash sub", "/ 2", "custom", "-x x", "-command ps1'", "failure success failure")
	if left, _ := filepath.Glob(j.task.Workflow.Temp + "/script-*"); left != nil {
		t.Errorf("scripts are left: %q", left)
	}
}

func TestWorkflowConditions(t *testing.T) {
	j := newWorkflowJob(t, `
steps:
- {name: a, id: a, if: matrix.go == 1, run: echo = a}
- {name: b, if: failure(), run: echo = b}
- {name: slow, id: slow, run: sleep 600, timeout-minutes: 0.001, continue-on-error: "${{ matrix.go > 1 }}"}
- {name: test, run: exit 3}
- {name: c, if: matrix.go > 1, run: echo = c}
- {name: d, if: failure(), run: "echo = ${{ job.status }} ${{ steps.a.conclusion }} ${{ steps.slow.outcome }}; exit 4"}
- {name: e, if: cancelled(), run: echo = e}`)
	o := j.run(t.Context())
	expect(t, o, fsm.Failed, fsm.CauseFailure, 3, `step test: "exit 3" exited with code 3`)
	expectSteps(t, o, "a: skipped", "b: skipped", "slow: failed", "test: failed", "c: skipped", "d: failed", "e: skipped")
	j.expectPrinted("failure skipped failure")
	j.expectLogged("step a (1 of 7) skipped: its condition is false: matrix.go == 1", "timed out after 60ms; continuing",
		"step c (5 of 7) skipped\n", "exited with code 4")
	if slow := o.Steps[2]; !slow.Allowed || slow.Cause != fsm.CauseTimeout {
		t.Errorf("slow = %+v", slow)
	}
}

func TestWorkflowErrorsNameTheirCause(t *testing.T) {
	for step, want := range map[string]string{
		`{run: "echo ${{ fromJSON('x') }}"}`:                    "run: in ",
		`{run: x, if: "fromJSON('x')"}`:                         "step Run x: if: in ",
		`{run: x, env: {A: "${{ github.event }}"}}`:             "env.A: the value is a mapping",
		`{run: x, working-directory: none}`:                     "none is not a directory",
		`{run: x, shell: perl}`:                                 "write its command with {0}",
		`{run: x, shell: "nothing {0}"}`:                        "this host has no nothing in its PATH",
		`{run: echo oops >> $GITHUB_OUTPUT}`:                    "$GITHUB_OUTPUT, line 1: expected name=value",
		`{run: 'echo "::set-env name=A::b"'}`:                   "the command is disabled",
		`{uses: ./missing}`:                                     "run actions/checkout before a local action",
		`{uses: acme/other@v1}`:                                 "was not fetched",
		`{uses: ./invalid}`:                                     "invalid/action.yml:",
		`{uses: ./unbuilt}`:                                     "has no file dist/main.js",
		`{uses: ./loop}`:                                        "nested more than 10 deep",
		`{uses: ./docker, continue-on-error: true}`:             "needs the image builder",
		`{uses: "docker://alpine"}`:                             "a Docker action needs a container",
		`{run: "printf 'A=%200000s' x >$GITHUB_ENV"}, {run: x}`: "A is longer than Linux's limit",
	} {
		j := newWorkflowJob(t, "\nsteps: ["+step+"]")
		j.addFiles(j.task.Dir, "invalid/action.yml", "runs: 1", "docker/Dockerfile", "",
			"unbuilt/action.yaml", "runs: {using: node24, main: dist/main.js}",
			"loop/action.yml", "runs: {using: composite, steps: [uses: ./loop]}")
		if o := j.run(t.Context()); o.Status == fsm.Passed || !strings.Contains(o.Message, want) {
			t.Errorf("%s: got %s, %q; want %q", step, o.Status, o.Message, want)
		}
		j.expectLogged("\t::error")
	}
}

func TestWorkflowSecrets(t *testing.T) {
	j := newWorkflowJob(t, `
environment: {name: live, url: "https://example.com/${{ steps.late.outputs.value }}"}
outputs: {leak: "x${{ secrets.inner }}", late: "${{ steps.late.outputs.value }}"}
steps:
- run: |
    echo "= ${{ secrets.inner }} [${{ secrets.OUTER }}] ${{ github.token == secrets.github_token && github.token }}"
    ! grep -r "${{ secrets.inner }}" "$RUNNER_TEMP" "${GITHUB_ENV%/*}" /proc/$$/{cmdline,environ} || exit 1
    echo "= $RUNNER_DEBUG true"
- shell: env sh {0}
  run: echo "= ${0%/*}" ${{ secrets.inner }}; echo "$0" > script-path
- id: late
  run: v=made; v=$v-later; echo "::add-mask::$v"; echo "value=$v" >> $GITHUB_OUTPUT; echo $v >> $GITHUB_STEP_SUMMARY
- {name: "name ${{ steps.late.outputs.value }}", run: 'test ! -e "$(cat script-path)"'}`)
	j.task.SecretValues = map[string]string{"OUTER": "hunter2", "GITHUB_TOKEN": "token-value", "ACTIONS_STEP_DEBUG": "true"}
	j.task.Workflow.Program.Secrets = []workflow.SecretMapping{{
		Values:   expr.Strings(map[string]string{"inner": "${{ secrets[matrix.name] }}"}),
		Contexts: expr.Map().With("matrix", expr.Strings(map[string]string{"name": "outer"})),
	}}
	o := j.run(t.Context())
	expect(t, o, fsm.Passed, "", 0, "")
	j.expectPrinted("*** [] ***", "1 true", "/dev/shm ***")
	if all := fmt.Sprint(o) + j.wholeLog(); strings.Contains(all, "hunter2") || strings.Contains(all, "made-later") {
		t.Errorf("a secret is visible: %s", all)
	}
	if o.Outputs != nil || len(o.Warnings) != 3 {
		t.Errorf("outputs = %q, warnings = %q", o.Outputs, o.Warnings)
	}
}

func TestWorkflowDoesNotShowWhatAScriptMasks(t *testing.T) {
	j := newWorkflowJob(t, `
steps:
- {id: a, run: v=made; echo v=$v-later > $GITHUB_OUTPUT}
- run: echo "::add-mask::${{ steps.a.outputs.v }}"
- run: echo "= ${{ steps.a.outputs.v }}"`)
	o := j.run(t.Context())
	j.expectPrinted("***")
	if all := fmt.Sprint(o) + j.wholeLog(); strings.Contains(all, "made-later") {
		t.Errorf("the value is visible: %s", all)
	}
}

func TestWorkflowWithoutItsWorkspaceFailsOnlyTheStep(t *testing.T) {
	needs.Packages(t, "nodejs")
	j := newWorkflowJob(t, `
steps:
- run: rmdir "$GITHUB_WORKSPACE"
- {run: echo = script, continue-on-error: true}
- uses: acme/post@v1`)
	j.addTracer("acme/post@v1", "")
	expect(t, j.run(t.Context()), fsm.Failed, fsm.CauseFailure, 0, "has deleted the workspace")
	j.expectPrinted()
}

func TestWorkflowOutputLimit(t *testing.T) {
	j := newWorkflowJob(t, `
outputs: {big: "${{ steps.a.outputs.big }}"}
steps: [{id: a, run: "printf 'big=%40000s' x > $GITHUB_OUTPUT"}]`)
	expect(t, j.run(t.Context()), fsm.Failed, fsm.CauseFailure, 0, "the limit is 32 KiB; pass large data as artifacts")
}

func TestWorkflowCancellation(t *testing.T) {
	const later = `
- {name: next, run: echo = next}
- {name: always, if: always(), run: "echo = ${{ job.status }} ${{ steps.first.outcome }}"}
- {name: failure, if: failure(), run: echo = failure}`
	t.Run("signals", func(t *testing.T) {
		t.Parallel()
		j := newWorkflowJob(t, `
steps:
- name: first
  id: first
  continue-on-error: true
  run: trap 'echo = INT' INT; trap 'echo = TERM' TERM; echo ready; while :; do sleep 0.01 || :; done`+later)
		o := j.runAndCancel(4 * time.Second)
		expect(t, o, fsm.Canceled, fsm.CauseCanceled, 137, "canceled")
		expectSteps(t, o, "first: canceled", "next: skipped", "always: passed", "failure: skipped")
		j.expectPrinted("INT", "TERM", "cancelled cancelled")
	})
	t.Run("a step whose condition still holds continues", func(t *testing.T) {
		j := newWorkflowJob(t, `
steps:
- {name: first, id: first, if: always(), run: "echo ready; until test -e canceled; do sleep 0.01; done; sleep 0.1"}`+later)
		o := j.runAndCancel(0)
		expect(t, o, fsm.Canceled, fsm.CauseCanceled, 0, "canceled")
		j.expectPrinted("cancelled success")
	})
	t.Run("job timeout and cleanup timeout", func(t *testing.T) {
		t.Parallel()
		j := newWorkflowJob(t, "\nsteps:\n- {name: first, id: first, run: sleep 600}"+later+`
- {name: slow, if: always(), run: sleep 600}
- {name: last, if: always(), run: echo = last}`)
		j.task.Timeout, j.task.CleanupTimeout = time.Second, 2*time.Second
		o := j.run(t.Context())
		expect(t, o, fsm.Failed, fsm.CauseTimeout, 130, "the job timed out")
		expectSteps(t, o, "first: failed", "next: skipped", "always: passed", "failure: skipped", "slow: failed", "last: skipped")
		j.expectPrinted("cancelled cancelled")
	})
	t.Run("a fenced job stops at once", func(t *testing.T) {
		j := newWorkflowJob(t, `
steps:
- {name: first, id: first, if: always(), run: "trap 'echo = INT' INT; echo ready; sleep 600"}`+later)
		ctx, cancel := context.WithCancelCause(t.Context())
		defer cancel(nil)
		o := j.runAndThen(ctx, func() { cancel(&supervise.Stop{Grace: time.Minute, Fenced: true}) })
		expect(t, o, fsm.Errored, fsm.CauseNodeLost, 143, "fenced")
		j.expectPrinted()
	})
}

func TestWorkflowEnvironmentURL(t *testing.T) {
	for url, want := range map[string]string{"https://example.com/7": "https://example.com/7", "javascript:void": ""} {
		j := newWorkflowJob(t, `
environment: {name: live, url: "${{ steps.a.outputs.url }}"}
steps: [{id: a, run: "echo url=`+url+` > $GITHUB_OUTPUT"}]`)
		if o := j.run(t.Context()); o.Status != fsm.Passed || o.EnvironmentURL != want || (o.Warnings == nil) != (want != "") {
			t.Errorf("%s: outcome = %+v", url, o)
		}
		forged := supervise.Record{Kind: supervise.RecordEnd, Outcome: &fsm.Outcome{Status: fsm.Passed, EnvironmentURL: url}}
		if err := supervise.AppendRecord(j.journal(), forged); err != nil {
			t.Fatal(err)
		}
		if o, _ := supervise.Outcome(j.records()); o.EnvironmentURL != want {
			t.Errorf("%s: the journal gives the URL %q", url, o.EnvironmentURL)
		}
	}
}

func TestWorkflowReportsEmptyToken(t *testing.T) {
	j := newWorkflowJob(t, `
steps: [{run: 'echo "= [$T]"', env: {T: "${{ secrets.GITHUB_TOKEN }}"}}]`)
	j.run(t.Context())
	j.expectPrinted("[]")
	j.expectLogged("github.token is empty")
}

func TestWorkflowBlamesDiskLimit(t *testing.T) {
	j := newWorkflowJob(t, "\nsteps: [run: head -c 2097152 /dev/urandom > large]")
	j.task.DiskBytes, j.task.DiskLimit = 1<<20, "1 MiB"
	if o := j.run(t.Context()); o.Status != fsm.Failed || !strings.Contains(o.Message, "disk of its label in the setting runs-on") {
		t.Errorf("got %s: %s", o.Status, o.Message)
	}
}

func TestWorkflowBlamesMemoryLimit(t *testing.T) {
	j := newWorkflowJob(t, "\nsteps: [run: touch killed; kill -9 $$]")
	j.task.MemoryLimit = "64 MiB"
	j.task.Memory = func() (peak int64, kills int) {
		found, _ := filepath.Glob(j.task.Dir + "/killed")
		return 0, len(found)
	}
	expect(t, j.run(t.Context()), fsm.Failed, fsm.CauseOOM, 137, "in the setting runs-on")
}
