package executor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/executor/internal/warmpool"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/supervise"
)

// startInWarm runs the attempt in the warm container that it has claimed. It returns a nil Run if there is none, or
// if the container is unusable, in which case it is removed.
func (d *Docker) startInWarm(ctx context.Context, s *attemptSetup) (Run, error) {
	slot := d.warm.Take(s.t.Ref)
	if slot == nil {
		return nil, nil
	}
	process := openInit(slot.PID, slot.Container) // before the job begins, because a short job could end first
	err := d.assignSlot(ctx, s, slot)
	if err == nil {
		return &dockerRun{d: d, t: s.t, id: slot.Container, init: process}, nil
	}
	process.close()
	d.log.Info("cannot use warm container", "attempt", s.t.Ref.String(), "error", err)
	cleanup, cancel := context.WithTimeout(d.cleanupContext(ctx), time.Minute)
	defer cancel()
	if err := d.warm.Drop(cleanup, slot); err != nil {
		d.warm.Discard(slot)
		return nil, err
	}
	// Read the journal only now: the job could have begun until the container was removed.
	records, readErr := supervise.ReadJournal(s.t.journal())
	if readErr != nil {
		return nil, readErr
	}
	if supervise.Has(records, supervise.RecordBegun) {
		return finishedRun{d.outcome(s.t, records, nil)}, nil
	}
	return nil, ctx.Err()
}

// checkSlot returns the reason why the attempt cannot run in a warm container, or nil.
func (d *Docker) checkSlot(s attemptSetup, warm *warmpool.Slot) error {
	s.network = d.nets.Shared()
	if warm.Key.Mirrors != "" {
		s.t.ObjectsDir = "" // it is linked instead of mounted
	}
	if hasSidecars(s.t) || d.fingerprint(&s) != warm.Fingerprint {
		return errors.New("its settings differ from this job's")
	}
	if warm.Namespace != nil && !warm.Namespace.Exists() {
		return errors.New("the holder of its network namespace has exited")
	}
	if s.engine.SELinux && (len(s.t.Restore) > 0 || s.t.Resume != nil) {
		// The archives are hard links into the blob store that were added after the container started. The engine
		// applies SELinux labels only when it starts a container.
		return errors.New("the archives to restore have no SELinux label for it")
	}
	current, err := statMountSources(s.t)
	if err != nil {
		return err
	}
	if len(current) != len(warm.Files) {
		return errors.New("its mounts differ from this job's")
	}
	for path, info := range current {
		if warm.Files[path] == nil || !os.SameFile(info, warm.Files[path]) {
			return fmt.Errorf("mount source %s was replaced", filepath.Base(path))
		}
	}
	return nil
}

// assignSlot gives the warm container to the attempt and begins the job. The spec must already be written.
func (d *Docker) assignSlot(ctx context.Context, s *attemptSetup, warm *warmpool.Slot) error {
	if err := d.checkSlot(*s, warm); err != nil {
		return err
	}
	if warm.Key.Mirrors != "" {
		if err := d.linkObjects(s.t, warm.Key.Mirrors); err != nil {
			return fmt.Errorf("link the repository's objects: %w", err)
		}
	}
	if warm.Namespace != nil {
		d.namespaces.Assign(warm.Namespace, namespaceScope(s.t))
	}
	if want := d.hostConfig(s).Resources; !sameLimits(want, warm.Limits) {
		if want.NanoCPUs == 0 && warm.Limits.NanoCPUs != 0 {
			want.NanoCPUs = s.engine.CPU * 1e6 // an update cannot remove a limit
		}
		if _, err := d.api.ContainerUpdate(ctx, warm.Container, client.ContainerUpdateOptions{Resources: &want}); err != nil {
			return fmt.Errorf("update container limits: %w", err)
		}
	}
	// The attempt's name on the container records that the job may have begun. Unlike the journal, the name survives
	// a crash of the host.
	if _, err := d.api.ContainerRename(ctx, warm.Container, client.ContainerRenameOptions{NewName: d.containerName(s.t)}); err != nil {
		return fmt.Errorf("rename container: %w", err)
	}
	return d.awaitResponse(ctx, s.t.requestBegin)
}

