package executor

import (
	"context"
	"time"
)

// Leave is for a process that is to end. What was made ahead goes, and all that still has to
// be cleared up is given so long: what the engine has not done by then is left to the next
// Sweep. Jobs' containers go on.
func (d *Docker) Leave(within time.Duration) {
	d.leave.Do(func() {
		time.AfterFunc(within, func() { close(d.left) })
		d.warm.close()
	})
}

// afterwards is for what has to be done although ctx has ended, such as removing what was
// half made. It ends with the time that Leave has given.
func (d *Docker) afterwards(ctx context.Context) context.Context {
	return afterwards{context.WithoutCancel(ctx), d.left}
}

type afterwards struct {
	context.Context
	left <-chan struct{}
}

// Done implements context.Context.
func (a afterwards) Done() <-chan struct{} { return a.left }

// Err implements context.Context.
func (a afterwards) Err() error {
	select {
	case <-a.left:
		return context.DeadlineExceeded
	default:
		return nil
	}
}
