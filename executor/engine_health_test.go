package executor_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testcluster"
	"github.com/codepr/narwhal/pipeline"
)

// The end of a job with a service needs the engine.
func TestResultDoesNotWaitForDeadEngine(t *testing.T) {
	t.Parallel()
	proxy := newSocketProxy(t)
	h := newDocker(t, func(c *executor.DockerConfig) { c.Host = "unix://" + proxy.path })
	d := h.ex.(*executor.Docker)

	task := h.task(t, "echo up; while [ ! -e go ]; do sleep 0.05; done")
	task.Work.Spec.Services = []pipeline.Service{{Name: "db", Image: task.Work.Spec.Image, Command: []string{"sleep", "600"}}}
	run := h.start(t, task)
	waitForLine(t, task, "up")

	proxy.close()
	d.SetEngineDown(t.Context(), d.Probe(t.Context()))
	if err := os.WriteFile(filepath.Join(task.Workspace, "go"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	expect(t, wait(t, run), fsm.Passed, "", "")

	proxy.open()
	if err := d.Probe(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := d.Sweep(t.Context(), func(fsm.AttemptRef) bool { return false }); err != nil {
		t.Fatal(err)
	}
	expect(t, wait(t, h.start(t, h.task(t, "true"))), fsm.Passed, "", "")
}

func TestResultDoesNotWaitForReadOnlyDisk(t *testing.T) {
	t.Parallel()
	needs.Root(t)
	h := newDocker(t)

	task := h.task(t, "echo up; sleep 600")
	run := h.start(t, task)
	waitForLine(t, task, "up")

	repair, err := testcluster.MountReadOnly(task.Dir)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = repair() }()

	removeContainer(t, containerName(h, task))
	if o := wait(t, run); o.Cause != fsm.CauseNodeLost {
		t.Errorf("outcome = %+v", o)
	}
}

func TestEngineThatStartsContainersIsBusy(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	h.start(t, h.task(t, "true"))

	if !h.dockerExecutor().IsBusy(t.Context()) {
		t.Error("the engine's events do not show the start")
	}
}

func TestProbeFailsWhileContainersDie(t *testing.T) {
	t.Parallel()
	needs.Docker(t)
	binary := filepath.Join(mountableDir(t), "narwhal")
	program, err := os.ReadFile(supervisor)
	must(t, err)
	must(t, os.WriteFile(binary, program, 0o755))
	h := newDocker(t, func(c *executor.DockerConfig) { c.Binary = binary })
	d := h.dockerExecutor()

	must(t, os.WriteFile(binary, []byte("damaged"), 0o755))
	must(t, d.Probe(t.Context())) // without a sign of a fault, it starts no container
	if o := wait(t, h.start(t, h.task(t, "true"))); o.Cause != fsm.CauseNodeLost {
		t.Fatalf("outcome = %+v", o)
	}
	if d.Probe(t.Context()) == nil {
		t.Error("the probe passes")
	}

	must(t, os.WriteFile(binary, program, 0o755))
	must(t, d.Probe(t.Context()))
}
