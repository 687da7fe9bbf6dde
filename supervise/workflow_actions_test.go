package supervise_test

import (
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/workflow/expr"
)

// addTracer adds a JavaScript action that prints its stage, its inputs and its state. runs has its further keys.
func (j workflowJob) addTracer(uses, runs string) {
	j.t.Helper()
	script := func(stage string) string {
		return `const e = process.env, fs = require("fs");
			console.log("= ` + stage + `", e["INPUT_MY-NAME"], "[" + e.INPUT_EXTRA + "]", e.STATE_last ?? "none");
			fs.appendFileSync(e.GITHUB_STATE, "last=` + stage + `\n");
			fs.appendFileSync(e.GITHUB_OUTPUT, "from=" + e.GITHUB_ACTION_REPOSITORY + "@" + e.GITHUB_ACTION_REF + "\n");
			process.exitCode = e["INPUT_MY-NAME"] === "fail" ? 2 : 0;`
	}
	j.addAction(uses, "pre.js", script("pre"), "main.js", script("main"), "post.js", script("post"), "action.yml", `
inputs:
  my-name: {default: "go${{ matrix.go }}"}
  extra: {default: null}
  old: {deprecationMessage: use extra}
runs: {using: node24, main: main.js, `+runs+`}`)
}

func TestNodeActions(t *testing.T) {
	needs.Packages(t, "nodejs")
	j := newWorkflowJob(t, `
steps:
- {uses: acme/post@v1, id: a}
- {uses: acme/all@v2, name: All, with: {MY-name: "x${{ steps.a.outputs.from }}", old: 1, unknown: 2}}
- {uses: acme/post@v1, if: false}
- {uses: acme/careful@v1, with: {my-name: fail}}`)
	j.addTracer("acme/post@v1", "post: post.js")
	j.addTracer("acme/all@v2", "pre: pre.js, post: post.js")
	j.addTracer("acme/careful@v1", "pre: pre.js, pre-if: runner.os == 'Windows', post: post.js, post-if: success()")
	o := j.run(t.Context())
	expect(t, o, fsm.Failed, fsm.CauseFailure, 2, `"acme/careful@v1" exited with code 2`)
	expectSteps(t, o, "Pre All: passed", "Pre Run acme/careful@v1: skipped", "Run acme/post@v1: passed", "All: passed",
		"Run acme/post@v1: skipped", "Run acme/careful@v1: failed", "Post Run acme/careful@v1: skipped",
		"Post Run acme/post@v1: passed", "Post All: passed")
	j.expectPrinted("pre x [] none", "main go1.26 [] none", "main xacme/post@v1 [] pre", "main fail [] none",
		"post go1.26 [] main", "post xacme/post@v1 [] main")
	j.expectLogged(`line=7::the input "old" of acme/all@v2 is deprecated: use extra`, `has no input "unknown"`)
}

func TestFailedActionNamesTheMissingToken(t *testing.T) {
	needs.Packages(t, "nodejs")
	for _, tt := range []struct{ with, secretSource, want string }{
		{"{}", "Actions", "api-token, store a token as the secret GITHUB_TOKEN"},
		{"{}", "None", "api-token, skip the step for forks, which get no stored token"},
		{"{api-token: other}", "Actions", "exited with code 1"},
	} {
		j := newWorkflowJob(t, "\nsteps: [{uses: acme/api@v1, with: "+tt.with+"}]")
		j.task.Workflow.Contexts = expr.Map().With("github", expr.Strings(map[string]string{"secret_source": tt.secretSource}))
		j.addAction("acme/api@v1", "main.js", "process.exitCode = 1", "action.yml", `
inputs: {api-token: {default: "${{ github.token }}"}}
runs: {using: node24, main: main.js}`)
		o := j.run(t.Context())
		if o.Status != fsm.Failed || !strings.HasSuffix(o.Message, tt.want) {
			t.Errorf("%+v: got %s, %q", tt, o.Status, o.Message)
		}
	}
}

func TestDeploymentRejectsAnotherPushFromTheRealCheckout(t *testing.T) {
	for guarded, want := range map[bool]fsm.Status{false: fsm.Passed, true: fsm.Failed} {
		j := newWorkflowJob(t, "\nsteps: [{uses: actions/checkout@v4, with: {ref: main, ssh-key: k}}]")
		j.addAction("actions/checkout@v4", "action.yml", `
runs:
  using: composite
  steps: [{shell: sh, run: git init -q && git -c user.name=a -c user.email=a@example.org commit -q --allow-empty -m other}]`)

		job := j.task.Workflow
		job.OwnRef.Guarded = guarded
		job.Contexts = job.Contexts.With("github", job.Contexts.Get("github").With("ref", expr.Str("refs/heads/main")))
		if o := j.run(t.Context()); o.Status != want {
			t.Errorf("guarded %v: got %s, %q\n%s", guarded, o.Status, o.Message, j.wholeLog())
		}
	}
}

