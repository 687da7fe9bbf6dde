package executor

// This file separates a job's result from the removal of its container, which takes most of a short job's time.

import (
	"context"
	"errors"
	"time"

	"github.com/codepr/narwhal/executor/internal/warmpool"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/supervise"
)

// EarlyResulter is a Run whose outcome is available before its resources are removed.
type EarlyResulter interface {
	// Result is like Wait, but may leave an exited container. None of the job's processes is running when it returns.
	Result(ctx context.Context) (fsm.Outcome, error)
	// Release removes the resources that Result left. It must be called after Result has succeeded, and continues
	// after ctx ends. If it fails or is never called, a Sweep removes them.
	Release(ctx context.Context) error
}

var _ EarlyResulter = (*dockerRun)(nil)

const (
	// maxReleases limits the exited containers that await removal. At the limit, Result removes the container itself,
	// so that a slow engine delays new jobs instead of filling the disk.
	maxReleases    = 8
	releaseTimeout = time.Minute
)

// Wait implements Run. It can be repeated if it is interrupted, because the outcome is in the journal before any
// container is removed.
func (r *dockerRun) Wait(ctx context.Context) (fsm.Outcome, error) {
	o, err := r.Result(ctx)
	if err != nil || !r.unreleased {
		return o, err
	}
	return o, r.d.retry(ctx, "clean up attempt "+r.t.Ref.String(), func() error { return r.release(ctx) })
}

// Release implements EarlyResulter.
func (r *dockerRun) Release(ctx context.Context) error {
	if !r.unreleased {
		return nil
	}
	r.d.releases.Add(1)
	defer r.d.releases.Add(-1)
	ctx, cancel := context.WithTimeout(r.d.cleanupContext(ctx), releaseTimeout)
	defer cancel()
	return r.release(ctx)
}

func (r *dockerRun) release(ctx context.Context) error {
	// Let the engine handle the exit first. Otherwise it would try to kill the container.
	err := r.waitNotRunning(ctx)
	if err == nil {
		err = r.cleanUp(ctx)
	}
	r.unreleased = err != nil
	return err
}

// finalRecords waits for the container's first process to exit, and returns the journal if it determines the outcome.
// ok is false if the caller must ask the engine for the container's state.
func (r *dockerRun) finalRecords(ctx context.Context) (records []supervise.Record, ok bool) {
	if !r.init.wait(ctx) {
		return nil, false
	}
	r.init.close()
	records, err := supervise.ReadJournal(r.t.journal())
	o, hasOutcome := supervise.Outcome(records)
	// The cause of a cancellation depends on the engine's events. A kept container must have stopped before Revive.
	return records, err == nil && hasOutcome && o.Status != fsm.Canceled && !r.keeps(o)
}

// keeps reports whether the container is kept for inspection.
func (r *dockerRun) keeps(o fsm.Outcome) bool { return r.t.Keep && o.Status == fsm.Failed }

// finish removes the attempt's containers, or leaves the job's exited container to Release. Sidecars are always
// removed here, because they are still running.
func (r *dockerRun) finish(ctx context.Context, o fsm.Outcome) error {
	switch {
	case r.keeps(o):
		return r.keepContainer(ctx)
	case hasSidecars(r.t):
		return r.cleanUp(ctx)
	case r.d.releases.Load() >= maxReleases:
		return r.release(ctx)
	}
	r.unreleased = true
	r.d.warm.JobFinished(r.t.Ref)
	return errors.Join(r.d.secrets.remove(r.t.Ref), warmpool.RemoveFiles(r.t.Dir))
}
