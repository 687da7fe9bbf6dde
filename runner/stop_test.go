package runner

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
)

// hungExecutor has a sweep that ignores its context, as the Docker executor's does.
type hungExecutor struct {
	*fakeExecutor
	deadline chan struct{}
	sweeping bool

	startFails chan struct{}
}

func (e *hungExecutor) Sweep(context.Context, func(fsm.AttemptRef) bool) error {
	e.update(func() { e.sweeping = true })
	<-e.deadline
	return context.DeadlineExceeded
}

func TestFatalErrorCallsOnStopWhileTheExecutorHangs(t *testing.T) {
	n := newTestNode(t)
	exec := &hungExecutor{fakeExecutor: n.exec, deadline: make(chan struct{})}
	defer close(exec.deadline)
	var stopping bool
	n.adjust = func(c *Config) {
		c.Executor = exec
		c.OnStop = func() { exec.update(func() { stopping = true }) }
	}
	n.start()
	exec.await(t, "a sweep", func() bool { return exec.sweeping })
	fatal := errors.New("cannot write the ledger")
	n.r.fail(fatal)
	exec.await(t, "the call of OnStop", func() bool { return stopping })
	exec.deadline <- struct{}{}
	if err := n.stop(); !errors.Is(err, fatal) {
		t.Errorf("Run returned %v, want %v", err, fatal)
	}
}

func (e *hungExecutor) Start(context.Context, executor.Task) (executor.Run, error) {
	<-e.startFails
	return nil, context.DeadlineExceeded
}

func TestStartThatTheShutdownInterruptsIsNotReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newTestNode(t)
		exec := &hungExecutor{fakeExecutor: n.exec, deadline: make(chan struct{}), startFails: make(chan struct{})}
		n.adjust = func(c *Config) {
			c.Executor = exec
			c.LeaveRunning = true
			c.OnStop = func() {
				time.AfterFunc(time.Second, func() { close(exec.startFails) })
				time.AfterFunc(2*time.Second, func() { close(exec.deadline) })
			}
		}

		starting := ref(1, 1, 7)
		n.start()
		n.leader.assign(job(starting))
		synctest.Wait()
		n.shutdown()

		n.adjust = func(*Config) {}
		n.start()
		n.exec.awaitRun(t, starting)
		n.shutdown()
	})
}
