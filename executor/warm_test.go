package executor_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// newWarm returns a harness in which every task gets a warm container.
func newWarm(t *testing.T) *harness {
	h := newPrimedWarm(t, nil)
	h.warm = true
	return h
}

// newPrimedWarm returns a harness that has run one job, so its pool is creating warm containers.
func newPrimedWarm(t *testing.T, change func(*executor.DockerConfig)) *harness {
	t.Helper()
	h := newDocker(t, func(c *executor.DockerConfig) {
		c.Warm, c.WarmDir = 1, filepath.Join(mountableDir(t), "warm")
		if change != nil {
			change(c)
		}
	})
	h.attempts = filepath.Join(filepath.Dir(h.docker.WarmDir), "attempts")
	if err := os.Mkdir(h.attempts, 0o755); err != nil {
		t.Fatal(err)
	}
	expect(t, h.run(t, h.task(t, "true")), fsm.Passed, "", "")
	return h
}

func (h *harness) dockerExecutor() *executor.Docker { return h.ex.(*executor.Docker) }

// restart simulates a crash of the harness's executor, and returns its successor.
func (h *harness) restart(t *testing.T) *executor.Docker {
	t.Helper()
	h.dockerExecutor().Crash()
	d, err := executor.NewDocker(*h.docker, logger(t))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	})
	return d
}

// prepare waits until the task has claimed a warm container.
func (h *harness) prepare(t *testing.T, task executor.Task) (release func()) {
	t.Helper()
	for deadline := time.Now().Add(testTimeout); ; time.Sleep(10 * time.Millisecond) {
		release := h.dockerExecutor().Prepare(task)
		if claimed(t, task) {
			return release
		}
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for a warm container")
		}
	}
}

// warmTask returns a task that has claimed a warm container.
func (h *harness) warmTask(t *testing.T, commands ...string) executor.Task {
	t.Helper()
	h.warm = true
	defer func() { h.warm = false }()
	return h.task(t, commands...)
}

func claimed(t *testing.T, task executor.Task) bool {
	t.Helper()
	_, err := os.Stat(filepath.Join(task.Dir, "slot.json"))
	return err == nil
}

func hasBegun(t *testing.T, task executor.Task) bool {
	t.Helper()
	records, err := supervise.ReadJournal(filepath.Join(task.Dir, supervise.JournalFile))
	if err != nil {
		t.Fatal(err)
	}
	return supervise.Has(records, supervise.RecordBegun)
}

func containerName(h *harness, task executor.Task) string {
	return "narwhal-" + string(h.node) + "-" + task.Ref.Job.String() + "-1-" + task.Ref.Token.String()
}

// idleContainers returns the node's warm containers that no attempt has taken.
func idleContainers(t *testing.T, c *client.Client, node fsm.NodeID) []container.Summary {
	t.Helper()
	found, err := c.ContainerList(t.Context(), client.ContainerListOptions{
		All: true, Filters: make(client.Filters).Add("label", "narwhal.node="+string(node), "narwhal.role=warm"),
	})
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(found.Items, func(f container.Summary) bool { return !strings.Contains(f.Names[0], "-warm-") })
}

// waitForIdleContainer waits until the node has a running, idle warm container.
func waitForIdleContainer(t *testing.T, c *client.Client, node fsm.NodeID) {
	t.Helper()
	running := func(f container.Summary) bool { return f.State == "running" }
	for deadline := time.Now().Add(testTimeout); !slices.ContainsFunc(idleContainers(t, c, node), running); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for a warm container")
		}
	}
}

// slotContainer returns the ID of the warm container that the task has claimed.
func slotContainer(t *testing.T, task executor.Task) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(task.Dir, "slot.json"))
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(data), `"container":"`)
	id, _, _ := strings.Cut(rest, `"`)
	return id
}

