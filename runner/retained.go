package runner

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
)

// reviveTimeout limits the restart of a retained container.
const reviveTimeout = time.Minute

// shouldRetain reports whether an attempt with outcome o is retained for debugging.
func (r *Runner) shouldRetain(a *attempt, o fsm.Outcome) bool {
	_, supported := r.cfg.Executor.(reviver)
	return supported && r.cfg.KeepFailed > 0 && a.work.Kind == fsm.KindRun && a.work.Spec != nil && o.Status == fsm.Failed &&
		!a.work.Spec.HasHostAccess() // a restart of its container would mount the host's paths without a check
}

// retain adds an attempt to the retained jobs. It must be called before the attempt is recorded as ended, so that
// the sweep never sees its container as an orphan.
func (r *Runner) retain(a *attempt) *retainedJob {
	retained := &retainedJob{
		Ref: a.ref, Until: time.Now().Add(r.cfg.KeepFailed), Memory: a.reservedMemory(),
		Objects: r.objectsDir(&a.work), ready: make(chan struct{}),
	}
	if err := r.retained.add(retained); err != nil {
		r.log.Warn("cannot record a retained failed job", "attempt", a.ref.String(), "error", err)
	}
	return retained
}

// revive restarts the container of a retained job so that shells can be opened in it. The outcome is already in the
// outbox, so this does not delay it.
func (r *Runner) revive(a *attempt, retained *retainedJob) {
	defer close(retained.ready)
	ctx, cancel := context.WithTimeout(a.ctx, reviveTimeout)
	defer cancel()
	if err := r.cfg.Executor.(reviver).Revive(ctx, r.task(a), retained.Until); err != nil {
		r.log.Warn("cannot restart the container of a failed job for shell access", "attempt", a.ref.String(), "error", err)
		r.retained.evict(retained)
	}
}

// enterRetained implements Enter for a retained job.
func (r *Runner) enterRetained(ctx context.Context, retained *retainedJob) (io.ReadWriteCloser, error) {
	select {
	case <-retained.ready:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if err := r.retained.acquireShell(retained, r.memoryInUse(), r.cfg.Node.Capacity.Memory); err != nil {
		return nil, err
	}
	conn, err := r.cfg.Executor.(reviver).EnterKept(ctx, executor.Task{Ref: retained.Ref, Node: r.cfg.Node.ID})
	if err != nil {
		r.retained.releaseShell(retained)
		return nil, err
	}
	return &shellConn{ReadWriteCloser: conn, release: func() { r.retained.releaseShell(retained) }}, nil
}

// shellConn is a shell connection to a retained job. Closing it releases the job's memory.
type shellConn struct {
	io.ReadWriteCloser
	once    sync.Once
	release func()
}

// Close implements io.Closer.
func (c *shellConn) Close() error {
	defer c.once.Do(c.release)
	return c.ReadWriteCloser.Close()
}

func (a *attempt) reservedMemory() int64 {
	return a.work.Spec.Resources.Memory - a.work.UnreservedMemory
}

// memoryInUse returns the memory reserved by running jobs.
func (r *Runner) memoryInUse() (bytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, a := range r.attempts {
		if a.state.alive() && a.work.Spec != nil {
			bytes += a.reservedMemory()
		}
	}
	return bytes
}

// expireRetainedLoop removes retained jobs as they expire.
func (r *Runner) expireRetainedLoop(ctx context.Context) error {
	for {
		next := r.expireRetained(ctx)
		timer := time.NewTimer(next)
		select {
		case <-ctx.Done():
		case <-timer.C:
		case <-r.retained.check:
		}
		timer.Stop()
		if ctx.Err() != nil {
			return nil
		}
	}
}

// expireRetained removes the expired and evicted retained jobs, and returns the time until the next expiry.
func (r *Runner) expireRetained(ctx context.Context) (next time.Duration) {
	removed, next, err := r.retained.removeExpired(time.Now())
	if len(removed) == 0 {
		return next
	}
	for _, retained := range removed {
		select {
		case <-retained.ready: // otherwise its container could start after the sweep
		case <-ctx.Done():
		}
	}
	if err = errors.Join(err, r.cfg.Executor.Sweep(ctx, r.inUse)); err != nil {
		r.log.Warn("cannot remove retained failed jobs; retrying", "error", err)
		signal(r.sweepNeeded)
	}
	for _, retained := range removed {
		r.cleanAttempt(ctx, retained.Ref)
	}
	return next
}

// retainedEvictionSource evicts retained jobs. Their last-use time is zero, so they are evicted before anything
// else.
func (r *Runner) retainedEvictionSource() EvictionSource {
	list := func(context.Context) (all []Evictable, err error) {
		for _, retained := range r.retained.all() {
			all = append(all, Evictable{Bytes: dirSize(r.dir(retained.Ref))})
		}
		return all, nil
	}
	return EvictionSource{Name: "failed jobs", List: list, Free: func(ctx context.Context, bytes int64) (freed int64, err error) {
		for _, retained := range r.retained.all() {
			if freed >= bytes {
				break
			}
			freed += dirSize(r.dir(retained.Ref))
			r.retained.evict(retained)
		}
		r.expireRetained(ctx)
		return freed, nil
	}}
}
