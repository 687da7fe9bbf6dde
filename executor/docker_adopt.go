package executor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/supervise"
)

// Adopt finds the attempt's containers by their labels. If the job's own container is missing, the attempt cannot
// continue, and its other containers are removed.
func (d *Docker) Adopt(ctx context.Context, t Task) (Run, error) {
	r, err := d.adopt(ctx, t)
	if err != nil {
		return nil, fmt.Errorf("adopt attempt %s: %w", t.Ref, err)
	}
	if _, finished := r.(finishedRun); !finished && t.Work.Spec != nil {
		d.warm.JobStarted(t.Ref, t.reserved())
	}
	return r, nil
}

func (d *Docker) adopt(ctx context.Context, t Task) (Run, error) {
	args := d.scope.AttemptFilter(t.Ref)
	args.Add("label", label.Role+"="+label.RoleJob)
	found, err := d.api.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: args})
	if err != nil {
		return nil, err
	}
	if len(found.Items) > 0 && found.Items[0].State == container.StateCreated {
		if found.Items[0].State, err = d.currentState(ctx, found.Items[0].ID); err != nil {
			return nil, err
		}
	}
	warm, err := d.adoptWarm(ctx, t)
	if err != nil {
		return nil, err
	}
	if len(found.Items) == 0 && warm != nil {
		return warm, nil
	}
	records, err := supervise.ReadJournal(t.journal())
	if err != nil {
		return nil, err
	}
	if len(found.Items) == 0 {
		if err := d.discard(ctx, t); err != nil {
			return nil, err
		}
		if _, ok := supervise.Outcome(records); ok { // it finished and was cleaned up
			return finishedRun{d.outcome(t, records, nil)}, nil
		}
		t.finishLog(d.cfg.LogLimit, d.log)
		return nil, ErrGone
	}
	if d.neverRan(t, found.Items[0], records) {
		if err := d.discard(ctx, t); err != nil {
			return nil, err
		}
		return nil, ErrGone
	}
	id := found.Items[0].ID
	notBegun, waits, err := d.notBegun(ctx, found.Items[0], records)
	if err != nil {
		return nil, err
	}
	if notBegun {
		return d.adoptNotBegun(ctx, t, found.Items[0], waits, records)
	}
	if found.Items[0].State != container.StateCreated {
		return &dockerRun{d: d, t: t, id: id}, nil
	}
	return d.startJobContainer(ctx, &attemptSetup{t: t}, id) // narwhal exited between creating and starting it
}

// currentState returns a container's state. Unlike a list, it reflects a start or removal that is still in progress.
func (d *Docker) currentState(ctx context.Context, id string) (container.ContainerState, error) {
	found, err := d.api.ContainerInspect(ctx, id, client.ContainerInspectOptions{})
	if errdefs.IsNotFound(err) {
		return container.StateRemoving, nil
	}
	if err != nil {
		return "", fmt.Errorf("inspect container: %w", err)
	}
	return found.Container.State.Status, nil
}

// neverRan reports whether the job's container has not run and should not be started. Either it is being removed, or
// it depends on services or a namespace holder, which a restart of the engine or the host may have stopped, or on host
// paths that may have changed since their check.
func (d *Docker) neverRan(t Task, found container.Summary, records []supervise.Record) bool {
	switch found.State {
	case container.StateCreated:
		return container.NetworkMode(found.HostConfig.NetworkMode).IsContainer() ||
			t.Work.Spec != nil && (len(t.Work.Spec.Services) > 0 || t.Work.Spec.HasHostAccess())
	case container.StateRemoving, container.StateDead:
		return len(records) == 0
	}
	return false
}

