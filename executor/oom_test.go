package executor_test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

// TestEarlierOOMIsNotTheJobsCause checks that the job's cause comes from the step that failed it. An OOM kill in an
// earlier step that recovered or has allow_failure does not count.
func TestEarlierOOMIsNotTheJobsCause(t *testing.T) {
	t.Parallel()
	const allocate = "dd if=/dev/zero of=/dev/null bs=200M count=1"
	for name, newHarness := range map[string]func(*testing.T) *harness{
		"process": func(t *testing.T) *harness { h := newProcess(t); requireCgroups(t, h); return h },
		"docker":  func(t *testing.T) *harness { return newDocker(t) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHarness(t)
			task := h.task(t, "sh -c '"+allocate+"'; exit 9", allocate+" || true", "exit 3")
			task.Work.Spec.Resources.Memory = 64 << 20
			task.Work.Spec.Steps[0].AllowFailure = true
			o := h.run(t, task)
			expect(t, o, fsm.Failed, fsm.CauseFailure, `step s2: "exit 3" exited with code 3`)
			if len(o.Steps) != 3 || o.Steps[0].Cause != fsm.CauseOOM || !o.Steps[0].Allowed {
				t.Errorf("steps %+v", o.Steps)
			}
		})
	}
}

// TestEarlierOOMInStepContainer is like TestEarlierOOMIsNotTheJobsCause, for a step in a step container.
func TestEarlierOOMInStepContainer(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	task := h.task(t, "tail /dev/zero || true", "exit 3")
	task.Work.Spec.Resources.Memory = 64 << 20
	task.Work.Spec.Steps[0].Image = deriveImage(t, "ENV MARK=another")
	expect(t, h.run(t, task), fsm.Failed, fsm.CauseFailure, `step s1: "exit 3" exited with code 3`)
}

// TestOOMAttribution checks that a step that fails for its own reason is not blamed for an OOM kill in a parallel
// step or in an earlier step's background process.
func TestOOMAttribution(t *testing.T) {
	t.Parallel()
	// The second step blocks on a FIFO until the first step's shell exits. If it polled, it would allocate memory while
	// the victim is exiting, and the kernel sometimes kills a second process for that.
	const (
		makeFIFO    = "mkfifo alive 2>&- || :; "
		holdFIFO    = makeFIFO + "exec 3>alive; "
		untilKilled = makeFIFO + "read x <alive || :; "
		allocate    = holdFIFO + "dd if=/dev/zero of=/dev/null bs=200M count=1"
	)
	for name, newHarness := range map[string]func(*testing.T) *harness{
		"process": func(t *testing.T) *harness { h := newProcess(t); requireCgroups(t, h); return h },
		"docker":  func(t *testing.T) *harness { return newDocker(t) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHarness(t)
			for caseName, c := range map[string]struct {
				first, second string
				parallel      bool
				causes        [2]fsm.Cause
				message       string // of the second step
			}{
				"parallel":                {allocate + " || exit 137", untilKilled + "exit 3", true, [2]fsm.Cause{fsm.CauseOOM, fsm.CauseFailure}, ""},
				"parallel, child process": {holdFIFO + "sh -c 'tail /dev/zero' || exit 2", untilKilled + "exit 3", true, [2]fsm.Cause{fsm.CauseOOM, fsm.CauseFailure}, ""},
				"background process": {"(" + allocate + " || true) > /dev/null 2>&1 &", untilKilled + "exit 3", false, [2]fsm.Cause{"", fsm.CauseFailure},
					`step s1: "` + untilKilled + `exit 3" exited with code 3` + "; a process of the job was killed for exceeding the memory limit of 64 MiB, " +
						"but it may not have belonged to this step"},
			} {
				if caseName == "parallel, child process" && name == "process" {
					continue // a child inherits its parent's peak, which may exceed the job's limit
				}
				task := h.task(t, c.first, c.second)
				task.Work.Spec.Resources.Memory = 64 << 20
				task.Work.Spec.Steps[1].Parallel = c.parallel
				o := h.run(t, task)
				if len(o.Steps) != 2 || o.Steps[0].Cause != c.causes[0] || o.Steps[1].Cause != c.causes[1] || o.Steps[1].ExitCode != 3 {
					t.Errorf("%s: steps %+v, %q", caseName, o.Steps, o.Message)
				}
				if c.message != "" && o.Message != c.message {
					t.Errorf("%s: message = %q", caseName, o.Message)
				}
			}
		})
	}
}

// TestNodeRunsOutOfMemory limits the parent of the jobs' cgroups, which stands for the host.
func TestNodeRunsOutOfMemory(t *testing.T) {
	t.Parallel()
	h := newProcess(t)
	requireCgroups(t, h)

	for _, command := range []string{"tail /dev/zero", "tail /dev/zero || exit 1"} {
		task := h.task(t, "echo ready; until [ -e limited ]; do sleep 0.05; done", command)
		task.Work.Spec.Resources.Memory = 256 << 20
		run := h.start(t, task)
		waitForLine(t, task, "ready")

		group, limit := "narwhal-"+string(h.node), []byte("64M")
		v1 := os.WriteFile("/sys/fs/cgroup/memory/"+group+"/memory.limit_in_bytes", limit, 0)
		v2 := os.WriteFile("/sys/fs/cgroup/"+group+"/memory.max", limit, 0)
		if v1 != nil && v2 != nil {
			t.Fatal(v1, v2)
		}
		_ = os.WriteFile("/sys/fs/cgroup/memory/"+group+"/memory.memsw.limit_in_bytes", limit, 0) // only with swap accounting
		touch(t, filepath.Join(task.Workspace, "limited"))

		o := wait(t, run)
		expect(t, o, fsm.Errored, fsm.CauseNodeLost, "below its limit of 256 MiB")
		if !o.MemoryShortage {
			t.Errorf("%s: MemoryShortage is not set", command)
		}
	}
}

func TestKernelPrefersUnreservedJobsToDeployments(t *testing.T) {
	t.Parallel()
	for name, newHarness := range map[string]func(*testing.T) *harness{
		"process": func(t *testing.T) *harness { h := newProcess(t); requireCgroups(t, h); return h },
		"docker":  func(t *testing.T) *harness { return newDocker(t) },
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t)
			score := func(environment string, unreserved int64) int {
				task := h.task(t, "cat /proc/self/oom_score_adj")
				task.Work.Spec.Environment, task.Work.UnreservedMemory = environment, unreserved
				expect(t, h.run(t, task), fsm.Passed, "", "")

				n, err := strconv.Atoi(strings.TrimSpace(stepOutput(t, task)))
				if err != nil {
					t.Fatal(err)
				}
				return n
			}

			deployment, usual, unreserved := score("production", 0), score("", 0), score("", 1<<20)
			if deployment >= usual || usual >= unreserved {
				t.Errorf("the scores are %d, %d and %d, want them to ascend", deployment, usual, unreserved)
			}
		})
	}
}
