package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
)

// runPipeline pushes text as narwhal.yml to main, and waits until the build has ended with a status.
func (r workflowRepo) runPipeline(text string, want fsm.Status) api.Build {
	r.t.Helper()
	sha := r.commit("narwhal.yml", text)
	r.push("HEAD:refs/heads/main")
	return r.finish(r.awaitCreated(fsm.EventPush, sha), want)
}

// TestActionsInPipeline runs actions and conditions in the narwhal.yml of repositories whose workflows are off.
func TestActionsInPipeline(t *testing.T) {
	t.Parallel()
	s := newWorkflowSuite(t, cluster(t, workflowOptions(1)))
	for name, scenario := range map[string]func(*testing.T, workflowRepo){
		"outputs and artifacts": testPipelineActions,
		"conditions":            testPipelineConditions,
		"action rules":          testPipelineActionRules,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := s.addRepo(t)
			r.set("workflows", "false")
			scenario(t, r)
		})
	}
}

func testPipelineActions(t *testing.T, r workflowRepo) {
	b := r.runPipeline(`
jobs:
  build:
    outputs: {text: "${{ steps.echo.outputs.upper-case }}"}
    steps:
      - {id: echo, uses: acme/actions/echo@v1, with: {text: "${NARWHAL_BRANCH} ${{ github.event_name }}"}}
      - command: cp README uploaded
      - {uses: acme/actions/artifact@v1, with: {upload: uploaded}}
  test:
    needs: [build]
    if: needs.build.outputs.text == 'MAIN PUSH'
    artifacts: {paths: [uploaded]}
    steps:
      - command: test ! -e uploaded
      - {uses: acme/actions/artifact@v1, with: {download: uploaded}}
      - {uses: actions/checkout@v4, with: {path: copy}}
      - run: echo "${{ needs.build.result }} $(cat uploaded), $(cat copy/README)"
  last:
    needs: [test]
    steps: [{command: cat uploaded}]
`, fsm.Passed)
	r.wantLines(b, "build", "main: main push", "post: main push")
	r.wantLines(b, "test", "success read me, read me")
	r.wantLines(b, "last", "read me")
	if steps := job(t, b, "build").Steps; len(steps) != 4 {
		t.Errorf("the job lacks its post step: %q", steps)
	}
}

func testPipelineConditions(t *testing.T, r workflowRepo) {
	must(t, r.c.SetSecret(t.Context(), r.path, "TOKEN", "hunter22"))
	b := r.runPipeline(`
jobs:
  test:
    steps:
      - {if: "secrets.MISSING != ''", secrets: [MISSING], command: exit 2}
      - {if: "secrets.TOKEN == 'hunter22'", run: "echo ${{ secrets.TOKEN }}.${{ secrets.MISSING }}; exit 1"}
  set: {if: "secrets.TOKEN != ''", steps: [{command: "true"}]}
  unset: {needs: [test], if: "secrets.MISSING != ''", steps: [{command: "true"}]}
  through: {needs: [{job: unset, optional: true}], steps: [{command: "true"}]}
  report: {needs: [test, set], if: "always() && contains(needs.*.result, 'failure')", steps: [{command: "true"}]}
  quiet: {needs: [test], if: "!failure()", steps: [{command: "true"}]}
`, fsm.Failed)
	r.wantLines(b, "test", "***.")
	wantJobs(t, b, map[string]fsm.Status{"test": fsm.Failed, "set": fsm.Passed, "through": fsm.Canceled, "report": fsm.Passed})

	b = r.runPipeline(`steps: [{if: env.UNSET, command: "true"}]`, fsm.Passed)
	if b.Outcome != fsm.Skipped {
		t.Errorf("a build in which no step ran has the outcome %s", b.Outcome)
	}
}

func testPipelineActionRules(t *testing.T, r workflowRepo) {
	r.set("allow-actions", "other/*")
	r.runPipeline(`steps: [{uses: acme/actions/echo@v1, if: false}, {command: "true"}]`, fsm.Passed)
	b := r.runPipeline("steps:\n  - uses: acme/actions/echo@v1", fsm.Errored)
	wantOutput(t, job(t, b, fsm.PlanName).Reason, `narwhal.yml:2:11: uses acme/actions/echo@v1: .*allow-actions`)
}

// TestRunActionsInPipeline runs actions beside the other kinds of steps, without a cluster.
func TestRunActionsInPipeline(t *testing.T) {
	t.Parallel()
	needs.Docker(t, "node")
	h := newActionHost(t)
	for executor, keys := range map[string]string{"process": "", "docker": "user: 1000\n"} {
		t.Run(executor, func(t *testing.T) {
			co := newWorkflowCheckout(t, h, executor, nil)
			must(t, os.WriteFile(filepath.Join(co.dir, "narwhal.yml"), []byte(keys+"image: "+busyboxImage+`
steps:
  - {uses: acme/actions/setup-tool@v1, with: {version: "1.10"}}
  - {uses: acme/actions/cache@v1, with: {file: narwhal.yml, key: files-1, restore-key: files-}}
  - {if: "github.event_name == 'workflow_dispatch' && secrets.TOKEN", command: tool}
`), 0o644))
			secrets := filepath.Join(t.TempDir(), "secrets")
			must(t, os.WriteFile(secrets, []byte("TOKEN=hunter22\n"), 0o600))
			wantOutput(t, co.output(t, 0, "--secret-file", secrets), `(?s)\| miss\n.*\| tool 1.10, installed on `)
			wantOutput(t, co.output(t, 0), `(?s)\| hit: files-1\n.*its condition is false`)

			must(t, os.WriteFile(filepath.Join(co.dir, "narwhal.yml"),
				[]byte("image: "+busyboxImage+"\nsteps: [{if: github.event_name == 'push', command: echo pushed}]"), 0o644))
			wantOutput(t, co.output(t, 0), `\| pushed\n`)
		})
	}
}
