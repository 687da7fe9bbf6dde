package runner

import (
	"context"
	"errors"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

// hungExecutor has a sweep that ignores its context, as the Docker executor's does.
type hungExecutor struct {
	*fakeExecutor
	deadline chan struct{}
	sweeping bool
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
