package executor_test

import (
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// planned returns a task for the steps and services of a pipeline file.
func (h *harness) planned(t *testing.T, file string) executor.Task {
	t.Helper()
	f, err := pipeline.Read("", []byte(file), pipeline.Options{DefaultImage: busybox})
	if err != nil {
		t.Fatal(err)
	}
	p, err := f.Plan(pipeline.Facts{})
	if err != nil {
		t.Fatal(err)
	}
	task := h.task(t)
	task.Work.Spec = &p.Jobs[0]
	return task
}

// scriptPlugin returns the image of a plugin that runs a shell script.
func scriptPlugin(t *testing.T, script string) string {
	return deriveWithFiles(t, map[string]string{"plugin.sh": script}, `ENTRYPOINT ["sh"]`, `CMD ["/plugin.sh"]`)
}

func expectLines(t *testing.T, task executor.Task, lines ...string) {
	t.Helper()
	output := "\n" + stepOutput(t, task)
	for _, line := range lines {
		if !strings.Contains(output, "\n"+line+"\n") {
			t.Errorf("no line %q in the output:%s", line, output)
		}
	}
}

// expectNotStored fails if value is in a file of the attempt or in the settings of one of its containers.
func expectNotStored(t *testing.T, task executor.Task, value string) {
	t.Helper()
	err := filepath.WalkDir(task.Dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		data, err := os.ReadFile(path)
		if strings.Contains(string(data), value) {
			t.Errorf("%s contains the secret", path)
		}
		return err
	})
	c := engineClient(t)
	all, listErr := c.ContainerList(t.Context(), client.ContainerListOptions{All: true})
	if err != nil || listErr != nil {
		t.Fatal(err, listErr)
	}
	checked := 0
	for _, summary := range all.Items {
		if len(summary.Names) == 0 || !strings.Contains(summary.Names[0], string(task.Node)) {
			continue
		}
		found, err := c.ContainerInspect(t.Context(), summary.ID, client.ContainerInspectOptions{})
		text, jsonErr := json.Marshal(found.Container)
		if checked++; err != nil || jsonErr != nil || strings.Contains(string(text), value) {
			t.Errorf("container %s: %v, %v, %s", summary.Names[0], err, jsonErr, text)
		}
	}
	if checked < 2 {
		t.Errorf("checked only %d containers", checked)
	}
}

func variablesFromSecrets(t *testing.T, h *harness) {
	task := h.planned(t, `
env: {A: {from_secret: KEY}, B: {from_secret: KEY}, NARWHAL_COMMIT_AUTHOR: own}
steps:
  - command: echo "$A ${#A} $B ${#C} ${D-unset} ${KEY-unset} $NARWHAL_COMMIT_AUTHOR $NARWHAL_SOURCE_BRANCH"
    env: {B: plain, C: {from_secret: KEY}, D: {from_secret: MISSING}}`)
	task.Secrets, task.Work.Commit.Author = map[string]string{"KEY": "hunter22"}, "Ada"
	expect(t, h.run(t, task), fsm.Passed, "", "")
	expectLines(t, task, "*** 8 plain 8 unset unset own main")
}

func TestPluginWithoutShell(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	image := deriveWithFiles(t, map[string]string{"bin/sh": ""}, `WORKDIR /bin`, `ENTRYPOINT ["./busybox"]`, `CMD ["env"]`,
		"USER 1000")
	task := h.planned(t, `
env: {JOB: variable}
steps:
  - command: exit 1
  - name: notify
    image: `+image+`
    when: always
    settings: {to: [a, b], token: {from_secret: KEY}, login: {password: {from_secret: KEY}}}`)
	task.Secrets, task.Env = map[string]string{"KEY": `hunter"22`}, map[string]string{"NARWHAL_URL": "https://ci.example"}
	task.Work.Commit.Ref, task.Work.Commit.CloneURL = "refs/tags/v1.2.3-rc.1", "git@git.example:acme/api.git"
	o := h.run(t, task)
	if o.Steps[1].Status != fsm.Passed {
		t.Errorf("%+v", o)
	}
	expectLines(t, task, "PLUGIN_TO=a,b", "PLUGIN_TOKEN=***", `PLUGIN_LOGIN={"password":"***"}`, "JOB=variable",
		"CI=woodpecker", "CI_WORKSPACE=/narwhal/src", "CI_REPO_OWNER=acme", "DRONE_REPO_NAME=api", "CI_STEP_NAME=notify",
		"CI_COMMIT_TAG=v1.2.3-rc.1", "DRONE_SEMVER_SHORT=1.2.3", "DRONE_SEMVER_PRERELEASE=rc.1",
		"CI_PIPELINE_STATUS=failure", "DRONE_BUILD_STATUS=failure", "CI_FORGE_URL=https://git.example",
		"DRONE_REPO_LINK=https://git.example/acme/api", "DRONE_SYSTEM_HOST=ci.example")
	if strings.Contains(stepOutput(t, task), "\nDRONE_PULL_REQUEST=") {
		t.Error("a variable without a value is set")
	}
}

