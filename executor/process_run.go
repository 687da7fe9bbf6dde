package executor

import (
	"context"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/supervise"
)

// processRun is an attempt whose supervisor runs in this process.
type processRun struct {
	p         *Process
	t         Task
	cancel    context.CancelCauseFunc
	cancels   chan time.Duration // see supervise.Task.Cancel
	killNow   chan struct{}
	approvals *supervise.Approvals
	killOnce  sync.Once
	done      chan struct{}

	outcome fsm.Outcome // outcome and err are valid after done is closed
	err     error
}

func (r *processRun) Wait(ctx context.Context) (fsm.Outcome, error) {
	select {
	case <-r.done:
		return r.outcome, r.err
	case <-ctx.Done():
		return fsm.Outcome{}, ctx.Err()
	}
}

func (r *processRun) Stop(ctx context.Context, grace time.Duration) error {
	r.cancel(&supervise.Stop{Grace: grace, Now: r.killNow})
	timer := time.NewTimer(grace)
	defer timer.Stop()
	select {
	case <-timer.C:
		r.killOnce.Do(func() { close(r.killNow) })
	case <-r.done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case <-r.done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Decide passes the decision to the supervisor.
func (r *processRun) Decide(_ context.Context, d Decision) error {
	r.approvals.Decide(d)
	return nil
}
