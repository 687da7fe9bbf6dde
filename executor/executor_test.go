package executor_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/executor/internal/jobnet"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// busybox is built by scripts/images.sh.
const busybox = "narwhal/busybox:test"

// starterEnv makes the test binary act as a narwhal that starts an attempt and then waits to be killed. Its value is
// a starter in JSON.
const starterEnv = "EXECUTOR_TEST_STARTER"

type starter struct {
	Docker  *executor.DockerConfig
	Process *executor.ProcessConfig
	Task    executor.Task
	First   *executor.Task // runs first, so that Task gets a warm container
}

// supervisor is the path of the binary that is mounted into containers.
var supervisor string

// nodeSecret is in the environment of the test process. No job may inherit it.
const nodeSecret = "leaked"

// TestMain builds the supervisor. Tests run in parallel, each as a separate node. A test stays serial if it uses
// state of the whole engine or host (volumes, image layers, subnets, nftables) or all of its CPUs.
func TestMain(m *testing.M) {
	if text := os.Getenv(starterEnv); text != "" {
		startAndBlock(text)
	}
	os.Exit(run(m))
}

func run(m *testing.M) int {
	dir, err := os.MkdirTemp("", "narwhal-executor-")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	supervisor = filepath.Join(dir, "supervisor")
	build := exec.Command("go", "build", "-o", supervisor, "./testdata/supervisor")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		panic(fmt.Sprintf("build supervisor: %v: %s", err, out))
	}
	if err := os.Setenv("NODE_SECRET", nodeSecret); err != nil {
		panic(err)
	}
	return m.Run()
}

func startAndBlock(text string) {
	var s starter
	if err := json.Unmarshal([]byte(text), &s); err != nil {
		panic(err)
	}
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	var ex executor.Executor
	if s.Docker != nil {
		d, err := executor.NewDocker(*s.Docker, log)
		if err != nil {
			panic(err)
		}
		ex = d
		if s.First != nil {
			runFirst(d, s)
		}
	} else {
		ex = executor.NewProcess(*s.Process, log)
	}
	if _, err := ex.Start(context.Background(), s.Task); err != nil {
		panic(err)
	}
	fmt.Println("started")
	select {}
}

// runFirst runs s.First, and returns when s.Task has claimed a warm container.
func runFirst(d *executor.Docker, s starter) {
	run, err := d.Start(context.Background(), *s.First)
	if err == nil {
		_, err = run.Wait(context.Background())
	}
	if err == nil {
		err = os.RemoveAll(s.Task.Dir)
	}
	if err != nil {
		panic(err)
	}
	for ; ; time.Sleep(10 * time.Millisecond) {
		d.Prepare(s.Task)
		if _, err := os.Stat(s.Task.Workspace); err == nil {
			return
		}
	}
}

// harness is an executor under test, with its configuration.
type harness struct {
	ex         executor.Executor
	node       fsm.NodeID
	attempts   string
	docker     *executor.DockerConfig
	process    *executor.ProcessConfig
	first      *executor.Task // starter.First for startInKilledProcess
	beforeKill func()         // called by startInKilledProcess before the kill
	warm       bool           // each task gets a warm container
}

var idCounter atomic.Uint64

const cluster = "cluster-of-tests"

// testTimeout limits every wait in these tests. It is generous, because a shared engine can be slow.
const testTimeout = 5 * time.Minute

func logger(t *testing.T) *slog.Logger {
	return slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelDebug}))
}

// newNode returns a node ID that is unique across tests and test processes.
func newNode() fsm.NodeID {
	return fsm.NodeID(fmt.Sprintf("t%d-%d", os.Getpid(), idCounter.Add(1)))
}

func newProcess(t *testing.T, change ...func(*executor.ProcessConfig)) *harness {
	h := &harness{node: newNode(), attempts: t.TempDir()}
	h.process = &executor.ProcessConfig{Node: h.node, Attempts: h.attempts}
	for _, c := range change {
		c(h.process)
	}
	p := executor.NewProcess(*h.process, logger(t))
	t.Cleanup(func() {
		if err := p.Close(); err != nil {
			t.Error(err)
		}
	})
	h.ex = p
	return h
}