func TestPluginNeedsContainers(t *testing.T) {
	t.Parallel()
	h := newProcess(t)
	task := h.planned(t, "steps: [{image: "+busybox+", settings: {}}]")
	expect(t, h.run(t, task), fsm.Errored, fsm.CauseConfig, "cannot run the plugin")
}

// TestRestrictedSecretReachesOnlyItsPlugin also restarts narwhal before the plugin runs.
func TestRestrictedSecretReachesOnlyItsPlugin(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	const secret = "only-for-the-plugin"
	image := scriptPlugin(t, `echo "$PLUGIN_KEY ${#PLUGIN_KEY} ${JOB-unset} ${EXPORTED-unset} $WIDE ${NARROW-unset} $CI_PIPELINE_STATUS $(cat file)"
		grep -c changed /etc/hosts; printf %s "$PLUGIN_KEY" | cut -c1-4 | tr -d '\n'; exit 4`)
	task := h.planned(t, `
env: {JOB: variable}
steps:
  - command:
      - echo EXPORTED=yes >>"$NARWHAL_ENV"; echo shared >file; echo "# changed" >>/etc/hosts
      - echo "command step ${KEY-unset}"; echo up; until [ -e go ]; do sleep 0.05; done
    secrets: [KEY] # the leader refuses this, and the supervisor must not have the value either
  - {image: `+image+`, settings: {key: {from_secret: KEY}}}`)
	task.Secrets, task.Work.PluginSecrets = map[string]string{"KEY": secret}, []string{"KEY"}
	task.Work.Variables, task.Work.PluginVariables = map[string]string{"WIDE": "wide", "NARROW": "narrow"}, []string{"WIDE"}
	task.Work.PackageScope = "protected:acme/api"
	h.startInKilledProcess(t, task)
	expectNotStored(t, task, secret)
	run, err := h.ex.Adopt(t.Context(), task)
	if err != nil {
		t.Fatal(err)
	}
	touch(t, filepath.Join(task.Workspace, "go"))
	expect(t, wait(t, run), fsm.Failed, fsm.CauseFailure, `step "`+image+`": exit code 4`)
	expectLines(t, task, "command step unset", "*** 19 unset unset wide unset success shared", "0", "only")
}

func TestServiceSecrets(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	const secret = "the-password"
	task := h.task(t, queryService("db")+"; echo up; until [ -e go ]; do sleep 0.05; done")
	service := shellService("db", greetingServer, &pipeline.Ready{
		Command: []string{"sh", "-c", `test ${#GREETING} = 12 -a -s /tmp/answer`}, Timeout: time.Minute,
	})
	service.SecretEnv, service.Container = map[string]string{"GREETING": "KEY"}, &pipeline.Container{User: "1000"}
	task.Work.Spec.Services, task.Secrets = []pipeline.Service{service}, map[string]string{"KEY": secret}
	run := h.start(t, task)
	if _, running := run.(executor.Canceler); !running {
		t.Fatalf("%+v\n%s", wait(t, run), systemLog(t, task))
	}
	waitForLine(t, task, "up")
	expectNotStored(t, task, secret)
	touch(t, filepath.Join(task.Workspace, "go"))
	expect(t, wait(t, run), fsm.Passed, "", "")
	expectLines(t, task, "***")
}
