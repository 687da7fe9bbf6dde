package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/testing/needs"
)

// workflowCheckout is a working tree that has workflows and no narwhal.yml.
type workflowCheckout struct {
	localCheckout
	flags []string
}

func newWorkflowCheckout(t *testing.T, h *actionHost, executor string, workflows map[string]string) workflowCheckout {
	t.Helper()
	co := workflowCheckout{newLocalCheckout(t, ""), []string{"--executor", executor, "--pull", "never"}}
	for name, value := range h.settings() {
		co.flags = append(co.flags, "--set", name+"="+value)
	}
	dir := filepath.Join(co.dir, ".github/workflows")
	must(t, os.Remove(filepath.Join(co.dir, "narwhal.yml")))
	must(t, os.MkdirAll(dir, 0o755))
	for name, text := range workflows {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	return co
}

// output runs `narwhal run`, checks its exit status, and returns both its outputs.
func (co workflowCheckout) output(t *testing.T, wantCode int, args ...string) string {
	t.Helper()
	r := co.run(t, slices.Concat(co.flags, args)...)
	out, code := r.wait(t)
	out += r.stderr.String()
	if code != wantCode {
		t.Fatalf("narwhal run %q: exit status %d, want %d:\n%s", args, code, wantCode, out)
	}
	return out
}

// TestRunWorkflow runs actions, a cache, an artifact and a matrix from outputs without a cluster.
func TestRunWorkflow(t *testing.T) {
	t.Parallel()
	needs.Docker(t, "node")
	h := newActionHost(t)
	for _, executor := range []string{"process", "docker"} {
		t.Run(executor, func(t *testing.T) {
			co := newWorkflowCheckout(t, h, executor, map[string]string{"ci.yml": `
on: push
jobs:
  build:
    runs-on: ubuntu-latest
    outputs: {names: '["${{ steps.echo.outputs.upper-case }}"]'}
    steps:
      - uses: actions/checkout@v4
      - {id: echo, uses: acme/actions/echo@v1}
      - {uses: acme/actions/cache@v1, with: {file: uncommitted, key: files-1, restore-key: files-}}
      - {uses: acme/actions/artifact@v1, with: {upload: uncommitted}}
  test:
    needs: build
    runs-on: ubuntu-latest
    strategy: {matrix: {name: '${{ fromJSON(needs.build.outputs.names) }}'}}
    steps:
      - {uses: acme/actions/artifact@v1, with: {download: uncommitted}}
      - run: echo "${{ matrix.name }} $(cat uncommitted)"; exit ${{ vars.CODE }}
`})
			must(t, os.WriteFile(filepath.Join(co.dir, "uncommitted"), []byte("change\n"), 0o644))
			wantOutput(t, co.output(t, 0, "--var", "CODE=0"), `(?s)\| main: hello\n.*\| miss\n.*\| post: hello\n.*\| HELLO change\n`)
			wantOutput(t, co.output(t, 1, "--var", "CODE=3"), `(?s)\| hit: files-1\n.*\| HELLO change\n`)
		})
	}
}

// TestRunWorkflowUsesOrigin checks that actions and git are directed to the server of the checkout's remote.
func TestRunWorkflowUsesOrigin(t *testing.T) {
	t.Parallel()
	co := newWorkflowCheckout(t, newActionHost(t), "process", map[string]string{"ci.yml": `
on: push
jobs:
  test:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - run: echo "$GITHUB_SERVER_URL $GITHUB_REPOSITORY $(git remote get-url origin)"
`})
	must(t, exec.Command("git", "-C", co.dir, "remote", "add", "origin", "https://me:password@git.invalid/acme/api.git").Run())
	wantOutput(t, co.output(t, 0), `\| https://git.invalid acme/api https://git.invalid/acme/api\n`)
}

// TestRunWorkflowKnowsTheBase checks that a simulated pull request can be compared with the start of its branch.
func TestRunWorkflowKnowsTheBase(t *testing.T) {
	t.Parallel()
	co := newWorkflowCheckout(t, newActionHost(t), "process", map[string]string{"ci.yml": `
on: pull_request
jobs:
  test:
    runs-on: ubuntu-latest
    steps:
      - {uses: actions/checkout@v4, with: {fetch-depth: 0}}
      - run: echo changed $(git diff --name-only ${{ github.event.pull_request.base.sha }} HEAD)
      - run: echo since the base $(git diff --name-only origin/${{ github.base_ref }}...HEAD)
`})
	cmd := exec.Command("sh", "-ec", `
commit() { touch $1; git add .; git -c user.name=a -c user.email=a@a.invalid commit -qm $1; }
commit base; git checkout -qb topic; commit a; commit b; git checkout -q main; commit later; git checkout -q topic`)
	cmd.Dir = co.dir
	must(t, cmd.Run())
	wantOutput(t, co.output(t, 0), `(?s)\| changed a b\n.*\| since the base a b\n`)
}

// TestRunRepeatsTheFailedStep checks that the summary shows a failure, and not the output of the steps after it.
func TestRunRepeatsTheFailedStep(t *testing.T) {
	t.Parallel()
	co := newWorkflowCheckout(t, newActionHost(t), "process", map[string]string{"ci.yml": `
on: push
jobs:
  other: {runs-on: ubuntu-latest, steps: [run: "true"]}
  test:
    runs-on: ubuntu-latest
    steps:
      - run: echo cause; exit 1
      - {run: seq 20, if: always()}
`})
	wantOutput(t, co.output(t, 1), `ci/test failed\n  Last lines.*:\n.*\n +\d+ \| cause\n\z`)
}

var ranLine = regexp.MustCompile(`(?m)\| ran (.*)$`)

// TestRunSelectsWorkflows checks which workflows the flags of `narwhal run` start, and with which event.
func TestRunSelectsWorkflows(t *testing.T) {
	t.Parallel()
	const facts = " $GITHUB_EVENT_NAME $GITHUB_REF_NAME"
	co := newWorkflowCheckout(t, newActionHost(t), "process", map[string]string{
		"ci.yml":      echoOn("{push: {branches: [main]}, pull_request: }", "ran ci"+facts),
		"lint.yml":    echoOn("{push: {branches: [main]}}", "ran lint"+facts),
		"queue.yml":   echoOn("merge_group", "ran queue $GITHUB_EVENT_NAME"),
		"release.yml": echoOn("{push: {tags: ['v*']}}", "ran release"+facts),
		"nightly.yml": echoOn("{schedule: [{cron: '0 3 * * *'}]}", "ran nightly ${{ github.event.schedule }}"),
		"deploy.yml":  echoOn("{workflow_dispatch: {inputs: {to: {default: staging}}}}", "ran deploy ${{ inputs.to }}"+facts),
	})
	for _, test := range []struct {
		args    string
		ran     string // sorted, and separated by commas
		code    int
		message string // a pattern
	}{
		{args: "", ran: "ci push main, lint push main"},
		{args: "--branch feature", ran: "ci pull_request 1/merge"},
		{args: "--event pull_request", ran: "ci pull_request 1/merge"},
		{args: "--event merge_group", ran: "queue merge_group"},
		{args: "--event schedule", ran: "nightly 0 3 * * *"},
		{args: "--event workflow_dispatch", ran: "deploy staging workflow_dispatch main"},
		{args: "--tag v1", ran: "release push v1"},
		{args: "--workflow lint", ran: "lint push main"},
		{args: "--workflow nightly.yml", ran: "nightly 0 3 * * *"},
		{args: "--workflow queue.yml", ran: "queue merge_group"},
		{args: "--workflow .github/workflows/deploy.yml --input to=production", ran: "deploy production workflow_dispatch main"},
		{args: "ci/test", ran: "ci push main"},
		{args: "--event push --branch feature", code: 1, message: "excludes the branch feature"},
		{args: "--workflow lint.yml --event pull_request", code: 1, message: "lint.yml does not start"},
		{args: "--workflow release.yml", code: 1, message: "--tag"},
		{args: "--workflow missing.yml", code: 2, message: "no such workflow.*ci.yml"},
		{args: "--workflow ci.yml --event workflow_dispatch", code: 2, message: "workflow_dispatch"},
		{args: "--workflow deploy.yml --input from=here", code: 2, message: "valid inputs: to"},
		{args: "--set workflows=false", code: 1, message: "narwhal.yml"},
		{args: "--set action-pins=sometimes", code: 2, message: "required"},
	} {
		t.Run(test.args, func(t *testing.T) {
			out := co.output(t, test.code, strings.Fields(test.args)...)
			var ran []string
			for _, match := range ranLine.FindAllStringSubmatch(out, -1) {
				ran = append(ran, match[1])
			}
			slices.Sort(ran)
			if got := strings.Join(ran, ", "); got != test.ran {
				t.Errorf("ran %q, want %q:\n%s", got, test.ran, out)
			}
			wantOutput(t, out, test.message)
		})
	}
}