// Sweep removes this node's containers, networks, volumes, cgroups and legacy secret files, except those of attempts
// for which keep returns true. It also removes those of a node that used the data directory before.
func (d *Docker) Sweep(ctx context.Context, keep func(fsm.AttemptRef) bool) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx = d.cleanupContext(ctx) // a stop soon after a start would leave the orphans, and a worker may never start again
	kept := func(labels map[string]string) bool {
		ref, err := label.Ref(labels)
		return err == nil && keep(ref)
	}
	found, err := d.api.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: d.scope.Filter()})
	if err != nil {
		return fmt.Errorf("sweep containers: %w", err)
	}
	var errBridges error
	if d.nets.Shared() != "" { // otherwise the shared network has not been chosen yet
		errBridges = d.nets.SweepShared(ctx, found.Items)
	}
	orphans := slices.DeleteFunc(slices.Clone(found.Items), func(c container.Summary) bool {
		if c.Labels[label.Role] == label.RoleWarm {
			return d.keepWarm(c, keep)
		}
		return kept(c.Labels) || d.packages.Owns(c) || c.Labels[label.Role] == label.RoleNetns || d.isOwnMounter(c.Labels)
	})
	for _, c := range orphans {
		d.log.Info("removing orphaned container", "container", c.ID[:12],
			"attempt", c.Labels[label.Job]+"#"+c.Labels[label.Attempt], "names", c.Names)
	}
	_, err = d.Networks(ctx) // refresh: other narwhal nodes add and remove networks
	return errors.Join(
		err,
		errBridges,
		d.removeAll(ctx, orphans),
		d.sweepPreviousNodes(ctx),
		d.namespaces.Sweep(ctx, found.Items),
		d.sweepMounterImages(ctx),
		d.sweepTrees(ctx),
		d.sweepJobObjects(ctx, keep), // after the proxies, and before the networks that the objects may use
		d.nets.Sweep(ctx, d.scope.Filter(), kept),
		d.sweepVolumes(ctx, kept),
		d.secrets.sweep(keep),
		d.sweepCgroups(ctx, keep),
		d.warm.Sweep(),
		d.nodeJS.Evict(time.Now().Add(-nodeJSExpiry)),
		d.packages.Sweep(ctx, d.warm.ForgetImage),
	)
}

func (d *Docker) sweepVolumes(ctx context.Context, kept func(map[string]string) bool) error {
	found, err := d.api.VolumeList(ctx, client.VolumeListOptions{Filters: d.scope.Filter()})
	if err != nil {
		return fmt.Errorf("sweep volumes: %w", err)
	}
	var errs []error
	for _, v := range found.Items {
		if kept(v.Labels) {
			continue
		}
		errs = append(errs, d.removeUnusedVolume(ctx, v.Name)) // those of engineVolumeMounts name no attempt
	}
	return errors.Join(errs...)
}

// discard removes all of the attempt's resources except its directory.
func (d *Docker) discard(ctx context.Context, t Task) error {
	args := d.scope.AttemptFilter(t.Ref)
	found, err := d.api.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: args})
	if err != nil {
		return fmt.Errorf("list containers: %w", err)
	}
	return errors.Join(
		d.stopProxy(ctx, t),
		d.removeAll(ctx, found.Items),
		d.removeJobObjects(ctx, t),
		d.nets.Sweep(ctx, args, func(map[string]string) bool { return false }),
		d.secrets.remove(t.Ref),
		d.removeCgroup(ctx, t.Ref),
	)
}

func (d *Docker) removeAll(ctx context.Context, list []container.Summary) error {
	var group errgroup.Group
	for _, c := range list {
		group.Go(func() error { return d.remove(ctx, c.ID) })
	}
	return group.Wait()
}

// remove kills and removes a container and its anonymous volumes.
func (d *Docker) remove(ctx context.Context, id string) error {
	defer d.namespaces.Wake()
	_, err := d.api.ContainerRemove(ctx, id, client.ContainerRemoveOptions{Force: true, RemoveVolumes: true})
	if err == nil || errdefs.IsNotFound(err) || errdefs.IsConflict(err) && ctx.Err() == nil {
		return nil // a conflict means that removal is already in progress
	}
	return fmt.Errorf("remove container %.12s: %w", id, err)
}

// removeAndWait is like remove, but returns only when the container is gone. Until then it holds its name and its
// mounts of the attempt's directory.
func (d *Docker) removeAndWait(ctx context.Context, name string) error {
	defer d.namespaces.Wake()
	for {
		_, err := d.api.ContainerRemove(ctx, name, client.ContainerRemoveOptions{Force: true, RemoveVolumes: true})
		switch {
		case err == nil || errdefs.IsNotFound(err):
			return nil
		case !errdefs.IsConflict(err) || ctx.Err() != nil: // a conflict means that removal is in progress
			return fmt.Errorf("remove container %.12s: %w", name, err)
		}
		backoff.Sleep(ctx, minRetryDelay)
	}
}