// TestWarmContainerGetsJobSettings checks that a warm container gets the job's limits and isolation, and is removed
// when the job ends.
func TestWarmContainerGetsJobSettings(t *testing.T) {
	t.Parallel()
	h, c := newPrimedWarm(t, nil), engineClient(t)
	task := h.warmTask(t, `grep -E 'Cap(Eff|Bnd)|NoNewPrivs|Seccomp:' /proc/self/status; ls /narwhal/job /narwhal/job/sock
		cat /sys/fs/cgroup/memory/memory.limit_in_bytes /sys/fs/cgroup/memory/memory.memsw.limit_in_bytes /sys/fs/cgroup/cpu/cpu.cfs_quota_us
		cat /sys/fs/cgroup/pids/pids.max /proc/self/oom_score_adj; echo $A`)
	task.Work.Spec.Resources = pipeline.Resources{CPU: 500, Memory: 96 << 20}
	task.Secrets = map[string]string{"A": "quite secret"}
	task.Work.Spec.Secrets = []string{"A"}
	h.warm = true
	expect(t, h.run(t, task), fsm.Passed, "", "")
	got := stepOutput(t, task)
	for _, want := range []string{
		"CapBnd:\t00000000000004eb", "CapEff:\t00000000000004eb", "NoNewPrivs:\t1", "Seccomp:\t2",
		"in\njournal\nlog\nout\nsock\nspec.json\n", "\ncontrol.sock\n", "\n100663296\n100663296\n50000\n2048\n900\n", "***",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("missing %q in:\n%s", want, got)
		}
	}
	for _, unwanted := range []string{"warm.sock", "quite secret"} {
		if strings.Contains(got, unwanted) {
			t.Errorf("unexpected %q in:\n%s", unwanted, got)
		}
	}
	if _, err := c.ContainerInspect(t.Context(), containerName(h, task), client.ContainerInspectOptions{}); err == nil {
		t.Error("the container was not removed")
	}
	if claimed(t, task) {
		t.Error("the slot file was not removed")
	}
	oom := h.task(t, "echo first", "tail /dev/zero")
	oom.Work.Spec.Resources.Memory = 64 << 20
	expect(t, h.run(t, oom), fsm.Failed, fsm.CauseOOM, "step s1: exceeded the memory limit of 64 MiB")
	larger := h.task(t, "cat /sys/fs/cgroup/memory/memory.limit_in_bytes")
	larger.Work.Spec.Resources.Memory = 512 << 20
	expect(t, h.run(t, larger), fsm.Passed, "", "")
	if got := stepOutput(t, larger); got != "536870912\n" {
		t.Errorf("memory limit = %q, want 512 MiB", got)
	}
}

