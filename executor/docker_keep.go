package executor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"

	"github.com/codepr/narwhal/supervise"
)

// leave is clear for a job that has failed and is to be looked into: its own container
// stays, with what it takes to start it once more. All that ran in it has ended.
func (r *dockerRun) keepContainer(ctx context.Context) error {
	found, err := r.d.api.ContainerList(ctx, container.ListOptions{All: true, Filters: r.d.attemptFilter(r.t.Ref)})
	if err != nil {
		return fmt.Errorf("look for containers: %w", err)
	}
	found = slices.DeleteFunc(found, func(c container.Summary) bool { return c.ID == r.id })
	err = errors.Join(r.d.removeAll(ctx, found), r.d.secrets.remove(r.t.Ref), removeSlotFiles(r.t.Dir))
	if err == nil {
		r.d.warm.jobFinished(r.t.Ref)
	}
	return err
}

// reviveTime is more than an engine takes to start a container.
const reviveTimeout = 10 * time.Minute

// Revive starts the container of a job that has failed once more, for Enter: nothing runs
// in it but a supervisor that waits for until, or for Sweep to remove it.
func (d *Docker) Revive(ctx context.Context, t Task, until time.Time) error {
	name := d.containerName(t)
	found, err := d.api.ContainerInspect(ctx, name)
	if err == nil {
		err = supervise.Keep(t.Dir, until)
	}
	if err != nil {
		return fmt.Errorf("revive container of attempt %s: %w", t.Ref, err)
	}
	if slot := found.Config.Labels[labelSlot]; slot != "" {
		// The engine mounts by the names of before, when the folder was nobody's.
		slotDir := filepath.Join(d.warm.dir, slot)
		_ = os.Remove(slotDir) // a crash has left it
		if err := os.Symlink(t.Dir, slotDir); err != nil {
			return fmt.Errorf("revive container of attempt %s: %w", t.Ref, err)
		}
		defer func() { _ = os.Remove(slotDir) }()
	}
	if err := d.api.ContainerStart(ctx, name, container.StartOptions{}); err != nil {
		return fmt.Errorf("revive container of attempt %s: %w", t.Ref, err)
	}
	return nil
}

// EnterKept is Enter for what Revive has started, also in an earlier process of narwhal:
// ErrGone where it does not run any more.
func (d *Docker) EnterKept(ctx context.Context, t Task) (io.ReadWriteCloser, error) {
	conn, err := d.enter(ctx, d.containerName(t), t.Ref)
	if errdefs.IsNotFound(err) || errdefs.IsConflict(err) {
		return nil, fmt.Errorf("%w: %w", ErrGone, err)
	}
	return conn, err
}
