package executor_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// leaveOrphans kills a narwhal in the middle of a job that has three kinds of background process. alive returns how
// many of them are running.
func leaveOrphans(t *testing.T, h *harness) (task executor.Task, alive func() int) {
	t.Helper()
	task = h.task(t, "sleep 600 & echo $! > ../a; setsid sleep 600 & echo $! > ../c; env -i sleep 600 & echo $! > ../d; echo up; wait")
	h.startInKilledProcess(t, task)
	return task, func() (n int) {
		procs, err := supervise.Processes()
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"a", "c", "d"} {
			text, err := os.ReadFile(filepath.Join(task.Dir, name))
			if err != nil {
				t.Fatal(err)
			}
			for _, p := range procs {
				if fmt.Sprint(p.Pid) == strings.TrimSpace(string(text)) {
					n++
				}
			}
		}
		return n
	}
}

func waitForNoneAlive(t *testing.T, alive func() int) {
	t.Helper()
	for deadline := time.Now().Add(testTimeout); alive() > 0; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%d leftover processes are still running", alive())
		}
	}
}

func TestProcessLeftoversAreSwept(t *testing.T) {
	t.Parallel()
	h, other := newProcess(t), newProcess(t)
	_, alive := leaveOrphans(t, h)
	if err := other.ex.Sweep(t.Context(), keepNone); err != nil { // another node's Sweep must not kill them
		t.Fatal(err)
	}
	running := h.task(t, "echo up; while [ ! -e go ]; do sleep 0.05; done")
	run := h.start(t, running)
	waitForLine(t, running, "up")
	if n := alive(); n != 3 {
		t.Fatalf("%d leftovers before the sweep, want 3", n)
	}
	if err := h.ex.Sweep(t.Context(), keepNone); err != nil {
		t.Fatal(err)
	}
	waitForNoneAlive(t, alive)
	if err := os.WriteFile(filepath.Join(running.Workspace, "go"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	expect(t, wait(t, run), fsm.Passed, "", "") // Sweep did not touch the running attempt
}

// TestProcessAdoptKillsLeftovers checks that Adopt kills an attempt's processes when it returns ErrGone. The job is
// then rescheduled, and must not run twice at the same time.
func TestProcessAdoptKillsLeftovers(t *testing.T) {
	t.Parallel()
	h := newProcess(t)
	task, alive := leaveOrphans(t, h)
	if n := alive(); n != 3 {
		t.Fatalf("%d processes before, want 3", n)
	}
	if _, err := h.ex.Adopt(t.Context(), task); !errors.Is(err, executor.ErrGone) {
		t.Fatalf("Adopt error = %v, want ErrGone", err)
	}
	waitForNoneAlive(t, alive)
}

// requireCgroups fails the test if narwhal cannot create cgroups.
func requireCgroups(t *testing.T, h *harness) {
	t.Helper()
	needs.Root(t)
	if !h.ex.(*executor.Process).Limits() {
		t.Fatal("this process cannot create cgroups; run the tests as root")
	}
}

func TestProcessIsLimited(t *testing.T) {
	t.Parallel()
	h := newProcess(t)
	requireCgroups(t, h)
	task := h.task(t, "echo first", "dd if=/dev/zero of=/dev/null bs=200M count=1 && echo got out")
	task.Work.Spec.Resources.Memory = 64 << 20
	o := h.run(t, task)
	expect(t, o, fsm.Failed, fsm.CauseOOM, "memory limit of 64 MiB")
	if got := stepOutput(t, task); got != "first\n" && strings.Contains(got, "got out") {
		t.Errorf("output = %q", got)
	}
	if o.PeakMemory < 48<<20 {
		t.Errorf("peak memory = %d bytes, want at least 48 MiB", o.PeakMemory)
	}
	task = h.task(t, "grep memory /proc/self/cgroup || cat /proc/self/cgroup")
	expect(t, h.run(t, task), fsm.Passed, "", "")
	if got := stepOutput(t, task); !strings.Contains(got, "/narwhal-"+string(h.node)+"/"+task.Ref.Job.String()) {
		t.Errorf("the step's cgroup is %q", got)
	}
}

// TestCgroupCatchesDetachedProcess checks that a process is killed even if it has left the job's session, output
// pipe and environment.
func TestCgroupCatchesDetachedProcess(t *testing.T) {
	t.Parallel()
	h := newProcess(t)
	requireCgroups(t, h)
	task := h.task(t, "env -i setsid sh -c 'echo $$ > ../pid; exec sleep 600' >/dev/null 2>&1 & until [ -s ../pid ]; do sleep 0.01; done")
	expect(t, h.run(t, task), fsm.Passed, "", "")
	text, err := os.ReadFile(filepath.Join(task.Dir, "pid"))
	if err != nil {
		t.Fatal(err)
	}
	waitForNoneAlive(t, func() int {
		if _, err := os.Stat("/proc/" + strings.TrimSpace(string(text)) + "/exe"); err == nil {
			return 1
		}
		return 0
	})
}

// TestCgroupMembersAreKilledBeforeTheEnd checks that the supervisor finds a detached process through the cgroup. The
// process holds the output pipe, so the supervisor reports it.
func TestCgroupMembersAreKilledBeforeTheEnd(t *testing.T) {
	t.Parallel()
	h := newProcess(t)
	requireCgroups(t, h)
	task := h.task(t, "env -i setsid sh -c 'echo > up; exec sleep 600' & until [ -s up ]; do :; done")
	expect(t, h.run(t, task), fsm.Passed, "", "")
	log, err := os.ReadFile(filepath.Join(task.Dir, supervise.LogFile))
	if err != nil || !strings.Contains(string(log), "processes that the steps left behind") {
		t.Errorf("log = %q, %v", log, err)
	}
}

func TestProcessForkBombIsContained(t *testing.T) {
	t.Parallel()
	h := newProcess(t, func(c *executor.ProcessConfig) { c.Pids = 64 })
	requireCgroups(t, h)
	task := h.task(t, "i=0; while [ $i -lt 200 ]; do sleep 100 & i=$((i+1)); done; echo got out")
	if o := h.run(t, task); o.Status == fsm.Passed || strings.Contains(stepOutput(t, task), "got out") {
		t.Errorf("200 processes were started: %+v", o)
	}
	withDefaults := newProcess(t)
	task = withDefaults.task(t, "cat /sys/fs/cgroup/pids$(sed -n 's/.*:pids://p' /proc/self/cgroup)/pids.max || cat /sys/fs/cgroup$(sed -n 's/^0:://p' /proc/self/cgroup)/pids.max")
	expect(t, withDefaults.run(t, task), fsm.Passed, "", "")
	if got := stepOutput(t, task); !strings.HasSuffix(got, "2048\n") {
		t.Errorf("default pids.max = %q, want 2048", got)
	}
}

func TestProcessHasNoContainers(t *testing.T) {
	t.Parallel()
	h := newProcess(t)
	task := h.task(t, "echo not reached")
	task.Work.Spec.Services = []pipeline.Service{{Name: "db", Image: busybox}}
	expect(t, h.run(t, task), fsm.Errored, fsm.CauseConfig, "service db: this node runs jobs as plain processes")
	task = h.task(t, "echo not reached", "echo nor this")
	task.Work.Spec.Steps[1].Image = "another"
	expect(t, h.run(t, task), fsm.Errored, fsm.CauseConfig, "step s1: this node runs jobs as plain processes and cannot use image another")
}

func TestProcessJobsShareConfiguredHome(t *testing.T) {
	t.Parallel()
	h := newProcess(t, func(c *executor.ProcessConfig) { c.Home = t.TempDir() })
	for _, want := range []string{"a\n", "a\na\n"} {
		wantOutput(t, h, h.task(t, "echo a >>~/.note; cat ~/.note"), want)
	}
}

func TestEachProcessJobHasItsOwnHome(t *testing.T) {
	t.Parallel()
	h := newProcess(t)
	for range 2 {
		task := h.task(t, `ls -A ~; echo "$HOME" > ~/.note`, "cat ~/.note")
		wantOutput(t, h, task, filepath.Join(task.Dir, "home")+"\n")
	}
	h = newProcess(t, func(c *executor.ProcessConfig) { c.Env = []string{"HOME=/configured"} })
	wantOutput(t, h, h.task(t, `echo "$HOME"`), "/configured\n")
}