// sameLimits compares the limits that hostConfig derives from a job.
func sameLimits(a, b container.Resources) bool {
	return a.NanoCPUs == b.NanoCPUs && a.CPUShares == b.CPUShares && a.Memory == b.Memory && a.MemorySwap == b.MemorySwap
}

// adoptWarm adopts an attempt that runs in a warm container. It returns a nil Run if there is no such container, or
// if the job has not begun in it, in which case the container is removed.
func (d *Docker) adoptWarm(ctx context.Context, t Task) (Run, error) {
	c, named, err := d.findWarm(ctx, t)
	if err != nil || c == nil {
		return nil, errors.Join(err, warmpool.RemoveFiles(t.Dir))
	}
	records, err := supervise.ReadJournal(t.journal())
	if err != nil {
		return nil, err
	}
	if supervise.Has(records, supervise.RecordBegun) || named && !c.State.Running {
		return &dockerRun{d: d, t: t, id: c.ID}, nil
	}
	if err := d.removeAndWait(ctx, c.ID); err != nil {
		return nil, err
	}
	if err := warmpool.RemoveFiles(t.Dir); err != nil {
		return nil, err
	}
	// Read the journal again: the job could have begun until the container was removed.
	if records, err = supervise.ReadJournal(t.journal()); err != nil {
		return nil, err
	}
	if supervise.Has(records, supervise.RecordBegun) {
		return finishedRun{d.outcome(t, records, nil)}, nil
	}
	return nil, nil
}

// findWarm finds the attempt's warm container by name or, failing that, through its record. It returns nil if there is
// none. named reports whether the container already has the attempt's name.
func (d *Docker) findWarm(ctx context.Context, t Task) (c *container.InspectResponse, named bool, err error) {
	inspect := func(id, slot string) (*container.InspectResponse, error) {
		found, err := d.api.ContainerInspect(ctx, id, client.ContainerInspectOptions{})
		switch {
		case errdefs.IsNotFound(err):
			return nil, nil
		case err != nil:
			return nil, fmt.Errorf("inspect container: %w", err)
		}
		l := found.Container.Config.Labels
		if l[label.Cluster] != t.Cluster || l[label.Node] != string(t.Node) || l[label.Role] != label.RoleWarm ||
			slot != "" && l[label.Slot] != slot {
			return nil, nil
		}
		return &found.Container, nil
	}
	name := d.containerName(t)
	if c, err = inspect(name, ""); err != nil || c != nil {
		return c, true, err
	}
	record, ok, err := warmpool.ReadRecord(t.Dir)
	if !ok {
		return nil, false, err
	}
	c, err = inspect(record.Container, record.Slot)
	return c, c != nil && c.Name == "/"+name, err
}

// keepWarm reports whether Sweep keeps a warm container.
func (d *Docker) keepWarm(c container.Summary, keep func(fsm.AttemptRef) bool) bool {
	for _, name := range c.Names {
		if ref, err := d.parseContainerName(name); err == nil {
			return keep(ref)
		}
	}
	return d.warm.Keeps(c.Labels[label.Slot], keep)
}

// parseContainerName is the inverse of containerName.
func (d *Docker) parseContainerName(name string) (fsm.AttemptRef, error) {
	rest, ok := strings.CutPrefix(strings.TrimPrefix(name, "/"), "narwhal-"+string(d.cfg.Node)+"-")
	parts := strings.SplitN(rest, "-", 3)
	if !ok || len(parts) != 3 {
		return fsm.AttemptRef{}, fmt.Errorf("invalid attempt container name %q", name)
	}
	return label.ParseRef(parts[0], parts[1], parts[2])
}
