package executor_test

import (
	"fmt"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// defineQuota defines a shell function that prints the CPU quota of the caller's cgroup for each 100 ms, or "max".
const defineQuota = `quota() {
	for dir in /sys/fs/cgroup/cpu$(sed -n 's/^[0-9]*:cpu\(,cpuacct\)*://p' /proc/self/cgroup) /sys/fs/cgroup/cpu \
		/sys/fs/cgroup$(sed -n 's/^0:://p' /proc/self/cgroup) /sys/fs/cgroup; do
		cat $dir/cpu.cfs_quota_us $dir/cpu.max 2>/dev/null || true
	done | sed -n '1{s/^-1$/max/;s/ .*//;p}'
}
`

// cpuHarnesses returns a constructor for each executor, on a node that offers the given milli-CPU.
func cpuHarnesses(offer int64) map[string]func(*testing.T) *harness {
	return map[string]func(*testing.T) *harness{
		"docker": func(t *testing.T) *harness {
			return newDocker(t, func(c *executor.DockerConfig) { c.Offer.CPU = offer })
		},
		"process": func(t *testing.T) *harness {
			h := newProcess(t, func(c *executor.ProcessConfig) { c.CPU = offer })
			requireCgroups(t, h)
			return h
		},
	}
}

func wantOutput(t *testing.T, h *harness, task executor.Task, want string) {
	t.Helper()
	expect(t, h.run(t, task), fsm.Passed, "", "")
	if got := stepOutput(t, task); got != want {
		t.Errorf("output = %q, want %q", got, want)
	}
}

func TestOnlyAnExplicitCPUIsALimit(t *testing.T) {
	t.Parallel()
	for name, newHarness := range cpuHarnesses(0) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHarness(t)
			for burst, want := range map[bool]string{true: "max\n", false: "100000\n"} {
				task := h.task(t, defineQuota+"quota")
				task.Work.Spec.CPUBurst = burst
				wantOutput(t, h, task, want)
			}
		})
	}
}

func TestWarmContainerLosesItsCPULimit(t *testing.T) {
	t.Parallel()
	h := newPrimedWarm(t, nil) // with an explicit limit
	task := h.warmTask(t, defineQuota+"quota")
	task.Work.Spec.CPUBurst = true
	wantOutput(t, h, task, fmt.Sprintln(runtime.NumCPU()*100_000))
}

func TestBurstingJobsShareAPartialNode(t *testing.T) {
	t.Parallel()
	const await = `await() { until [ "$(quota)" = $1 ]; do sleep 0.05; done; echo $2; }` + "\n"
	for name, newHarness := range cpuHarnesses(900) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHarness(t)
			first := h.task(t, defineQuota+await+"await 90000 alone; await 60000 shared; await 90000 again")
			first.Work.Spec.Resources.CPU, first.Work.Spec.CPUBurst = 100, true
			second := h.task(t, "until [ -e done ]; do sleep 0.05; done")
			second.Work.Spec.Resources.CPU = 300
			outcomes := make(chan fsm.Outcome, 2)
			for i, task := range []executor.Task{first, second} {
				run := h.start(t, task)
				go func() {
					o, _ := run.Wait(t.Context()) // after an error, the outcome is not Passed
					outcomes <- o
				}()
				waitForLine(t, first, []string{"alone", "shared"}[i])
			}
			touch(t, filepath.Join(second.Workspace, "done"))
			for range 2 {
				expect(t, <-outcomes, fsm.Passed, "", "")
			}
		})
	}
}

// TestThrottledTimeIsReported runs a busy loop under a limit that is lower than its share of even a loaded host.
func TestThrottledTimeIsReported(t *testing.T) {
	t.Parallel()
	const untilThrottled = `stat=/sys/fs/cgroup/cpu$(sed -n 's/^[0-9]*:cpu\(,cpuacct\)*://p' /proc/self/cgroup)/cpu.stat
		until cat $stat /sys/fs/cgroup/cpu/cpu.stat /sys/fs/cgroup$(sed -n 's/^0:://p' /proc/self/cgroup)/cpu.stat 2>/dev/null |
			grep -q '^throttled_[a-z]* [1-9]'; do :; done`
	for name, newHarness := range cpuHarnesses(0) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHarness(t)
			task := h.task(t, untilThrottled)
			task.Work.Spec.Resources.CPU = 30
			o := h.run(t, task)
			if expect(t, o, fsm.Passed, "", ""); o.Throttled <= 0 {
				t.Errorf("throttled for %s, want more than 0", o.Throttled)
			}
		})
	}
}

func TestSidecarsOfABurstingJobHaveNoLimit(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	task := h.task(t, defineQuota+"quota")
	task.Work.Spec.CPUBurst, task.Work.Spec.Steps[0].Image = true, deriveImage(t, "ENV A=b")
	unlimited := &pipeline.Ready{Command: []string{"sh", "-c", defineQuota + `[ "$(quota)" = max ]`}, Timeout: testTimeout}
	task.Work.Spec.Services = []pipeline.Service{shellService("db", "sleep 600", unlimited)}
	wantOutput(t, h, task, "max\n")
}
