package executor

// This file checks the host paths of volumes and devices.
//
// The engine resolves a path again when it starts a container. A job that can write to a parent directory could replace
// the path with a symbolic link after the check. An attempt therefore does not start while such a job runs.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/pipeline"
)

// volumeRetryInterval is how often an attempt that waits for a volume checks again.
const volumeRetryInterval = 500 * time.Millisecond

// hostAccessError means that the node refuses or cannot provide the host access of a job.
type hostAccessError struct {
	cause   fsm.Cause
	message string
}

func (e *hostAccessError) Error() string { return e.message }

func (e *hostAccessError) outcome() fsm.Outcome {
	return fsm.Outcome{Status: fsm.Errored, Cause: e.cause, Permanent: true, Message: e.message}
}

func accessError(cause fsm.Cause, format string, args ...any) error {
	return &hostAccessError{cause, fmt.Sprintf(format, args...)}
}

// volumeUse is a volume of an attempt, with a resolved source.
type volumeUse struct {
	job      string
	source   string
	writable bool
}

// canReplace reports whether the container that has u can replace the source of other.
func (u volumeUse) canReplace(other volumeUse) bool {
	return u.writable && u.source != other.source && pipeline.IsWithin(other.source, u.source)
}

// startingVolumes holds the volumes of the attempts whose containers are being started.
type startingVolumes struct {
	mu   sync.Mutex // held while an attempt's paths are checked
	uses map[fsm.AttemptRef][]volumeUse
}

// reserveHostPaths checks the attempt's volumes and devices, and sets s.hostPaths. The paths remain valid until the
// caller calls release, which it must do when all containers have started.
func (d *Docker) reserveHostPaths(ctx context.Context, s *attemptSetup) (release func(), err error) {
	release = func() {
		d.volumes.mu.Lock()
		defer d.volumes.mu.Unlock()
		delete(d.volumes.uses, s.t.Ref)
	}
	needs := s.t.Work.Spec.Capabilities()
	if !slices.Contains(needs, pipeline.CapVolumes) && !slices.Contains(needs, pipeline.CapDevices) {
		return func() {}, nil
	}
	for logged := (volumeUse{}); ; {
		blocker, err := d.tryReserve(ctx, s)
		if blocker == nil {
			return release, err
		}
		if *blocker != logged {
			logged = *blocker
			s.t.logf(d.cfg.LogLimit, "waiting for job %s, whose volume %s overlaps with one of this job",
				blocker.job, blocker.source)
		}
		if !backoff.Sleep(ctx, volumeRetryInterval) {
			return release, ctx.Err()
		}
	}
}

// tryReserve is one try of reserveHostPaths. It returns the volume of another attempt if it must wait for that.
func (d *Docker) tryReserve(ctx context.Context, s *attemptSetup) (*volumeUse, error) {
	d.volumes.mu.Lock()
	defer d.volumes.mu.Unlock()
	mounted, err := d.mountedVolumes(ctx) // first, so that a job cannot change a path after its check and then exit
	if err != nil {
		return nil, err
	}
	own, err := d.resolveHostPaths(s)
	if err != nil {
		return nil, err
	}
	for _, other := range mounted {
		if slices.ContainsFunc(own, other.canReplace) {
			return &other, nil
		}
	}
	for _, uses := range d.volumes.uses {
		for _, other := range uses {
			if slices.ContainsFunc(own, func(u volumeUse) bool { return u.canReplace(other) || other.canReplace(u) }) {
				return &other, nil
			}
		}
	}
	for _, u := range own {
		if _, err := os.Stat(u.source); errors.Is(err, fs.ErrNotExist) && u.writable {
			if err := os.MkdirAll(u.source, 0o755); err != nil {
				return nil, accessError(fsm.CauseEngine, "create volume: %v", err)
			}
		} else if err != nil {
			return nil, accessError(fsm.CauseEngine, "cannot mount volume: %v", err)
		}
	}
	d.volumes.uses[s.t.Ref] = own
	return nil, nil
}

// mountedVolumes returns the mounts of the running containers of all narwhal nodes on the engine.
func (d *Docker) mountedVolumes(ctx context.Context) (uses []volumeUse, err error) {
	found, err := d.api.ContainerList(ctx, client.ContainerListOptions{
		Filters: make(client.Filters).Add("label", label.Job),
	})
	if err != nil {
		return nil, fmt.Errorf("list containers: %w", err)
	}
	for _, c := range found.Items {
		for _, m := range c.Mounts {
			uses = append(uses, volumeUse{job: c.Labels[label.Job], source: m.Source, writable: m.RW && m.Source != ""})
		}
	}
	return uses, nil
}

// resolveHostPaths sets s.hostPaths, and returns the attempt's volumes.
func (d *Docker) resolveHostPaths(s *attemptSetup) (uses []volumeUse, err error) {
	s.hostPaths = make(map[string]string)
	allowed := resolveAllowlist(d.cfg.Allow)
	for h := range s.t.Work.Spec.HostAccesses() {
		for _, v := range h.Volumes {
			if err := d.resolveVolume(s, allowed, v); err != nil {
				return nil, err
			}
		}
		for _, device := range h.Devices {
			if err := s.resolveDevice(allowed, device); err != nil {
				return nil, err
			}
		}
		uses = append(uses, s.volumeUses(h)...)
	}
	return uses, s.checkOwnVolumes(uses)
}

// volumeUses returns the volumes of h, which may be nil.
func (s *attemptSetup) volumeUses(h *pipeline.HostAccess) (uses []volumeUse) {
	for _, v := range cmp.Or(h, &pipeline.HostAccess{}).Volumes {
		uses = append(uses, volumeUse{s.t.Ref.Job.String(), s.hostPaths[v.Source], !v.ReadOnly})
	}
	return uses
}

// checkOwnVolumes returns an error if a container could replace a volume of a container of its job that has not started
// yet. Services with volumes start first, then the job's container, and then all step containers at once. The steps
// have not begun by then, but an image can run code earlier, for example with LD_PRELOAD.
func (s *attemptSetup) checkOwnVolumes(all []volumeUse) error {
	job := s.t.Work.Spec
	steps := make(map[string][]volumeUse) // by step container
	for i, name := range stepContainerNames(s.t) {
		steps[name] = s.volumeUses(stepProfile(job, &job.Steps[i]).host)
	}
	var err error
	for _, service := range job.Services {
		err = cmp.Or(err, checkWriter("service "+service.Name, s.volumeUses(service.Host), all))
	}
	names := slices.Sorted(maps.Keys(steps))
	for _, name := range names {
		err = cmp.Or(err, checkWriter("the job's container", s.volumeUses(job.Host), steps[name]))
		for _, other := range names {
			if other != name {
				err = cmp.Or(err, checkWriter("a step's container", steps[other], steps[name]))
			}
		}
	}
	return err
}

// checkWriter returns an error if a container with the volumes own can replace one of later.
func checkWriter(writer string, own, later []volumeUse) error {
	for _, use := range own {
		if i := slices.IndexFunc(later, use.canReplace); i >= 0 {
			return accessError(fsm.CauseConfig, "%s can write to %s, so another container of the job cannot mount %s; "+
				"mount the same path, or add :ro to the first volume", writer, use.source, later[i].source)
		}
	}
	return nil
}
