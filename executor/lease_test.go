package executor_test

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/supervise"
)

const ignoresSIGTERM = "trap '' TERM; echo up; while :; do sleep 0.05; done"

// renew gives the node of a kit a lease for so long.
func renew(t *testing.T, h *harness, d time.Duration) {
	t.Helper()
	if err := h.ex.(interface{ Renew(time.Time) error }).Renew(time.Now().Add(d)); err != nil {
		t.Fatal(err)
	}
}

// TestLeaseEndsContainers: a job that must not run twice ends with its node's lease, and
// doesn't begin without one. Another job doesn't care.
func TestLeaseExpiryStopsContainers(t *testing.T) {
	t.Parallel()
	h := newDocker(t, func(c *executor.DockerConfig) { c.Dir = t.TempDir() })
	renew(t, h, time.Hour)
	task, other := h.task(t, asOtherUser(ignoresSIGTERM)), h.task(t, "echo up; while [ ! -e go ]; do sleep 0.05; done")
	task.FenceGrace = 100 * time.Millisecond
	run, unfenced := h.start(t, task), h.start(t, other)
	waitForLine(t, task, "up")
	waitForLine(t, other, "up")
	renew(t, h, -time.Second)
	expect(t, wait(t, run), fsm.Errored, fsm.CauseNodeLost, "fenced: the node could not reach the leader")

	late := h.task(t, "echo up")
	late.FenceGrace = 100 * time.Millisecond
	expect(t, h.run(t, late), fsm.Errored, fsm.CauseNodeLost, "fenced")
	if text := stepOutput(t, late); text != "" {
		t.Errorf("without a lease it printed %q", text)
	}
	touch(t, filepath.Join(other.Workspace, "go"))
	expect(t, wait(t, unfenced), fsm.Passed, "", "")
}

// TestGuardEndsProcesses: such a job's processes end with the narwhal that is killed, and
// where it does not end them itself, with the lease.
func TestGuardKillsProcesses(t *testing.T) {
	t.Parallel()
	lease := filepath.Join(t.TempDir(), supervise.LeaseFile)
	h := newProcess(t, func(c *executor.ProcessConfig) { c.Binary, c.Lease = supervisor, lease })
	renew(t, h, time.Hour)
	task := h.task(t, ignoresSIGTERM)
	task.FenceGrace = 100 * time.Millisecond
	h.startInKilledProcess(t, task)
	waitForNoProcesses(t, task)

	task = h.task(t, ignoresSIGTERM)
	task.FenceGrace = 100 * time.Millisecond
	run := h.start(t, task)
	waitForLine(t, task, "up")
	renew(t, h, -time.Second) // and this narwhal does nothing about it
	waitForNoProcesses(t, task)
	expect(t, wait(t, run), fsm.Failed, fsm.CauseFailure, "killed")
}

// gone returns when no process of the attempt is left.
func waitForNoProcesses(t *testing.T, task executor.Task) {
	t.Helper()
	for deadline := time.Now().Add(testTimeout); ; time.Sleep(5 * time.Millisecond) {
		procs, err := supervise.Processes()
		if err != nil {
			t.Fatal(err)
		}
		if !slices.ContainsFunc(procs, func(p supervise.Proc) bool {
			environ := strings.Join(p.Environ(), "\n")
			return strings.Contains(environ, "NARWHAL_NODE_ID="+string(task.Node)) && strings.Contains(environ, "NARWHAL_JOB="+task.Ref.Job.String())
		}) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal("its processes run on")
		}
	}
}
