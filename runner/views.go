package runner

// This file connects jobs and the disk monitor with the node's unpacked caches.

import (
	"context"
	"errors"
	"path/filepath"
	"time"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/keptcheckout"
	"github.com/codepr/narwhal/internal/job/views"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

// treeTrimInterval is the shortest time between two checks of the trees' limits.
const treeTrimInterval = time.Minute

// viewer is an executor that can give jobs views.
type viewer interface{ Views() *views.Store }

var _ viewer = (*executor.Docker)(nil)

func viewsOf(e Executor) *views.Store {
	if v, ok := e.(viewer); ok {
		return v.Views()
	}
	return nil
}

// mayUseViews reports whether a job may ask for views of its checkout or of the caches in its narwhal.yml.
func (at *archiveTransfer) mayUseViews(t executor.Task) bool {
	return at.views != nil && (len(t.Work.Spec.Cache) > 0 || t.ViewJob().HasCheckout())
}

// stageForView is like stageBlob, but also lets the job ask for a view of the cache.
func (at *archiveTransfer) stageForView(ctx context.Context, t *executor.Task, e fsm.CacheEntry, file string) error {
	blob, err := at.blobs.Path(ctx, e.Blob)
	if err != nil {
		return err
	}
	if err := at.stageFile(ctx, t, blob, file); err != nil {
		return err
	}

	if at.views != nil {
		at.warnOnError("cannot allow a view of a cache", e, at.views.Allow(t.ViewJob(), file, blob, e))
	}
	return nil
}

func (s *channelServer) handleView(ctx context.Context, r channel.Request) (response channel.Response, err error) {
	if s.views == nil {
		return response, errors.New("this node mounts no caches")
	}

	job := s.task.ViewJob()
	if r.Op == channel.MountView {
		response.Refusal, err = s.views.Mount(ctx, job)
		return response, err
	}
	response.Tree, err = s.views.Open(ctx, job, filepath.Join(s.inDir(), filepath.Base(r.View.File)), r.View.Recipe)
	return response, err
}

// withKeptCheckout returns the context for the one checkout of a job that the node may keep.
func (r *Runner) withKeptCheckout(ctx context.Context, t executor.Task) context.Context {
	if r.archives.views == nil {
		return ctx
	}

	dir, err := r.archives.views.TakeCheckout(t.ViewJob())
	if err != nil {
		r.log.Warn("cannot use a kept checkout", "attempt", t.Ref.String(), "error", err)
		return ctx
	}
	return keptcheckout.With(ctx, dir)
}

// keepCheckout makes a job's checkout available before its result lets a dependent job start.
func (r *Runner) keepCheckout(a *attempt, o fsm.Outcome) {
	if r.archives.views == nil || o.Status != fsm.Passed { // a shell may need the files of a failed job
		return
	}
	if err := r.archives.views.KeepCheckout(r.dir(a.ref)); err != nil {
		r.log.Warn("cannot keep a checkout", "attempt", a.ref.String(), "error", err)
	}
}

func (r *Runner) releaseViews(ctx context.Context, attemptDir string) {
	if r.archives.views == nil {
		return
	}
	if err := r.archives.views.Release(ctx, attemptDir); err != nil { // the caller deletes what is left
		r.log.Debug("cannot release the views of a job", "path", attemptDir, "error", err)
	}
}

// trimTrees is called only by diskLoop.
func (r *Runner) trimTrees(ctx context.Context) {
	if r.archives.views == nil || time.Since(r.treesTrimmed) < treeTrimInterval {
		return
	}

	r.treesTrimmed = time.Now()
	if err := r.archives.views.Trim(ctx); err != nil && ctx.Err() == nil {
		r.log.Warn("cannot delete unpacked caches", "error", err)
	}
}

func treeEvictionSource(store *views.Store) EvictionSource {
	return EvictionSource{Name: "trees", Free: store.Free, List: func(context.Context) (list []Evictable, _ error) {
		for _, tree := range store.List() {
			list = append(list, Evictable{Bytes: tree.Bytes, Used: tree.Used})
		}
		return list, nil
	}}
}
