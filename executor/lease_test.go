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

const stubborn = "trap '' TERM; echo up; while :; do sleep 0.05; done"

// renew gives the node of a kit a lease for so long.
func renew(t *testing.T, k *kit, d time.Duration) {
	t.Helper()
	if err := k.ex.(interface{ Renew(time.Time) error }).Renew(time.Now().Add(d)); err != nil {
		t.Fatal(err)
	}
}

// TestLeaseEndsContainers: a job that must not run twice ends with its node's lease, and
// doesn't begin without one. Another job doesn't care.
func TestLeaseEndsContainers(t *testing.T) {
	t.Parallel()
	k := newDocker(t, func(c *executor.DockerConfig) { c.Dir = t.TempDir() })
	renew(t, k, time.Hour)
	task, other := k.task(t, asAnother(stubborn)), k.task(t, "echo up; while [ ! -e go ]; do sleep 0.05; done")
	task.FenceGrace = 100 * time.Millisecond
	run, free := k.start(t, task), k.start(t, other)
	until(t, task, "up")
	until(t, other, "up")
	renew(t, k, -time.Second)
	expect(t, wait(t, run), fsm.Errored, fsm.CauseNodeLost, "fenced: the node could not reach the leader")

	late := k.task(t, "echo up")
	late.FenceGrace = 100 * time.Millisecond
	expect(t, k.run(t, late), fsm.Errored, fsm.CauseNodeLost, "fenced")
	if text := printed(t, late); text != "" {
		t.Errorf("without a lease it printed %q", text)
	}
	touch(t, filepath.Join(other.Workspace, "go"))
	expect(t, wait(t, free), fsm.Passed, "", "")
}

// TestGuardEndsProcesses: such a job's processes end with the narwhal that is killed, and
// where it does not end them itself, with the lease.
func TestGuardEndsProcesses(t *testing.T) {
	t.Parallel()
	lease := filepath.Join(t.TempDir(), supervise.LeaseFile)
	k := newProcess(t, func(c *executor.ProcessConfig) { c.Binary, c.Lease = supervisor, lease })
	renew(t, k, time.Hour)
	task := k.task(t, stubborn)
	task.FenceGrace = 100 * time.Millisecond
	k.startElsewhere(t, task)
	gone(t, task)

	task = k.task(t, stubborn)
	task.FenceGrace = 100 * time.Millisecond
	run := k.start(t, task)
	until(t, task, "up")
	renew(t, k, -time.Second) // and this narwhal does nothing about it
	gone(t, task)
	expect(t, wait(t, run), fsm.Failed, fsm.CauseFailure, "killed")
}

// gone returns when no process of the attempt is left.
func gone(t *testing.T, task executor.Task) {
	t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(5 * time.Millisecond) {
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
