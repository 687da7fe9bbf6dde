package supervise

// This file lets cleanup steps run after the job is canceled or has timed out.

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/codepr/narwhal/pipeline"
)

// errCleanupTimeout is the context cause of cleanup steps that exceed Task.CleanupTimeout.
var errCleanupTimeout = errors.New("the cleanup steps timed out")

// RequestCancel is like RequestStop, but lets the job's cleanup steps run. A later RequestStop stops those too.
func RequestCancel(ctx context.Context, socket string, grace time.Duration) error {
	return requestStop(ctx, socket, controlRequest{Stop: &grace, Cleanup: true})
}

// runsAfter reports whether a step may run although its job's context has ended with cause.
func runsAfter(step *Step, cause error) bool {
	if stop, ok := errors.AsType[*Stop](cause); ok {
		return stop.cleanup && step.Cleanup.Canceled
	}
	return errors.Is(cause, errJobTimeout) && step.Cleanup.Timeout
}

// cleanupContext returns the context that limits the cleanup steps. It ends Task.CleanupTimeout after jobCtx, or at
// once if the job is stopped or fenced.
func (r *run) cleanupContext(jobCtx context.Context) (ctx context.Context, release func()) {
	ctx, cancel := context.WithCancelCause(r.stopper.final)
	var watching sync.WaitGroup
	watching.Go(func() {
		select {
		case <-jobCtx.Done():
		case <-ctx.Done():
			return
		}
		limit := time.NewTimer(r.task.cleanupTimeout())
		defer limit.Stop()
		select {
		case <-limit.C:
			cancel(fmt.Errorf("%w after %s", errCleanupTimeout, r.task.cleanupTimeout()))
		case <-ctx.Done():
		}
	})
	return ctx, func() {
		cancel(nil)
		watching.Wait()
	}
}

// stepContext returns the context of a step. It ends with jobCtx, unless the step runs after that kind of stop; it then
// ends with cleanupCtx.
func stepContext(jobCtx, cleanupCtx context.Context, step *Step) (ctx context.Context, release func()) {
	if step.Cleanup == (pipeline.Cleanup{}) {
		return jobCtx, func() {}
	}
	ctx, cancel := context.WithCancelCause(cleanupCtx)
	stop := context.AfterFunc(jobCtx, func() {
		if cause := context.Cause(jobCtx); !runsAfter(step, cause) {
			cancel(cause)
		}
	})
	return ctx, func() {
		stop()
		cancel(nil)
	}
}

// nextCleanup is like next, for a job whose context has ended with cause. It passes over the steps that are not
// cleanup steps for that cause, and does not report them.
func (g *graph) nextCleanup(cause error) (start []int) {
	for i := range g.steps {
		if g.states[i].started || !g.ready(i) {
			continue
		}
		g.states[i].started = true
		if g.steps[i].Skip == "" && runsAfter(&g.steps[i], cause) {
			start = append(start, i)
		} else {
			g.states[i].ended = true
		}
	}
	return start
}

// forwardCancel cancels the job when Task.Cancel receives a grace period.
func (r *run) forwardCancel() {
	select {
	case grace := <-r.task.Cancel:
		r.stopper.cancelWithCleanup(grace)
	case <-r.stepsDone:
	}
}

func (t *Task) cleanupTimeout() time.Duration {
	if t.CleanupTimeout > 0 {
		return t.CleanupTimeout
	}
	return pipeline.CleanupTimeout
}