// mountableDir is like t.TempDir, but its path lacks the test's name. Podman cannot mount a path with a comma.
func mountableDir(t *testing.T) string {
	dir, err := os.MkdirTemp("", "narwhal-attempts-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}

func newDocker(t *testing.T, change ...func(*executor.DockerConfig)) *harness {
	needs.Docker(t)
	h := &harness{node: newNode(), attempts: mountableDir(t)}
	h.docker = &executor.DockerConfig{Binary: supervisor, Cluster: cluster, Node: h.node}
	for _, c := range change {
		c(h.docker)
	}
	d, err := executor.NewDocker(*h.docker, logger(t))
	if err != nil {
		t.Fatal(err)
	}
	h.ex = d
	t.Cleanup(func() { // also removes the leftovers of a failed test
		ctx := context.Background()
		if err := d.Close(); err != nil {
			t.Error(err)
		}
		cfg := *h.docker
		cfg.Answer = 0                            // a test's short timeout is not meant for the real engine
		if strings.Contains(cfg.Host, t.Name()) { // a proxy, which may already be closed
			cfg.Host = ""
		}
		cleaner, err := executor.NewDocker(cfg, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		swept := cleaner.Sweep(ctx, func(fsm.AttemptRef) bool { return false })
		for _, err := range splitErrors(errors.Join(swept, cleaner.RemoveNetwork(ctx), cleaner.Close())) {
			if errors.Is(err, jobnet.ErrStaleEndpoints) { // the engine's fault: it confirms that the network is unused
				t.Log(err)
			} else {
				t.Error(err)
			}
		}
	})
	return h
}

// splitErrors returns the errors that errors.Join has combined into err.
func splitErrors(err error) (list []error) {
	joined, ok := err.(interface{ Unwrap() []error })
	switch {
	case err == nil:
		return nil
	case !ok:
		return []error{err}
	}

	for _, part := range joined.Unwrap() {
		list = append(list, splitErrors(part)...)
	}
	return list
}

// task returns a Task with one step for each command.
func (h *harness) task(t *testing.T, commands ...string) executor.Task {
	t.Helper()
	n := idCounter.Add(1)
	ref := fsm.AttemptRef{Job: fsm.JobID{Build: fsm.BuildID(n), Seq: 1}, N: 1, Token: fsm.Token{Epoch: 1, Index: n}}
	dir := filepath.Join(h.attempts, fmt.Sprintf("%s-%d", ref.Job, ref.N))
	spec := &pipeline.Job{
		Name: "test", Image: busybox, Timeout: testTimeout,
		Resources: pipeline.Resources{CPU: 1000, Memory: 256 << 20},
	}
	for i, c := range commands {
		spec.Steps = append(spec.Steps, pipeline.Step{Name: fmt.Sprintf("s%d", i), Command: []string{c}})
	}
	task := executor.Task{
		Ref: ref, Cluster: cluster, Node: h.node, Dir: dir, Workspace: filepath.Join(dir, "src"),
		Work: link.Work{Kind: fsm.KindRun, Name: "test", Spec: spec, Commit: fsm.Commit{
			Repo: "acme/api", SHA: strings.Repeat("a1", 20), Ref: "refs/heads/main", Event: fsm.EventPush,
		}},
	}
	if h.warm {
		t.Cleanup(h.prepare(t, task))
	}
	if err := os.MkdirAll(task.Workspace, 0o755); err != nil {
		t.Fatal(err)
	}
	return task
}

func (h *harness) start(t *testing.T, task executor.Task) executor.Run {
	t.Helper()
	run, err := h.ex.Start(t.Context(), task)
	if err != nil {
		t.Fatal(err)
	}
	if h.warm && !hasBegun(t, task) {
		t.Error("the job did not run in the warm container")
	}
	return run
}

func wait(t *testing.T, run executor.Run) fsm.Outcome {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	o, err := run.Wait(ctx)
	if err != nil {
		t.Fatal(err)
	}
	return o
}

func (h *harness) run(t *testing.T, task executor.Task) fsm.Outcome {
	t.Helper()
	return wait(t, h.start(t, task))
}

func expect(t *testing.T, o fsm.Outcome, status fsm.Status, cause fsm.Cause, message string) {
	t.Helper()
	if o.Status != status || o.Cause != cause || !strings.Contains(o.Message, message) {
		t.Errorf("got %s, cause %q, exit code %d, %q; want %s, %q, %q", o.Status, o.Cause, o.ExitCode, o.Message, status, cause, message)
	}
}

// stepOutput returns the steps' output from the job log.
func stepOutput(t *testing.T, task executor.Task) string {
	t.Helper()
	lines, err := joblog.Read(filepath.Join(task.Dir, supervise.LogFile), 0, 0)
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	for _, l := range lines {
		if l.Step >= 0 {
			b.WriteString(l.Text + "\n")
		}
	}
	return b.String()
}

// waitForLine follows the log until a step prints the line text.
func waitForLine(t *testing.T, task executor.Task, text string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	for line, err := range joblog.Follow(ctx, filepath.Join(task.Dir, supervise.LogFile), 0, nil) {
		if err != nil {
			t.Fatalf("waiting for %q: %v", text, err)
		}
		if line.Step >= 0 && line.Text == text {
			return
		}
	}
}

// startInKilledProcess starts the attempt from another process, and kills that process once the job has printed
// "up".
func (h *harness) startInKilledProcess(t *testing.T, task executor.Task) {
	t.Helper()
	text, err := json.Marshal(starter{Docker: h.docker, Process: h.process, Task: task, First: h.first})
	if err != nil {
		t.Fatal(err)
	}
	other := exec.CommandContext(t.Context(), os.Args[0])
	other.Env = append(os.Environ(), starterEnv+"="+string(text))
	other.Stderr = t.Output()
	out, err := other.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := other.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(out, make([]byte, len("started\n"))); err != nil {
		t.Fatalf("the other narwhal did not start the attempt: %v", err)
	}
	waitForLine(t, task, "up")
	if h.beforeKill != nil {
		h.beforeKill()
	}
	if err := other.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = other.Wait() // the error only reports the kill
}

func keepAll(fsm.AttemptRef) bool  { return true }
func keepNone(fsm.AttemptRef) bool { return false }

func touch(t *testing.T, path string) {
	t.Helper()
	if err := os.WriteFile(path, nil, 0o644); err != nil {
		t.Fatal(err)
	}
}

// waitForLogText waits until the log contains text, such as a message from narwhal.
func waitForLogText(t *testing.T, task executor.Task, text string) {
	t.Helper()
	path := filepath.Join(task.Dir, supervise.LogFile)
	for deadline := time.Now().Add(testTimeout); ; time.Sleep(5 * time.Millisecond) {
		if data, err := os.ReadFile(path); err == nil && strings.Contains(string(data), text) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %q in the log", text)
		}
	}
}

// waitForFile waits until path exists.
func waitForFile(t *testing.T, path string) {
	t.Helper()
	for deadline := time.Now().Add(testTimeout); ; time.Sleep(5 * time.Millisecond) {
		if _, err := os.Stat(path); err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for file %s", filepath.Base(path))
		}
	}
}