// TestWarmContainerWithNonRootUser uses an image whose user is not root.
func TestWarmContainerWithNonRootUser(t *testing.T) {
	t.Parallel()
	h := newPrimedWarm(t, nil)
	image := deriveImage(t, "USER 1000:1000")
	var task executor.Task
	for _, warm := range []bool{false, true} { // the first job primes the pool for the second
		task = h.task(t, "id -u; cat given; chmod +x given; echo more > made")
		task.Work.Spec.Image = image
		if warm {
			if err := os.RemoveAll(task.Dir); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(h.prepare(t, task))
		}
		if err := os.WriteFile(filepath.Join(task.Workspace, "given"), []byte("given\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		expect(t, h.run(t, task), fsm.Passed, "", "")
	}
	if got := stepOutput(t, task); got != "1000\ngiven\n" || !hasBegun(t, task) {
		t.Errorf("begun = %v, output = %q", hasBegun(t, task), got)
	}
}

// TestTwoJobsOneWarmContainer checks that the second job runs in a new container.
func TestTwoJobsOneWarmContainer(t *testing.T) {
	t.Parallel()
	h := newPrimedWarm(t, nil)
	first := h.warmTask(t, "hostname")
	second := h.task(t, "hostname")
	if err := os.RemoveAll(second.Dir); err != nil {
		t.Fatal(err)
	}
	h.dockerExecutor().Prepare(second)() // the pool is not refilled until a Start has finished
	if claimed(t, second) {
		t.Fatal("both jobs claimed a warm container")
	}
	if err := os.MkdirAll(second.Workspace, 0o755); err != nil {
		t.Fatal(err)
	}
	runs := []executor.Run{h.start(t, first), h.start(t, second)}
	for _, r := range runs {
		expect(t, wait(t, r), fsm.Passed, "", "")
	}
	if a, b := stepOutput(t, first), stepOutput(t, second); a == b || !hasBegun(t, first) || hasBegun(t, second) {
		t.Errorf("want only the first job in the warm container; host names are %q and %q", a, b)
	}
}

// TestUnsuitableWarmContainer checks that a warm container that does not match the job is removed, and that the job
// gets a new container.
func TestUnsuitableWarmContainer(t *testing.T) {
	t.Parallel()
	for caseName, change := range map[string]func(*testing.T, *executor.Task){
		"different image":       func(t *testing.T, task *executor.Task) { task.Work.Spec.Image = deriveImage(t, "ENV X=Y") },
		"new objects directory": func(t *testing.T, task *executor.Task) { task.ObjectsDir = t.TempDir() },
		"replaced checkout":     func(t *testing.T, task *executor.Task) { recreateDir(t, task.Workspace) },
		"with a service": func(_ *testing.T, task *executor.Task) {
			task.Work.Spec.Services = []pipeline.Service{shellService("db", "sleep 60", nil)}
		},
		"container removed": func(t *testing.T, task *executor.Task) { removeContainer(t, slotContainer(t, *task)) },
	} {
		t.Run(caseName, func(t *testing.T) {
			h, c := newPrimedWarm(t, nil), engineClient(t)
			task := h.warmTask(t, "ls /narwhal/job/sock; cat file")
			id := slotContainer(t, task)
			change(t, &task)
			if err := os.WriteFile(filepath.Join(task.Workspace, "file"), []byte("of the checkout\n"), 0o644); err != nil {
				t.Fatal(err)
			}
			expect(t, h.run(t, task), fsm.Passed, "", "")
			got, waitsForServices := stepOutput(t, task), len(task.Work.Spec.Services) > 0
			if hasBegun(t, task) != waitsForServices || !strings.HasSuffix(got, "of the checkout\n") || strings.Contains(got, "warm.sock") {
				t.Errorf("begun = %v, output = %q", hasBegun(t, task), got)
			}
			if _, err := c.ContainerInspect(t.Context(), id, client.ContainerInspectOptions{}); err == nil {
				t.Error("the container was not removed")
			}
		})
	}
}

func recreateDir(t *testing.T, dir string) {
	t.Helper()
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o755)); err != nil {
		t.Fatal(err)
	}
}

func removeContainer(t *testing.T, id string) {
	t.Helper()
	if _, err := engineClient(t).ContainerRemove(t.Context(), id, client.ContainerRemoveOptions{Force: true}); err != nil {
		t.Fatal(err)
	}
}

