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

// reviveWithin bounds the start of a container that is kept.
const reviveTimeout = time.Minute

// keeps reports whether an attempt that has ended so is kept.
func (r *Runner) shouldRetain(a *attempt, o fsm.Outcome) bool {
	_, can := r.cfg.Executor.(reviver)
	return can && r.cfg.KeepFailed > 0 && a.work.Kind == fsm.KindRun && a.work.Spec != nil && o.Status == fsm.Failed
}

// stay notes that an attempt is kept. It comes before the attempt is on the disk as ended:
// there is no moment in which nobody claims its container.
func (r *Runner) retain(a *attempt) *retainedJob {
	k := &retainedJob{
		Ref: a.ref, Until: time.Now().Add(r.cfg.KeepFailed), Memory: a.work.Spec.Resources.Memory,
		Objects: r.cfg.Checkout.ObjectsDir(a.work.Commit), ready: make(chan struct{}),
	}
	if err := r.retained.add(k); err != nil {
		r.log.Warn("keep a job that has failed", "attempt", a.ref.String(), "error", err)
	}
	return k
}

// revive lets people into an attempt that is kept. The leader knows by now how it ended.
func (r *Runner) revive(a *attempt, k *retainedJob) {
	defer close(k.ready)
	ctx, cancel := context.WithTimeout(a.ctx, reviveTimeout)
	defer cancel()
	if err := r.cfg.Executor.(reviver).Revive(ctx, r.task(a), k.Until); err != nil {
		r.log.Warn("a job that has failed can't be looked into", "attempt", a.ref.String(), "error", err)
		r.retained.evict(k)
	}
}

// enterKept is Enter for a job that has failed.
func (r *Runner) enterRetained(ctx context.Context, k *retainedJob) (io.ReadWriteCloser, error) {
	select {
	case <-k.ready:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if err := r.retained.acquireShell(k, r.memoryInUse(), r.cfg.Node.Capacity.Memory); err != nil {
		return nil, err
	}
	conn, err := r.cfg.Executor.(reviver).EnterKept(ctx, executor.Task{Ref: k.Ref, Node: r.cfg.Node.ID})
	if err != nil {
		r.retained.releaseShell(k)
		return nil, err
	}
	return &shellConn{ReadWriteCloser: conn, release: func() { r.retained.releaseShell(k) }}, nil
}

// guest is somebody in a job that is kept.
type shellConn struct {
	io.ReadWriteCloser
	once    sync.Once
	release func()
}

// Close implements io.Closer.
func (g *shellConn) Close() error {
	defer g.once.Do(g.release)
	return g.ReadWriteCloser.Close()
}

// memoryInUse is what the jobs that run have reserved.
func (r *Runner) memoryInUse() (bytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, a := range r.attempts {
		if a.state.alive() && a.work.Spec != nil {
			bytes += a.work.Spec.Resources.Memory
		}
	}
	return bytes
}

// watchKept removes those whose time is up.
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

// dropKept removes what is over of those that are kept, and says when to look again.
func (r *Runner) expireRetained(ctx context.Context) (next time.Duration) {
	removed, next, err := r.retained.removeExpired(time.Now())
	if len(removed) == 0 {
		return next
	}
	for _, k := range removed {
		select {
		case <-k.ready: // or its container would be started after it was to go
		case <-ctx.Done():
		}
	}
	if err = errors.Join(err, r.cfg.Executor.Sweep(ctx, r.inUse)); err != nil {
		r.log.Warn("remove jobs that had failed, trying again", "error", err)
		signal(r.sweepNeeded)
	}
	for _, k := range removed {
		r.cleanAttempt(ctx, k.Ref)
	}
	return next
}

// keptShelf is that of jobs that have failed: they are the first to make room on a disk.
func (r *Runner) retainedEvictionSource() EvictionSource {
	list := func(context.Context) (all []Evictable, err error) {
		for _, k := range r.retained.all() {
			all = append(all, Evictable{Bytes: dirSize(r.dir(k.Ref))})
		}
		return all, nil
	}
	return EvictionSource{Name: "failed jobs", List: list, Free: func(ctx context.Context, bytes int64) (freed int64, err error) {
		for _, k := range r.retained.all() {
			if freed >= bytes {
				break
			}
			freed += dirSize(r.dir(k.Ref))
			r.retained.evict(k)
		}
		r.expireRetained(ctx)
		return freed, nil
	}}
}
