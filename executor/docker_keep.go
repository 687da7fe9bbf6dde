package executor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/executor/internal/warmpool"
	"github.com/codepr/narwhal/supervise"
)

// keepContainer replaces cleanUp for a failed job that users may inspect. It keeps the job's exited container and
// everything needed to restart it, and removes the sidecars.
func (r *dockerRun) keepContainer(ctx context.Context) error {
	found, err := r.d.api.ContainerList(ctx, client.ContainerListOptions{
		All: true, Filters: r.d.scope.AttemptFilter(r.t.Ref),
	})
	if err != nil {
		return fmt.Errorf("list containers: %w", err)
	}
	found.Items = slices.DeleteFunc(found.Items, func(c container.Summary) bool { return c.ID == r.id })
	err = errors.Join(r.d.removeAll(ctx, found.Items), r.d.secrets.remove(r.t.Ref), warmpool.RemoveFiles(r.t.Dir))
	if err == nil {
		r.d.warm.JobFinished(r.t.Ref)
	}
	return err
}

// Revive restarts the container of a failed job, for EnterKept. Only an idle supervisor runs in it, until the given
// time or until Sweep removes the container.
func (d *Docker) Revive(ctx context.Context, t Task, until time.Time) error {
	name := d.containerName(t)
	found, err := d.api.ContainerInspect(ctx, name, client.ContainerInspectOptions{})
	if err == nil {
		err = supervise.Keep(t.Dir, until)
	}
	if err != nil {
		return fmt.Errorf("revive container of attempt %s: %w", t.Ref, err)
	}
	if slot := found.Container.Config.Labels[label.Slot]; slot != "" {
		unlink, err := d.warm.Link(slot, t.Dir)
		if err != nil {
			return fmt.Errorf("revive container of attempt %s: %w", t.Ref, err)
		}
		defer unlink()
	}
	_, err = d.api.ContainerStart(ctx, name, client.ContainerStartOptions{})
	if err == nil && d.views != nil {
		err = d.views.Remount(ctx, t.ViewJob())
	}
	if err != nil {
		return fmt.Errorf("revive container of attempt %s: %w", t.Ref, err)
	}
	return nil
}

// EnterKept is like Enter for a container that Revive started, possibly in an earlier narwhal process. It returns
// ErrGone if the container is no longer running.
func (d *Docker) EnterKept(ctx context.Context, t Task) (io.ReadWriteCloser, error) {
	conn, err := d.enter(ctx, d.containerName(t), t.Ref)
	if errdefs.IsNotFound(err) || isConflict(err) {
		return nil, fmt.Errorf("%w: %w", ErrGone, err)
	}
	return conn, err
}
