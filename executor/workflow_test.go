package executor_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/addmask"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// nodeImage is built by scripts/images.sh.
const nodeImage = "narwhal/nodejs:test"

// workflowTask returns a Task for a workflow's job. A step that starts with "uses " names an action, and any other is a script.
func (h *harness) workflowTask(t *testing.T, steps ...string) executor.Task {
	t.Helper()
	task := h.task(t)
	program := workflow.Program{File: "ci.yml", Needs: []workflow.Need{{ID: "build", Key: "build"}}}
	for _, text := range steps {
		step := workflow.Step{Run: text}
		if uses, ok := strings.CutPrefix(text, "uses "); ok {
			step = workflow.Step{Uses: uses}
		}
		program.Steps = append(program.Steps, step)
		task.Work.Spec.Steps = append(task.Work.Spec.Steps, pipeline.Step{Name: "step"})
	}
	data, err := json.Marshal(program)
	if err != nil {
		t.Fatal(err)
	}
	task.Work.Spec.Workflow = &jobspec.Spec{File: "ci.yml", Key: "test", Program: string(data), Contexts: `{"matrix": {"os": "bsd"}}`}
	task.Work.Workflow = &jobspec.Assignment{
		Needs:   []jobspec.Result{{Key: "build", Result: "success", Outputs: map[string]string{"version": "1.2"}}},
		Actions: jobspec.ActionSettings{NodeImage: "narwhal/no-such-image:test"},
	}
	return task
}

