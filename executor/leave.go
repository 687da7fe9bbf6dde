package executor

import (
	"context"
	"time"
)

// Leave is for a process that is to end. What was made ahead goes, and all that still has to
// be cleared up is given so long: what the engine has not done by then is left to the next
// Sweep. Jobs' containers go on.
func (d *Docker) BeginShutdown(timeout time.Duration) {
	d.shutdownOnce.Do(func() {
		time.AfterFunc(timeout, func() { close(d.shutdownDeadline) })
		d.warm.close()
	})
}

// afterwards is for what has to be done although ctx has ended, such as removing what was
// half made. It ends with the time that Leave has given.
func (d *Docker) cleanupContext(ctx context.Context) context.Context {
	return cleanupCtx{context.WithoutCancel(ctx), d.shutdownDeadline}
}

type cleanupCtx struct {
	context.Context
	deadline <-chan struct{}
}

// Done implements context.Context.
func (a cleanupCtx) Done() <-chan struct{} { return a.deadline }

// Err implements context.Context.
func (a cleanupCtx) Err() error {
	select {
	case <-a.deadline:
		return context.DeadlineExceeded
	default:
		return nil
	}
}
