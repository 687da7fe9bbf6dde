package runner

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
)

// preparingExecutor is an executor that creates the attempt's directory in Prepare.
type preparingExecutor struct {
	*fakeExecutor
	t                  *testing.T
	prepared, released atomic.Int32
}

func (e *preparingExecutor) Prepare(t executor.Task) func() {
	e.prepared.Add(1)
	if err := os.Mkdir(t.Dir, 0o755); err != nil {
		e.t.Errorf("Prepare cannot create the attempt directory: %v", err)
	}
	if err := os.WriteFile(filepath.Join(t.Dir, "brought"), nil, 0o600); err != nil {
		e.t.Error(err)
	}
	return func() { e.released.Add(1) }
}

func TestPrepareRunsBeforeDirIsCreated(t *testing.T) {
	n := newTestNode(t)
	e := &preparingExecutor{fakeExecutor: n.exec, t: t}
	n.adjust = func(c *Config) { c.Executor = e }
	n.start()
	a := ref(1, 1, 7)
	n.leader.assign(job(a))
	run := n.exec.awaitRun(t, a)
	if _, err := os.Stat(filepath.Join(run.task.Dir, "brought")); err != nil {
		t.Error(err)
	}
	n.exec.exit(a, passed())
	n.leader.awaitOutcome(t, a)
	n.awaitAllClosed()
	n.shutdown()
	if p, q := e.prepared.Load(), e.released.Load(); p != 1 || q != 1 {
		t.Errorf("prepared %d times, released %d times", p, q)
	}
}

func TestPrepareIsReleasedIfJobDoesNotStart(t *testing.T) {
	n := newTestNode(t)
	e := &preparingExecutor{fakeExecutor: n.exec, t: t}
	n.adjust = func(c *Config) { c.Executor = e }
	n.checkout.ensure = func(context.Context) error { return errors.New("no such repository") }
	n.start()
	a := ref(1, 1, 7)
	n.leader.assign(job(a))
	if o := n.leader.awaitOutcome(t, a); o.Status != fsm.Errored || o.Cause != fsm.CauseCheckout {
		t.Errorf("outcome is %+v", o)
	}
	n.awaitAllClosed()
	n.shutdown()
	if p, q := e.prepared.Load(), e.released.Load(); p != 1 || q != 1 {
		t.Errorf("prepared %d times, released %d times", p, q)
	}
}
