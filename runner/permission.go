package runner

// This file asks the leader before the first step of a deployment. Until then, the leader can move the job if this node
// stops responding, so the node asks as late as its executor allows.

import (
	"context"

	"github.com/codepr/narwhal/executor"
)

// lateStarter is an executor that can pull a job's images and start its services before the job may begin.
type lateStarter interface {
	StartWhen(ctx context.Context, t executor.Task, permit func(context.Context) error) (executor.Run, error)
}

var _ lateStarter = (*executor.Docker)(nil)

type startFunc func(context.Context, executor.Task) (executor.Run, error)

// permittedStart returns the function that starts an attempt. One of the two waits for a deployment's permission.
func (r *Runner) permittedStart(a *attempt) (startFunc, error) {
	late, ok := r.cfg.Executor.(lateStarter)
	if !ok {
		return r.cfg.Executor.Start, r.awaitPermission(a)
	}

	permit := func(ctx context.Context) error {
		if ctx.Err() != nil { // an abandoned start continues in the background
			return context.Cause(ctx)
		}
		return r.awaitPermission(a)
	}
	return func(ctx context.Context, t executor.Task) (executor.Run, error) {
		return late.StartWhen(ctx, t, permit)
	}, nil
}
