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
const reviveWithin = time.Minute

// keeps reports whether an attempt that has ended so is kept.
func (r *Runner) keeps(a *attempt, o fsm.Outcome) bool {
	_, can := r.cfg.Executor.(reviver)
	return can && r.cfg.KeepFailed > 0 && a.work.Kind == fsm.KindRun && a.work.Spec != nil && o.Status == fsm.Failed
}

// stay notes that an attempt is kept. It comes before the attempt is on the disk as ended:
// there is no moment in which nobody claims its container.
func (r *Runner) stay(a *attempt) *keptJob {
	k := &keptJob{
		Ref: a.ref, Until: time.Now().Add(r.cfg.KeepFailed), Memory: a.work.Spec.Resources.Memory,
		Objects: r.cfg.Checkout.ObjectsDir(a.work.Commit), ready: make(chan struct{}),
	}
	if err := r.kept.add(k); err != nil {
		r.log.Warn("keep a job that has failed", "attempt", a.ref.String(), "error", err)
	}
	return k
}

// revive lets people into an attempt that is kept. The leader knows by now how it ended.
func (r *Runner) revive(a *attempt, k *keptJob) {
	defer close(k.ready)
	ctx, cancel := context.WithTimeout(a.life, reviveWithin)
	defer cancel()
	if err := r.cfg.Executor.(reviver).Revive(ctx, r.task(a), k.Until); err != nil {
		r.log.Warn("a job that has failed can't be looked into", "attempt", a.ref.String(), "error", err)
		r.kept.drop(k)
	}
}

// enterKept is Enter for a job that has failed.
func (r *Runner) enterKept(ctx context.Context, k *keptJob) (io.ReadWriteCloser, error) {
	select {
	case <-k.ready:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if err := r.kept.admit(k, r.memoryInUse(), r.cfg.Node.Capacity.Memory); err != nil {
		return nil, err
	}
	conn, err := r.cfg.Executor.(reviver).EnterKept(ctx, executor.Task{Ref: k.Ref, Node: r.cfg.Node.ID})
	if err != nil {
		r.kept.left(k)
		return nil, err
	}
	return &guest{ReadWriteCloser: conn, leave: func() { r.kept.left(k) }}, nil
}

// guest is somebody in a job that is kept.
type guest struct {
	io.ReadWriteCloser
	once  sync.Once
	leave func()
}

// Close implements io.Closer.
func (g *guest) Close() error {
	defer g.once.Do(g.leave)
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
func (r *Runner) watchKept(ctx context.Context) error {
	for {
		next := r.dropKept(ctx)
		timer := time.NewTimer(next)
		select {
		case <-ctx.Done():
		case <-timer.C:
		case <-r.kept.look:
		}
		timer.Stop()
		if ctx.Err() != nil {
			return nil
		}
	}
}

// dropKept removes what is over of those that are kept, and says when to look again.
func (r *Runner) dropKept(ctx context.Context) (next time.Duration) {
	gone, next, err := r.kept.over(time.Now())
	if len(gone) == 0 {
		return next
	}
	for _, k := range gone {
		select {
		case <-k.ready: // or its container would be started after it was to go
		case <-ctx.Done():
		}
	}
	if err = errors.Join(err, r.cfg.Executor.Sweep(ctx, r.claims)); err != nil {
		r.log.Warn("remove jobs that had failed, trying again", "error", err)
		token(r.litter)
	}
	for _, k := range gone {
		r.clear(ctx, k.Ref)
	}
	return next
}

// keptShelf is that of jobs that have failed: they are the first to make room on a disk.
func (r *Runner) keptShelf() Shelf {
	list := func(context.Context) (all []Kept, err error) {
		for _, k := range r.kept.all() {
			all = append(all, Kept{Bytes: dirSize(r.dir(k.Ref))})
		}
		return all, nil
	}
	return Shelf{Name: "failed jobs", List: list, Free: func(ctx context.Context, bytes int64) (freed int64, err error) {
		for _, k := range r.kept.all() {
			if freed >= bytes {
				break
			}
			freed += dirSize(r.dir(k.Ref))
			r.kept.drop(k)
		}
		r.dropKept(ctx)
		return freed, nil
	}}
}