// TestCrashWhileTakingWarmContainer simulates a crash at each stage between the claim and the begin request. Adopt
// must remove the container, and the job must then run exactly once.
func TestCrashWhileTakingWarmContainer(t *testing.T) {
	t.Parallel()
	limit := client.ContainerUpdateOptions{Resources: &container.Resources{Memory: 64 << 20, MemorySwap: 64 << 20}}
	rename := func(t *testing.T, c *client.Client, h *harness, task executor.Task) {
		if _, err := c.ContainerRename(t.Context(), slotContainer(t, task), client.ContainerRenameOptions{NewName: containerName(h, task)}); err != nil {
			t.Fatal(err)
		}
	}
	for stage, advance := range map[string]func(*testing.T, *client.Client, *harness, executor.Task){
		"claimed": func(*testing.T, *client.Client, *harness, executor.Task) {},
		"limited": func(t *testing.T, c *client.Client, _ *harness, task executor.Task) {
			if _, err := c.ContainerUpdate(t.Context(), slotContainer(t, task), limit); err != nil {
				t.Fatal(err)
			}
		},
		"named": rename,
		"named, slot file torn": func(t *testing.T, c *client.Client, h *harness, task executor.Task) {
			rename(t, c, h, task)
			if err := os.WriteFile(filepath.Join(task.Dir, "slot.json"), []byte(`{"sl`), 0o600); err != nil {
				t.Fatal(err)
			}
		},
		"truncated request": func(t *testing.T, c *client.Client, h *harness, task executor.Task) {
			rename(t, c, h, task)
			sendTruncatedBegin(t, filepath.Join(task.Dir, supervise.SocketsDir, supervise.WarmSocket))
		},
	} {
		t.Run(stage, func(t *testing.T) {
			h, c := newPrimedWarm(t, nil), engineClient(t)
			task := h.warmTask(t, "echo once")
			id := slotContainer(t, task)
			advance(t, c, h, task)
			next := h.restart(t)
			if err := next.Sweep(t.Context(), func(ref fsm.AttemptRef) bool { return ref == task.Ref }); err != nil {
				t.Fatal(err)
			}
			if _, err := next.Adopt(t.Context(), task); !errors.Is(err, executor.ErrGone) {
				t.Fatalf("Adopt error = %v, want ErrGone", err)
			}
			if _, err := c.ContainerInspect(t.Context(), id, client.ContainerInspectOptions{}); err == nil {
				t.Error("the container was not removed")
			}
			if began, err := task.Began(); err != nil || began || claimed(t, task) {
				t.Errorf("Began = %v, %v; want false and no slot file", began, err)
			}
			recreateDir(t, task.Workspace)
			run, err := next.Start(t.Context(), task)
			if err != nil {
				t.Fatal(err)
			}
			expect(t, wait(t, run), fsm.Passed, "", "")
			if got := stepOutput(t, task); got != "once\n" {
				t.Errorf("output = %q", got)
			}
		})
	}
}

// sendTruncatedBegin sends half of a begin request.
func sendTruncatedBegin(t *testing.T, socket string) {
	t.Helper()
	dir, err := os.Open(filepath.Dir(socket))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = dir.Close() }()
	// A socket's path must be short.
	conn, err := net.Dial("unix", fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), filepath.Base(socket)))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Write([]byte(`{"secrets":{"A":`)); err != nil {
		t.Fatal(err)
	}
	_ = conn.Close()
}

// TestAdoptWarmContainer checks that a job that has begun is resumed. If it is unknown whether the job began, it
// counts as lost.
func TestAdoptWarmContainer(t *testing.T) {
	t.Parallel()
	h, c := newPrimedWarm(t, nil), engineClient(t)
	task := h.warmTask(t, "echo up; while [ ! -e go ]; do sleep 0.02; done; echo end")
	h.start(t, task)
	waitForLine(t, task, "up")
	next := h.restart(t)
	if err := next.Sweep(t.Context(), func(ref fsm.AttemptRef) bool { return ref == task.Ref }); err != nil {
		t.Fatal(err)
	}
	run, err := next.Adopt(t.Context(), task)
	if err != nil {
		t.Fatal(err)
	}
	touch(t, filepath.Join(task.Workspace, "go"))
	expect(t, wait(t, run), fsm.Passed, "", "")
	if got := stepOutput(t, task); got != "up\nend\n" {
		t.Errorf("output = %q", got)
	}
	again, err := next.Adopt(t.Context(), task)
	if err != nil {
		t.Fatal(err)
	}
	expect(t, wait(t, again), fsm.Passed, "", "")

	h = newPrimedWarm(t, nil)
	task = h.warmTask(t, "echo never")
	id := slotContainer(t, task)
	_, renameErr := c.ContainerRename(t.Context(), id, client.ContainerRenameOptions{NewName: containerName(h, task)})
	_, killErr := c.ContainerKill(t.Context(), id, client.ContainerKillOptions{Signal: "KILL"})
	if err := errors.Join(renameErr, killErr); err != nil {
		t.Fatal(err)
	}
	if run, err = h.restart(t).Adopt(t.Context(), task); err != nil {
		t.Fatal(err)
	}
	expect(t, wait(t, run), fsm.Errored, fsm.CauseNodeLost, "")
}

