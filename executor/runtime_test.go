package executor_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// pipelineTask returns a Task for the first job of a narwhal.yml. files holds pairs of a name and a text for its workspace.
func (h *harness) pipelineTask(t *testing.T, text string, files ...string) executor.Task {
	t.Helper()
	file, err := pipeline.Read("", []byte(text), pipeline.Options{DefaultImage: busybox, DefaultMemory: 256 << 20})
	if err != nil {
		t.Fatal(err)
	}
	plan, err := file.Plan(pipeline.Facts{})
	if err != nil {
		t.Fatal(err)
	}
	task := h.task(t)
	task.Work.Spec, task.Work.Workflow = &plan.Jobs[0], &jobspec.Assignment{}
	for i := 0; i < len(files); i += 2 {
		path := filepath.Join(task.Workspace, files[i])
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(files[i+1]), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return task
}

func expectPrinted(t *testing.T, task executor.Task, want ...string) {
	t.Helper()
	if got := stepOutput(t, task); got != strings.Join(append(want, ""), "\n") {
		t.Errorf("output = %q, want %q", got, want)
	}
}

func expectResults(t *testing.T, o fsm.Outcome, want string) {
	t.Helper()
	var got []string
	for _, s := range o.Steps {
		got = append(got, fmt.Sprintf("%s %s", s.Name, s.Status))
	}
	if strings.Join(got, ", ") != want {
		t.Errorf("steps = %q, want %s", got, want)
	}
}

func TestValuesPassBetweenScriptsAndCommands(t *testing.T) {
	t.Parallel()
	h := newProcess(t)
	task := h.pipelineTask(t, `
env: {TOP: "${{ github.repository }}", A: top}
jobs:
  test:
    matrix: {os: [bsd]}
    workdir: bin
    env: {JOB: "${{ env.TOP }} ${{ matrix.os }} ${{ vars.LEVEL }}", B: {from_secret: TOKEN}}
    outputs: {both: "${{ steps.script.outputs.x }}${{ steps.command.outputs.y }}", leak: "${{ secrets.TOKEN }}"}
    steps:
      - id: script
        run: |
          echo "$JOB, ${{ secrets.TOKEN }}, [${{ secrets.MISSING }}]"; echo x=1 >> $GITHUB_OUTPUT; pwd >> $GITHUB_PATH
          printf 'A=script\nNARWHAL_REPO=forged\n' >> $GITHUB_ENV; echo ::add-mask::hidden
      - id: command
        env: {B: "${{ steps.script.outputs.x }} ${{ env.A }}"}
        command: tool "$B" $NARWHAL_REPO hidden '${{ 1 }}'; echo y=2 >> $NARWHAL_OUTPUT; echo C=command >> $NARWHAL_ENV
      - run: echo "$C ${{ env.C }} ${{ steps.command.outputs.y }}"
      - {needs: [], run: 'test -z "$C" && ! command -v tool'}
`, "bin/tool", "#!/bin/sh\necho \"$@\"\n")
	task.Work.Variables, task.Secrets = map[string]string{"LEVEL": "high"}, map[string]string{"TOKEN": "hunter22"}
	o := h.run(t, task)
	expect(t, o, fsm.Passed, "", "")
	expectPrinted(t, task, "acme/api bsd high, ***, []", "1 script acme/api *** ${{ 1 }}", "command command 2")
	if got := fmt.Sprint(o.Outputs); got != "map[both:12 y:2]" {
		t.Errorf("outputs = %s", got)
	}
}

func TestStepConditionsAreEvaluatedWhenReached(t *testing.T) {
	t.Parallel()
	h := newProcess(t)
	task := h.pipelineTask(t, `
steps:
  - {name: a, id: a, command: exit 3, allow_failure: true}
  - {name: b, id: b, if: steps.a.exit_code != 3, command: echo b, env: {A: "${{ fromJSON('') }}"}, when: manual}
  - {name: c, if: "steps.a.conclusion == 'success' && steps.b.outcome == 'skipped'", run: exit 4}
  - {name: d, if: env.CI, command: echo d}
  - {name: e, if: failure() && hashFiles('file') != '', command: echo $STATUS, env: {STATUS: "${{ job.status }}"}}
  - {name: f, if: env.CI, when: always, command: echo f}
  - {name: g, if: success() || env.UNSET, command: echo g}
  - {name: h, needs: [a], if: success() && env.CI, command: "true"}
  - {name: i, if: always() && fromJSON(env.UNSET), command: echo i}
`, "file", "")
	o := h.run(t, task)
	expect(t, o, fsm.Failed, fsm.CauseFailure, `step c: "exit 4" exited with code 4`)
	expectPrinted(t, task, "failure", "f")
	expectResults(t, o, "a failed, b skipped, c failed, d skipped, e passed, f passed, g skipped, h passed, i errored")
}

// fakeNode stands in for node: the scripts of the action ./tool are shell scripts.
var fakeNode = []string{
	"bin/node", "#!/bin/sh\nexec sh \"$@\"\n",
	"tool/action.yml", "inputs: {name: {}}\nruns: {using: node24, main: main.sh, post: post.sh}\n",
	"tool/main.sh", `echo "main $INPUT_NAME"; echo "name=$INPUT_NAME" >> "$GITHUB_STATE"; . "./$INPUT_NAME.sh"`,
	"tool/post.sh", `echo "post $STATE_name $OWN"; test "$STATE_name" != bad`,
	"flaky.sh", "test -e tried || { touch tried; exit 1; }", "bad.sh", "", "slow.sh", "echo up; exec sleep 600",
}

func withFakeNode(task executor.Task) executor.Task {
	task.Work.Spec.Env = map[string]string{"PATH": filepath.Join(task.Workspace, "bin") + ":" + os.Getenv("PATH")}
	task.Env = task.Work.Spec.Env
	return task
}

func TestActionsAreRetriedAndHavePostSteps(t *testing.T) {
	t.Parallel()
	h := newProcess(t)
	task := h.pipelineTask(t, `
steps:
  - {name: flaky, uses: ./tool, with: {name: flaky}, retry: 1, env: {OWN: "${{ runner.os }}"}}
  - {name: slow, uses: ./tool, with: {name: slow}, timeout: 1s, allow_failure: true}
  - {name: skipped, uses: ./tool, if: env.UNSET}
  - {name: bad, uses: ./tool, with: {name: bad}}
`, fakeNode...)
	o := h.run(t, withFakeNode(task))
	expect(t, o, fsm.Failed, fsm.CauseFailure, "Post bad")
	expectPrinted(t, task, "main flaky", "main flaky", "main slow", "up", "main bad", "post bad ", "post slow ", "post flaky Linux")
	expectResults(t, o, "flaky passed, slow failed, skipped skipped, bad passed, Post bad failed, Post slow passed, Post flaky passed")
}

func TestConditionsAndPostStepsAfterCancel(t *testing.T) {
	t.Parallel()
	h := newProcess(t)
	task := h.pipelineTask(t, `
steps:
  - {id: slow, uses: ./tool, with: {name: slow}, if: success() || env.UNSET}
  - {if: failure() && env.CI, command: echo failure}
  - {if: cancelled() && env.CI, run: "echo ${{ job.status }} ${{ steps.slow.outcome }}"}
  - {if: always() && env.UNSET, command: echo unset}
`, fakeNode...)
	run := h.start(t, withFakeNode(task))
	waitForLine(t, task, "up")
	cancelInBackground(t, run)
	expect(t, wait(t, run), fsm.Canceled, fsm.CauseCanceled, "canceled")
	expectPrinted(t, task, "main slow", "up", "cancelled cancelled", "post slow ")
}

func TestScriptLeavesOtherImagesAndUsersTheirVariables(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	text := `
steps:
  - run: echo "$USER $(command -v sudo | grep -c .)"
  - {image: "` + deriveImage(t, "ENV PATH=/opt/x:/bin") + `", command: 'echo "[$USER] $PATH" | cut -d: -f1'}
  - {user: "1000", command: 'echo "[$USER]"'}
  - command: echo "$PATH" | grep -c ^/opt/y || true
`
	task := h.pipelineTask(t, text)
	expect(t, h.run(t, task), fsm.Passed, "", "")
	expectPrinted(t, task, "root 1", "[] /opt/x", "[]", "0")

	task = h.pipelineTask(t, text)
	task.Work.Variables = map[string]string{"PATH": "/opt/y:/bin"}
	expect(t, h.run(t, task), fsm.Passed, "", "")
	expectPrinted(t, task, "root 1", "[] /opt/y", "[]", "1")
}
