package supervise_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func TestStepsWithoutDockerAreDenied(t *testing.T) {
	const noEngine, noBuilder = "ask for docker", "ask for image-build"
	for steps, want := range map[string]struct {
		cause fsm.Cause
		text  string
	}{
		`{run: docker run a, continue-on-error: true}`: {fsm.CauseDenied, noEngine},
		`{run: sh script}`:                                                {fsm.CauseDenied, noEngine},
		`{run: docker info || exit 2}`:                                    {fsm.CauseFailure, noEngine},
		`{run: docker info || true}, {run: exit 126}`:                     {fsm.CauseFailure, "exited with code 126"},
		`{run: docker login}`:                                             {fsm.CauseFailure, "exited with code 7"},
		`{run: docker run a, env: {DOCKER_HOST: a}}`:                      {fsm.CauseFailure, "exited with code 7"},
		`{uses: docker/build-push-action@v6}`:                             {fsm.CauseDenied, noBuilder},
		`{uses: docker/build-push-action@v6, with: {load: true}}`:         {fsm.CauseDenied, noEngine},
		`{uses: docker/build-push-action@v6, if: false}, {uses: ./built}`: {fsm.CauseDenied, "Dockerfile needs the image builder"},
		`{uses: docker/login-action@v3, with: {username: a}}`:             {fsm.CauseFailure, "is empty"},
	} {
		j, bin := newWorkflowJob(t, "\nsteps: ["+steps+"]"), t.TempDir()
		j.task.Workflow.Docker.NoEngine, j.task.Workflow.Docker.NoBuilder = noEngine, noBuilder
		j.task.Env = []string{"PATH=" + bin + ":" + os.Getenv("PATH")}
		j.addFiles(j.task.Dir, "script", "docker ps", "built/Dockerfile", "")
		if err := os.WriteFile(filepath.Join(bin, "docker"), []byte("#!/bin/sh\nexit 7\n"), 0o755); err != nil {
			t.Fatal(err)
		}
		if o := j.run(t.Context()); o.Cause != want.cause || !strings.Contains(o.Message, want.text) {
			t.Errorf("%s: got %s, %q", steps, o.Cause, o.Message)
		}
	}
}

func TestLoginIsSharedWithOtherTools(t *testing.T) {
	j := newWorkflowJob(t, `
env: {DOCKER_CONFIG: docker}
steps:
  - {uses: docker/login-action@v3, with: {username: me, password: hunter2}}
  - {uses: docker/login-action@v3, with: {registry: a.example/team, username: a, password: hunter3, logout: false}}
  - run: echo = $(grep -o '"https://index.docker.io/v1/":{"auth":"bWU6aHVudGVyMg=="}' docker/config.json) hunter3`)
	j.addFiles(j.task.Dir, "docker/config.json", `{"psFormat": "table"}`)
	j.run(t.Context())
	j.expectPrinted(`"https://index.docker.io/v1/":{"auth":"***"} ***`)
	const want = `{"auths":{"a.example":{"auth":"YTpodW50ZXIz"}},"psFormat":"table"}`
	if got, err := os.ReadFile(filepath.Join(j.task.Dir, "docker/config.json")); string(got) != want {
		t.Errorf("after the job, the configuration is %s (%v)", got, err)
	}
	if log := j.wholeLog(); strings.Contains(log, "password: hunter") {
		t.Errorf("the log has a password:\n%s", log)
	}
}

// The missing file ends the step after the helper, because the step container cannot build.
func TestCredentialHelperRunsInTheJob(t *testing.T) {
	j := newWorkflowJob(t, `
env: {DOCKER_CONFIG: docker}
steps:
  - run: chmod +x bin/* && echo "$PWD/bin" >> "$GITHUB_PATH"
  - uses: docker/build-push-action@v6
    with: {context: ., push: true, tags: r.test/app, secret-files: a=missing}
    continue-on-error: true
  - run: echo = $(cat asked) hunter$((1 + 1))`)
	j.startStepContainer()
	j.task.Workflow.Docker.Builder = "sat"
	j.task.Workflow.Docker.Shared = []string{j.task.Dir}
	j.addFiles(j.task.Dir, "Dockerfile", "", "docker/config.json", `{"credHelpers": {"r.test": "own"}}`,
		"bin/docker-credential-own", `cat > asked; echo '{"Username": "me", "Secret": "hunter2"}'`)

	j.run(t.Context())
	j.expectPrinted("r.test ***")
	if log := j.wholeLog(); strings.Contains(log, "hunter2") {
		t.Errorf("the log has the password:\n%s", log)
	}
}