// TestAdoptWarmContainerAfterKill checks that Sweep removes a killed narwhal's idle warm containers, and keeps the
// one that runs a job.
func TestAdoptWarmContainerAfterKill(t *testing.T) {
	t.Parallel()
	h := newDocker(t, func(c *executor.DockerConfig) { c.Warm, c.WarmDir = 1, filepath.Join(mountableDir(t), "warm") })
	h.attempts = filepath.Join(filepath.Dir(h.docker.WarmDir), "attempts")
	first, task := h.task(t, "true"), h.task(t, "echo up; while [ ! -e go ]; do sleep 0.02; done; echo end")
	h.first = &first
	c := engineClient(t)
	h.beforeKill = func() { waitForIdleContainer(t, c, h.node) }
	h.startInKilledProcess(t, task)
	if !hasBegun(t, task) {
		t.Fatal("the job did not run in a warm container")
	}
	if err := h.ex.Sweep(t.Context(), func(ref fsm.AttemptRef) bool { return ref == task.Ref }); err != nil {
		t.Fatal(err)
	}
	if got := idleContainers(t, c, h.node); len(got) > 0 {
		t.Errorf("leftover idle containers: %v", got)
	}
	run, err := h.ex.Adopt(t.Context(), task)
	if err != nil {
		t.Fatal(err)
	}
	touch(t, filepath.Join(task.Workspace, "go"))
	expect(t, wait(t, run), fsm.Passed, "", "")
	if got := stepOutput(t, task); got != "up\nend\n" {
		t.Errorf("output = %q", got)
	}
	if left := nodeResources(t, c, h.node); len(left) > 1 { // the node's network
		t.Errorf("leftover resources: %v", left)
	}
}

// TestSweepOfWarmContainers checks that Sweep removes the warm containers of an earlier process. It must keep warm
// containers that belong to this process or are running a job.
func TestSweepOfWarmContainers(t *testing.T) {
	t.Parallel()
	h, c := newPrimedWarm(t, nil), engineClient(t)
	foreign, err := c.ContainerCreate(t.Context(), client.ContainerCreateOptions{Config: &container.Config{Image: busybox, Labels: map[string]string{
		"narwhal.cluster": "another", "narwhal.node": string(h.node), "narwhal.role": "warm", "narwhal.slot": "x"}}})
	if err != nil {
		t.Fatal(err)
	}
	defer removeContainer(t, foreign.ID)
	kept := h.warmTask(t, "echo up; sleep 600")
	keptRun := h.start(t, kept)
	waitForLine(t, kept, "up")
	swept := h.warmTask(t, "echo up; sleep 600")
	sweptRun := h.start(t, swept)
	waitForLine(t, swept, "up")
	waiting := h.warmTask(t, "echo mine") // claimed, not begun
	keep := func(ref fsm.AttemptRef) bool { return ref == kept.Ref || ref == waiting.Ref }
	if err := h.ex.Sweep(t.Context(), keep); err != nil {
		t.Fatal(err)
	}
	expect(t, wait(t, sweptRun), fsm.Errored, fsm.CauseNodeLost, "")
	h.warm = true
	expect(t, h.run(t, waiting), fsm.Passed, "", "")
	free := h.task(t, "true")
	id := slotContainer(t, free)
	if err := h.restart(t).Sweep(t.Context(), keep); err != nil {
		t.Fatal(err)
	}
	if _, err := c.ContainerInspect(t.Context(), id, client.ContainerInspectOptions{}); err == nil {
		t.Error("an earlier process's warm container was not removed")
	}
	if _, err := c.ContainerInspect(t.Context(), foreign.ID, client.ContainerInspectOptions{}); err != nil {
		t.Errorf("Sweep removed a foreign container: %v", err)
	}
	if left, err := os.ReadDir(h.docker.WarmDir); err != nil && !errors.Is(err, os.ErrNotExist) || len(left) > 0 {
		t.Errorf("leftover slot directories: %v, %v", left, err)
	}
	stop(t, keptRun, 0)
	expect(t, wait(t, keptRun), fsm.Canceled, fsm.CauseCanceled, "")
}

