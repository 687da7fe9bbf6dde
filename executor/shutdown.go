package executor

import (
	"context"
	"errors"
	"time"

	"github.com/codepr/narwhal/internal/job/detach"
)

// BeginShutdown prepares for the process to exit. It starts removing the warm containers, and limits all remaining
// cleanup to timeout. The next Sweep handles cleanup that does not finish in time. Job containers keep running.
func (d *Docker) BeginShutdown(timeout time.Duration) {
	d.shutdownOnce.Do(func() {
		time.AfterFunc(timeout, func() { close(d.shutdownDeadline) })
		d.warm.Close()
		d.namespaces.SetEnabled(false)
	})
}

// closePools removes the warm containers, the namespaces that no job uses, and the mounter.
func (d *Docker) closePools() {
	d.warm.CloseAndWait()
	d.namespaces.CloseAndWait()
	if d.views != nil {
		d.views.Close()
	}
}

// cleanupContext returns a context for work that must continue after ctx ends, such as removing partly created
// containers. It ends only when the timeout of BeginShutdown expires.
func (d *Docker) cleanupContext(ctx context.Context) context.Context {
	return cleanupCtx{context.WithoutCancel(ctx), d.shutdownDeadline}
}

// awaitResponse sends a request that may let a job begin, and waits for its result even if the runner detaches.
// Otherwise the start would count as failed, and its cleanup would kill a job that should survive narwhal's restart.
func (d *Docker) awaitResponse(ctx context.Context, request func(context.Context) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}

	extended, cancel := context.WithCancel(d.cleanupContext(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		if !errors.Is(context.Cause(ctx), detach.ErrLeftRunning) {
			cancel()
		}
	})()
	return request(extended)
}

type cleanupCtx struct {
	context.Context
	deadline <-chan struct{}
}

// Done implements context.Context.
func (c cleanupCtx) Done() <-chan struct{} { return c.deadline }

// Err implements context.Context.
func (c cleanupCtx) Err() error {
	select {
	case <-c.deadline:
		return context.DeadlineExceeded
	default:
		return nil
	}
}