// addAction stages the JavaScript action acme/tool@v1.
func addAction(t *testing.T, task executor.Task, script string) {
	t.Helper()
	needs.Docker(t, "node")
	action := jobspec.Action{Uses: "acme/tool@v1", Name: "github.com/acme/tool", SHA: strings.Repeat("b", 40)}
	task.Work.Spec.Workflow.Actions, task.Work.Spec.Workflow.NodeJS = []jobspec.Action{action}, true
	task.Work.Workflow.Actions.NodeImage = nodeImage
	dir := filepath.Join(task.Workspace, jobspec.ActionsDir, action.Dir())
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	metadata := "inputs: {some-input: {default: kept}}\nruns: {using: node24, main: main.js}\n"
	for name, text := range map[string]string{"action.yml": metadata, "main.js": script} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// expectLines runs a job that must pass, and checks that its steps print each line.
func (h *harness) expectLines(t *testing.T, task executor.Task, lines ...string) {
	t.Helper()
	expect(t, h.run(t, task), fsm.Passed, "", "")
	output := "\n" + stepOutput(t, task)
	for _, line := range lines {
		if !strings.Contains(output, "\n"+line+"\n") {
			t.Errorf("the output lacks %q:%s", line, output)
		}
	}
}

func neverPull(c *executor.DockerConfig) { c.PullPolicy = executor.PullNever }

func TestWorkflowContextsAndDirectories(t *testing.T) {
	t.Parallel()
	for name, h := range map[string]*harness{"process": newProcess(t), "docker": newDocker(t, neverPull)} {
		t.Run(name, func(t *testing.T) {
			task := h.workflowTask(t,
				`echo "${{ github.repository }} ${{ matrix.os }} ${{ needs.build.outputs.version }} ${{ vars.LEVEL }}"`,
				`echo "secrets: ${{ secrets.TOKEN }}, ${{ secrets.MISSING }}; variables: $TOKEN$LEVEL."`,
				`echo "${PWD##*/} has $(ls -A | wc -l) files"; touch "$RUNNER_TEMP/a" "$HOME/a"`)
			task.Work.Variables, task.Secrets = map[string]string{"LEVEL": "high"}, map[string]string{"TOKEN": "hunter22"}
			h.expectLines(t, task, "acme/api bsd 1.2 high", "secrets: ***, ; variables: .", "api has 0 files")
		})
	}
}

func TestWorkflowUsers(t *testing.T) {
	t.Parallel()
	h, image := newDocker(t), deriveImage(t, "USER 1000")
	task := h.workflowTask(t, `echo "$(id -u) $USER $RUNNER_TOOL_CACHE"; grep CapEff /proc/self/status
		sudo -E -H A=1 sh -c 'echo "sudo $A"'; sudo --user=nobody id -u; sudo -nu nobody -- id -un
		sudo --edit a || echo refused`)
	task.Work.Spec.Image = image
	h.expectLines(t, task, "0 root /opt/hostedtoolcache", "CapEff:\t00000000200004eb", "sudo 1", "65534", "nobody", "refused")

	task = h.workflowTask(t, `id -u; touch a "$HOME/a" "$RUNNER_TEMP/a" "$RUNNER_TOOL_CACHE/a"; echo ${{ job.container.id }}`)
	task.Work.Spec.Image, task.Work.Spec.Container = image, new(pipeline.Container)
	h.expectLines(t, task, "1000", containerName(h, task))
}

// forkingAction uses the modules that Debian keeps in files, the resolver, the root certificates and a child process.
const forkingAction = `
if (process.send) {
  process.send(process.env['INPUT_SOME-INPUT'], () => process.exit());
} else {
  const server = require('http').createServer((_, response) => response.end('fetched')).listen(0, '127.0.0.1', async () => {
    const {address} = await require('dns').promises.lookup('localhost', 4);
    console.log(await (await fetch('http://' + address + ':' + server.address().port)).text());
    console.log('roots', require('tls').rootCertificates.length > 50);
    try { require('fs').chmodSync(process.execPath, 0o755) } catch (error) { console.log(error.code) }
    require('child_process').fork(__filename).on('message', text => { console.log('input', text); process.exit() });
  });
}`

func TestNodeActionInBusybox(t *testing.T) {
	t.Parallel()
	h := newPrimedWarm(t, func(c *executor.DockerConfig) { c.Dir = mountableDir(t) })
	for i := range 2 {
		task := h.workflowTask(t, "uses acme/tool@v1", "command -v node || echo not in PATH")
		if i == 1 { // it gets a warm container
			if err := os.RemoveAll(task.Dir); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(h.prepare(t, task))
			h.warm = true
		}
		addAction(t, task, forkingAction)
		h.expectLines(t, task, "fetched", "roots true", "EROFS", "input kept", "not in PATH")
		if copied := strings.Contains(systemLog(t, task), "copying node"); copied != (i == 0) {
			t.Errorf("job %d copied node: %v", i, copied)
		}
	}
}

func TestUnusableNodeImage(t *testing.T) {
	t.Parallel()
	h := newDocker(t, neverPull)
	for image, cause := range map[string]fsm.Cause{busybox: fsm.CauseConfig, "narwhal/no-such-image:test": fsm.CauseImagePull} {
		task := h.workflowTask(t, "uses acme/tool@v1")
		addAction(t, task, "")
		task.Work.Workflow.Actions.NodeImage = image
		expect(t, h.run(t, task), fsm.Errored, cause, "actions-node-image")
	}
	if left := nodeResources(t, engineClient(t), h.node); len(left) > 0 {
		t.Errorf("left over: %v", left)
	}
}

func TestWorkflowServices(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	// The server starts late, so the first request fails unless the job waits for the image's check.
	service := shellService("db", `echo "password is hunter22$EMPTY"; sleep 1; env | grep ^EMPTY= > /tmp/index.html; httpd -f -h /tmp`, nil)
	service.Image = deriveImage(t, "HEALTHCHECK --interval=500ms CMD wget -qO- 127.0.0.1")
	service.SecretEnv = map[string]string{"EMPTY": "MISSING"}
	for last, want := range map[string]string{"exit 1": "hunter22", "echo ::add-mask::hunter22; exit 1": "***"} {
		task := h.workflowTask(t, `echo "$(wget -qO- 127.0.0.1:8080), $(wget -qO- 127.0.0.1:${{ job.services.db.ports[80] }})"`, last)
		task.MaskKey = addmask.NewKey()
		task.Work.Spec.Services = []pipeline.Service{service}
		task.Work.Spec.Workflow.Ports = []jobspec.Port{{Service: "db", Port: 80}, {Service: "db", Port: 80, Local: 8080}}
		expect(t, h.run(t, task), fsm.Failed, fsm.CauseFailure, "")
		if output := stepOutput(t, task); !strings.Contains(output, "EMPTY=, EMPTY=\n") {
			t.Errorf("the steps did not reach the service:\n%s", output)
		}
		log := systemLog(t, task)
		if !strings.Contains(log, "password is "+want) {
			t.Errorf("after %q, the service's output lacks %s:\n%s", last, want, log)
		}
		expect(t, newProcess(t).run(t, task), fsm.Errored, fsm.CauseConfig, "runs-on")
	}
}
