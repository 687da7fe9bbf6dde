package executor

// This file separates a job's result from the removal of its containers, which takes most of a short job's time.

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/executor/internal/warmpool"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/supervise"
)

// EarlyResulter is a Run whose outcome is available before its resources are removed.
type EarlyResulter interface {
	// Result is like Wait, but may leave exited containers and their network. None of the job's processes is running
	// when it returns.
	Result(ctx context.Context) (fsm.Outcome, error)
	// Release removes the resources that Result left. It must be called after Result has succeeded, and continues
	// after ctx ends. If it fails or is never called, a Sweep removes them.
	Release(ctx context.Context) error
}

var _ EarlyResulter = (*dockerRun)(nil)

const (
	// maxReleases limits the attempts whose containers await removal. At the limit, Result removes them itself,
	// so that a slow engine delays new jobs instead of filling the disk.
	maxReleases    = 8
	releaseTimeout = time.Minute
	// sidecarsKilledFile is created in the attempt's directory before narwhal kills the sidecars. From then on, their
	// state does not explain the job's outcome.
	sidecarsKilledFile = "sidecars-killed"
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
	// Let the engine handle the exits first. Otherwise it would try to kill the containers.
	err := r.d.waitNotRunning(ctx, r.id)
	for _, id := range r.killed {
		err = errors.Join(err, r.d.waitNotRunning(ctx, id))
	}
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
	// The cause of a cancellation depends on the engine's events, and that of a failure on its view of the sidecars.
	needsEngine := o.Status == fsm.Canceled || o.Status != fsm.Passed && hasSidecars(r.t)
	return records, err == nil && hasOutcome && !needsEngine && !r.keeps(o) // Revive needs a stopped container
}

// keeps reports whether the container is kept for inspection.
func (r *dockerRun) keeps(o fsm.Outcome) bool { return r.t.Keep && o.Status == fsm.Failed }

// finish ends the attempt's remaining processes. It leaves the exited containers to Release if it can.
func (r *dockerRun) finish(ctx context.Context, o fsm.Outcome) error {
	r.stopEngineWatch()
	switch {
	case r.keeps(o):
		return r.keepContainer(ctx)
	case usesDocker(r.t): // the containers that the job has created may still be running
		return r.cleanUp(ctx)
	case r.d.releases.Load() >= maxReleases:
		return r.release(ctx)
	}
	if hasSidecars(r.t) || r.t.StartedEngine() {
		if err := touch(filepath.Join(r.t.Dir, sidecarsKilledFile)); err != nil { // the disk may be full
			return r.cleanUp(ctx)
		}
		if err := r.killSidecars(ctx); err != nil {
			return err
		}
	}
	r.unreleased = true
	r.d.warm.JobFinished(r.t.Ref)
	return errors.Join(r.d.secrets.remove(r.t.Ref), warmpool.RemoveFiles(r.t.Dir))
}

// sidecarsKilled reports whether an earlier try or an earlier process has called killSidecars.
func (t Task) sidecarsKilled() bool {
	_, err := os.Lstat(filepath.Join(t.Dir, sidecarsKilledFile))
	return err == nil
}

// killSidecars returns when no process of a sidecar is left, so that the next job can have their memory and CPU. A kill
// through the engine would also wait for the removal of each network endpoint. If narwhal may not signal a sidecar, it
// has the engine remove it.
func (r *dockerRun) killSidecars(ctx context.Context) error {
	running, err := r.d.api.ContainerList(ctx, client.ContainerListOptions{Filters: r.d.scope.AttemptFilter(r.t.Ref)})
	if err != nil {
		return fmt.Errorf("list containers: %w", err)
	}
	var group errgroup.Group
	for _, c := range running.Items {
		if c.ID == r.id {
			continue
		}
		r.killed = append(r.killed, c.ID)
		group.Go(func() error {
			process := openInit(r.d.initPID(ctx, c.ID), c.ID)
			defer process.close()
			// A frozen process does not exit with cgroup v1.
			if c.State == container.StateRunning && process.kill() && process.wait(ctx) {
				return nil
			}
			return r.d.remove(ctx, c.ID)
		})
	}
	return group.Wait()
}
