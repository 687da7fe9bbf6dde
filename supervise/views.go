package supervise

// This file restores caches as views where it can.

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/views"
)

// mountViews sets r.views. If the checkout is missing, the job runs again, and the node then writes the files.
func (r *run) mountViews(ctx context.Context) exitResult {
	var err error
	r.views, err = views.NewRestorer(ctx, r.node, r.task.Views)
	switch {
	case err == nil:
		return exitResult{status: fsm.Passed}
	case ctx.Err() != nil:
		return stoppedResult(ctx)
	}
	return exitResult{status: fsm.Errored, cause: fsm.CauseEngine, message: err.Error()}
}

// restoreCache is like unpackFile, but prefers a view.
func (r *run) restoreCache(ctx context.Context, name string, opts archive.UnpackOptions) (archive.Summary, error) {
	sum, err := r.views.Unpack(ctx, name, opts.Places, opts.Paths)
	if err == nil {
		return sum, nil
	}

	r.explainUnpacking(ctx, err)
	return r.unpackFile(ctx, name, opts)
}

// extractCache implements results.Config.Extract.
func (r *run) extractCache(ctx context.Context, key, file string) []byte {
	empty, sum, err := r.views.Extract(ctx, file, r.task.Dir)
	if err != nil {
		r.explainUnpacking(ctx, err)
		return nil
	}

	r.log.Printf("mounted cache %s: %s; the action downloads an empty archive", key, formatSummary(sum))
	return empty
}

func (r *run) explainUnpacking(ctx context.Context, reason error) {
	if ctx.Err() == nil && !errors.Is(reason, views.ErrNotOffered) {
		r.log.Printf("unpacking a cache instead of mounting it: %v", reason)
	}
}

// runningActions counts the actions that could download a cache. Those in other containers would not see a view.
type runningActions struct{ local, other atomic.Int32 }

// add counts an action until the returned function, which also calls after, is called.
func (a *runningActions) add(local bool, after func()) (ended func()) {
	count := &a.other
	if local {
		count = &a.local
	}

	count.Add(1)
	return func() {
		count.Add(-1)
		after()
	}
}

func (a *runningActions) areLocal() bool { return a.local.Load() > 0 && a.other.Load() == 0 }