// TestWarmContainersAreRemoved checks the cleanup after a claim is released, and at shutdown.
func TestWarmContainersAreRemoved(t *testing.T) {
	t.Parallel()
	h, c := newPrimedWarm(t, nil), engineClient(t)
	task := h.task(t, "true")
	if err := os.RemoveAll(task.Dir); err != nil {
		t.Fatal(err)
	}
	release := h.prepare(t, task)
	id := slotContainer(t, task)
	release()
	for deadline := time.Now().Add(testTimeout); claimed(t, task); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for the slot to be released")
		}
	}
	if _, err := c.ContainerInspect(t.Context(), id, client.ContainerInspectOptions{}); err == nil {
		t.Error("the released container was not removed")
	}
	h.warmTask(t, "true") // never begun
	if err := h.dockerExecutor().RemoveNetwork(t.Context()); err != nil {
		t.Error(err)
	}
	if left := nodeResources(t, c, h.node); len(left) > 0 {
		t.Errorf("leftover resources: %v", left)
	}
	if _, err := os.Stat(h.docker.WarmDir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the warm directory was not removed: %v", err)
	}
}

// TestFullNodeCreatesNoWarmContainer checks that the pool is not refilled while jobs reserve all of the memory.
func TestFullNodeCreatesNoWarmContainer(t *testing.T) {
	t.Parallel()
	h := newPrimedWarm(t, func(c *executor.DockerConfig) { c.Offer = pipeline.Resources{CPU: 2000, Memory: 1 << 30} })
	c := engineClient(t)
	first := h.warmTask(t, "echo up; sleep 600")
	first.Work.Spec.Resources.Memory = 1 << 30
	run := h.start(t, first)
	waitForLine(t, first, "up")
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	if got := idleContainers(t, c, h.node); len(got) > 0 {
		t.Errorf("warm containers on a full node: %v", got)
	}
	stop(t, run, 0)
	if _, err := run.Wait(ctx); err != nil {
		t.Fatal(err)
	}
	h.warmTask(t, "true") // succeeds now that the job has ended
}

// TestUnresponsiveWarmContainer cancels Start while a paused warm container does not respond to the begin request.
func TestUnresponsiveWarmContainer(t *testing.T) {
	t.Parallel()
	h, c := newPrimedWarm(t, nil), engineClient(t)
	task := h.warmTask(t, "echo never")
	id := slotContainer(t, task)
	if _, err := c.ContainerPause(t.Context(), id, client.ContainerPauseOptions{}); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var taken sync.WaitGroup
	taken.Go(func() { // the begin request follows the rename
		defer cancel()
		for deadline := time.Now().Add(testTimeout); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
			if _, err := c.ContainerInspect(t.Context(), containerName(h, task), client.ContainerInspectOptions{}); err == nil {
				return
			}
		}
		t.Error("timed out waiting for the container to be renamed")
	})
	_, err := h.ex.Start(ctx, task)
	taken.Wait()
	if !errors.Is(err, context.Canceled) {
		t.Fatalf("Start error = %v, want context.Canceled", err)
	}
	if _, err := c.ContainerInspect(t.Context(), id, client.ContainerInspectOptions{}); err == nil {
		t.Error("the container was not removed")
	}
	if got := stepOutput(t, task); got != "" || hasBegun(t, task) || claimed(t, task) {
		t.Errorf("the job began, or its slot file remains; output = %q", got)
	}
}

// TestStockTogglesWarmContainers checks that Stock(false) removes warm containers and Stock(true) brings them back.
func TestStockTogglesWarmContainers(t *testing.T) {
	t.Parallel()
	h, c := newPrimedWarm(t, nil), engineClient(t)
	waitForIdleContainer(t, c, h.node)
	h.dockerExecutor().Stock(false)
	for deadline := time.Now().Add(testTimeout); len(idleContainers(t, c, h.node)) > 0; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("warm containers remain after Stock(false)")
		}
	}
	expect(t, h.run(t, h.task(t, "true")), fsm.Passed, "", "") // uses the image again
	if got := idleContainers(t, c, h.node); len(got) > 0 {
		t.Errorf("warm containers were created after Stock(false): %v", got)
	}
	h.dockerExecutor().Stock(true)
	waitForIdleContainer(t, c, h.node)
}
