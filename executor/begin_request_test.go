package executor_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// createNotBegun returns a job whose container was created but not started, by a narwhal that has since exited.
// change, if not nil, can modify the container, for example to imitate an older release.
func createNotBegun(t *testing.T, h *harness, c *client.Client, change func(*executor.Task, *container.Config, *container.HostConfig)) (executor.Task, string) {
	t.Helper()
	task := withSecrets(t, h)
	task.Work.Spec.Steps[1].Command[0] = `[ "${#OTHER}" = 14 ] && echo up; while [ ! -e go ]; do sleep 0.02; done`
	h.startInKilledProcess(t, task)
	id := containerName(h, task)
	found, err := c.ContainerInspect(t.Context(), id, client.ContainerInspectOptions{})
	if err != nil {
		t.Fatal(err)
	}
	removeContainer(t, id)
	for _, file := range []string{supervise.JournalFile, supervise.LogFile} {
		if err := os.Truncate(filepath.Join(task.Dir, file), 0); err != nil {
			t.Fatal(err)
		}
	}
	valueFiles, err := filepath.Glob(filepath.Join(task.Dir, supervise.SocketsDir, "step-*"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range valueFiles { // a job that has not begun has none
		if err := os.Remove(file); err != nil {
			t.Fatal(err)
		}
	}
	found.Container.Config.Hostname = ""
	clearDerivedSettings(found.Container.HostConfig)
	if change != nil {
		change(&task, found.Container.Config, found.Container.HostConfig)
	}
	if _, err := c.ContainerCreate(t.Context(), client.ContainerCreateOptions{
		Config:     found.Container.Config,
		HostConfig: found.Container.HostConfig,
		Name:       id,
	}); err != nil {
		t.Fatal(err)
	}
	return task, id
}

// startAndAwaitSocket starts the container and returns when its supervisor is waiting for the begin request.
func startAndAwaitSocket(t *testing.T, c *client.Client, task executor.Task, id string) (socket string) {
	t.Helper()
	if _, err := c.ContainerStart(t.Context(), id, client.ContainerStartOptions{}); err != nil {
		t.Fatal(err)
	}
	socket = filepath.Join(task.Dir, supervise.SocketsDir, supervise.WarmSocket)
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	if err := supervise.WaitListening(ctx, socket); err != nil {
		t.Fatal(err)
	}
	return socket
}

// TestAdoptNotBegun simulates a narwhal that exits at each stage between creating a job's container and sending the
// secrets. The next narwhal must begin the job exactly once.
func TestAdoptNotBegun(t *testing.T) {
	t.Parallel()
	for stage, advance := range map[string]func(*testing.T, *client.Client, executor.Task, string){
		"created": func(*testing.T, *client.Client, executor.Task, string) {},
		"started": func(t *testing.T, c *client.Client, task executor.Task, id string) {
			startAndAwaitSocket(t, c, task, id)
		},
		"truncated request": func(t *testing.T, c *client.Client, task executor.Task, id string) {
			sendTruncatedBegin(t, startAndAwaitSocket(t, c, task, id))
		},
		"response lost": func(t *testing.T, c *client.Client, task executor.Task, id string) {
			if err := supervise.Begin(t.Context(), startAndAwaitSocket(t, c, task, id), task.Secrets); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(stage, func(t *testing.T) {
			h, c := newDocker(t), engineClient(t)
			task, id := createNotBegun(t, h, c, nil)
			advance(t, c, task, id)
			if err := h.ex.Sweep(t.Context(), func(ref fsm.AttemptRef) bool { return ref == task.Ref }); err != nil {
				t.Fatal(err)
			}
			run, err := h.ex.Adopt(t.Context(), task)
			if err != nil {
				t.Fatal(err)
			}
			waitForLine(t, task, "up")
			touch(t, filepath.Join(task.Workspace, "go"))
			expect(t, wait(t, run), fsm.Passed, "", "")
			if got := stepOutput(t, task); strings.Count(got, "up\n") != 1 {
				t.Errorf("output = %q, want one \"up\"", got)
			}
		})
	}
}

// TestAdoptNotBegunFails checks that a job is removed so that it can start again, if the adopting narwhal lacks its
// secrets or its supervisor has stopped waiting.
func TestAdoptNotBegunFails(t *testing.T) {
	t.Parallel()
	for stage, advance := range map[string]func(*testing.T, *client.Client, *executor.Task, string){
		"started, secrets unavailable": func(t *testing.T, c *client.Client, task *executor.Task, id string) {
			startAndAwaitSocket(t, c, *task, id)
			task.Secrets = nil
		},
		"created, secrets unavailable": func(_ *testing.T, _ *client.Client, task *executor.Task, _ string) { task.Secrets = nil },
		"supervisor exited": func(t *testing.T, c *client.Client, task *executor.Task, id string) {
			startAndAwaitSocket(t, c, *task, id)
			grace := 0
			if _, err := c.ContainerStop(t.Context(), id, client.ContainerStopOptions{Timeout: &grace}); err != nil {
				t.Fatal(err)
			}
		},
	} {
		t.Run(stage, func(t *testing.T) {
			h, c := newDocker(t), engineClient(t)
			task, id := createNotBegun(t, h, c, nil)
			advance(t, c, &task, id)
			expectGone(t, h, c, task, id)
		})
	}
}

func expectGone(t *testing.T, h *harness, c *client.Client, task executor.Task, id string) {
	t.Helper()
	if _, err := h.ex.Adopt(t.Context(), task); !errors.Is(err, executor.ErrGone) {
		t.Errorf("Adopt error = %v, want ErrGone", err)
	}
	if _, err := c.ContainerInspect(t.Context(), id, client.ContainerInspectOptions{}); err == nil {
		t.Error("the container was not removed")
	}
	if began, err := task.Began(); err != nil || began {
		t.Errorf("Began = %v, %v; want false", began, err)
	}
}

// TestAdoptNotBegunAfterStop checks that a job that was stopped never begins.
func TestAdoptNotBegunAfterStop(t *testing.T) {
	t.Parallel()
	h, c := newDocker(t), engineClient(t)
	task, id := createNotBegun(t, h, c, nil)
	startAndAwaitSocket(t, c, task, id)
	if err := supervise.AppendRecord(filepath.Join(task.Dir, supervise.JournalFile), supervise.Record{Kind: supervise.RecordStop}); err != nil {
		t.Fatal(err)
	}
	run, err := h.ex.Adopt(t.Context(), task)
	if err != nil {
		t.Fatal(err)
	}
	expect(t, wait(t, run), fsm.Canceled, fsm.CauseCanceled, "canceled before the job started")
	if _, err := c.ContainerInspect(t.Context(), id, client.ContainerInspectOptions{}); err == nil || stepOutput(t, task) != "" {
		t.Errorf("want no container and no output; inspect error = %v, output = %q", err, stepOutput(t, task))
	}
}

// TestAdoptWithLegacySecretFile covers containers of older releases, which passed secrets in a tmpfs file. A running
// container is adopted. One that was not started is removed.
func TestAdoptWithLegacySecretFile(t *testing.T) {
	t.Parallel()
	secretDir := t.TempDir()
	h, c := newDocker(t, func(c *executor.DockerConfig) { c.SecretDir = secretDir }), engineClient(t)
	nodeDir := filepath.Join(secretDir, "narwhal-"+string(h.node))
	asOldRelease := func(task *executor.Task, config *container.Config, host *container.HostConfig) {
		if err := os.MkdirAll(nodeDir, 0o700); err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(nodeDir, task.Ref.Job.String()+"_1_"+task.Ref.Token.String())
		if err := errors.Join(os.WriteFile(path, []byte(`{"TOKEN": "s3cr3t-t0k3n", "OTHER": "an other value"}`), 0o600), os.Chmod(path, 0o666)); err != nil {
			t.Fatal(err)
		}
		config.Entrypoint = slices.DeleteFunc(config.Entrypoint, func(arg string) bool { return arg == "--warm" })
		host.Mounts = append(host.Mounts, mount.Mount{Type: mount.TypeBind, Source: path, Target: "/narwhal/job/secrets"})
	}
	task, id := createNotBegun(t, h, c, asOldRelease)
	if _, err := c.ContainerStart(t.Context(), id, client.ContainerStartOptions{}); err != nil {
		t.Fatal(err)
	}
	waitForLine(t, task, "up")
	run, err := h.ex.Adopt(t.Context(), task)
	if err != nil {
		t.Fatal(err)
	}
	touch(t, filepath.Join(task.Workspace, "go"))
	expect(t, wait(t, run), fsm.Passed, "", "")

	task, id = createNotBegun(t, h, c, asOldRelease)
	expectGone(t, h, c, task, id)
	if err := h.ex.Sweep(t.Context(), keepNone); err != nil {
		t.Fatal(err)
	}
	if left, err := filepath.Glob(filepath.Join(secretDir, "*")); err != nil || len(left) != 0 {
		t.Errorf("leftover secret files: %v, %v", left, err)
	}
}

// TestSecretsTooLarge checks that oversized secrets are a config error before any container is created.
func TestSecretsTooLarge(t *testing.T) {
	t.Parallel()
	h, c := newDocker(t), engineClient(t)
	task := h.task(t, "echo never")
	task.Secrets = make(map[string]string)
	for _, n := range []string{"A", "B", "C"} {
		task.Secrets[n] = strings.Repeat("x", 400<<10)
	}
	expect(t, h.run(t, task), fsm.Errored, fsm.CauseConfig, "1024 KiB")
	if left := nodeResources(t, c, h.node); len(left) > 0 {
		t.Errorf("leftover resources: %v", left)
	}
}

// TestSecretsWithSidecars checks that secrets reach a job with sidecars, and that a service that fails to start is
// still reported.
func TestSecretsWithSidecars(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	task := withSecrets(t, h)
	task.Work.Spec.Steps[1].Image = deriveImage(t, "ENV MARK=another")
	task.Work.Spec.Services = []pipeline.Service{shellService("db", greetingServer, nil)}
	expect(t, h.run(t, task), fsm.Passed, "", "")
	if got := stepOutput(t, task); !strings.Contains(got, "there\n") || strings.Contains(got, "an other value") {
		t.Errorf("output = %q", got)
	}
	task = withSecrets(t, h)
	task.Work.Spec.Services = []pipeline.Service{shellService("db", "exit 3", &pipeline.Ready{Port: 9, Timeout: testTimeout})}
	expect(t, h.run(t, task), fsm.Errored, fsm.CauseFailure, "service db exited with code 3")
}