func TestCompositeActions(t *testing.T) {
	needs.Packages(t, "nodejs")
	j := newWorkflowJob(t, `
defaults: {run: {working-directory: none}}
steps:
- {id: s, run: echo v=job > $GITHUB_OUTPUT, working-directory: .}
- {id: outer, name: Outer, uses: acme/outer/sub@v1, with: {who: caller}, env: {SET: caller}}
- run: echo "= ${{ steps.outer.outputs.result }} ${{ steps.s.outputs.v }} ${{ inputs.who }} $SET [$GITHUB_ACTION_PATH]"
  working-directory: .`)
	j.addTracer("acme/all@v2", "pre: pre.js, post: post.js")
	j.addTracer("acme/post@v1", "post: post.js")
	j.addAction("acme/outer/sub@v1", "sub/action.yml", `
inputs: {who: {}}
outputs: {result: {value: "${{ steps.s.outputs.v }}"}}
runs:
  using: composite
  steps:
  - id: s
    shell: sh
    run: |
      echo "= ${{ inputs.who }} [${{ steps.s.outputs.v }}$INPUT_WHO] ${GITHUB_ACTION_PATH##*/} $GITHUB_ACTION"
      echo v=nested > $GITHUB_OUTPUT; echo SET=exported > $GITHUB_ENV
  - {uses: acme/all@v2, with: {my-name: "${{ steps.s.outputs.v }}"}}
  - {name: Inner, uses: $/inner}
  - {uses: acme/post@v1, if: failure()}`,
		"inner/action.yml", `
runs:
  using: composite
  steps:
  - {name: Allowed, shell: sh, run: exit 1, continue-on-error: true}
  - {uses: acme/post@v1, with: {my-name: "[${{ inputs.who }}] ${{ env.SET }} ${{ github.action_status }}"}}`)
	o := j.run(t.Context())
	expect(t, o, fsm.Passed, "", 0, "")
	j.expectPrinted("pre  [] none", "caller [] sub outer", "main nested [] pre", "main [] caller success [] none",
		"nested job workflow exported []", "post [] caller success [] main", "post nested [] main")
	j.expectLogged("\t2\t::group::Inner / Allowed\n", "step Pre Outer (1 of 4)", "step Post Outer (5 of 5)")
}

func TestCompositeStatusIsItsOwn(t *testing.T) {
	j := newWorkflowJob(t, `
steps:
- {name: First, uses: ./action}
- {name: Second, uses: ./action, if: failure()}`)
	j.addFiles(j.task.Dir, "action/action.yml", `
runs:
  using: composite
  steps:
  - {name: Build, shell: sh, run: "echo = ${{ job.status }}; exit 5"}
  - {shell: sh, run: echo = not reached}
  - {shell: sh, run: "echo = ${{ github.action_status }}", if: failure()}`)
	o := j.run(t.Context())
	expect(t, o, fsm.Failed, fsm.CauseFailure, 5, `step First: step Build: "echo = success; exit 5" exited with code 5`)
	j.expectPrinted("success", "failure", "failure", "failure")
	if n := strings.Count(j.wholeLog(), "\t00\t$ "); n != 1 { // the failed command must stay the step's last
		t.Errorf("the first step has %d commands:\n%s", n, j.wholeLog())
	}
}

func TestCancellationInsideCompositeAction(t *testing.T) {
	needs.Packages(t, "nodejs")
	j := newWorkflowJob(t, "\nsteps: [{name: Local, uses: ./}]")
	j.addTracer("acme/post@v1", "post: post.js")
	j.addFiles(j.task.Dir, "action.yml", `
runs:
  using: composite
  steps:
  - uses: acme/post@v1
  - {shell: sh, run: echo ready; exec sleep 600}
  - {shell: sh, run: echo = not reached}
  - {shell: sh, run: "echo = ${{ github.action_status }}", if: cancelled()}`)
	o := j.runAndCancel(time.Minute)
	expect(t, o, fsm.Canceled, fsm.CauseCanceled, 130, "canceled")
	expectSteps(t, o, "Local: canceled", "Post Local: passed")
	j.expectPrinted("main go1.26 [] none", "cancelled", "post go1.26 [] main")
}

func TestCompositeTimeoutEndsItsSteps(t *testing.T) {
	j := newWorkflowJob(t, "\nsteps: [{name: Local, uses: ./, timeout-minutes: 0.002}]")
	j.addFiles(j.task.Dir, "action.yml", `
runs:
  using: composite
  steps:
  - {shell: sh, run: exec sleep 600, continue-on-error: true}`)
	o := j.run(t.Context())
	if o.Status != fsm.Failed || o.Cause != fsm.CauseTimeout {
		t.Errorf("got %s, cause %q, %q", o.Status, o.Cause, o.Message)
	}
}
