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
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/backoff"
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
	found, err := d.api.ContainerList(ctx, container.ListOptions{Filters: filters.NewArgs(filters.Arg("label", labelJob))})
	if err != nil {
		return nil, fmt.Errorf("list containers: %w", err)
	}
	for _, c := range found {
		for _, m := range c.Mounts {
			uses = append(uses, volumeUse{job: c.Labels[labelJob], source: m.Source, writable: m.RW && m.Source != ""})
		}
	}
	return uses, nil
}

// resolveHostPaths sets s.hostPaths, and returns the attempt's volumes.
func (d *Docker) resolveHostPaths(s *attemptSetup) (uses []volumeUse, err error) {
	s.hostPaths = make(map[string]string)
	for h := range s.t.Work.Spec.HostAccesses() {
		for _, v := range h.Volumes {
			if s.hostPaths[v.Source], err = d.resolveVolume(v); err != nil {
				return nil, err
			}
			uses = append(uses, volumeUse{s.t.Ref.Job.String(), s.hostPaths[v.Source], !v.ReadOnly})
		}
		for _, device := range h.Devices {
			if s.hostPaths[device], err = d.resolveDevice(device); err != nil {
				return nil, err
			}
		}
	}
	return uses, checkServiceVolumes(s, uses)
}

// checkServiceVolumes returns an error if a service could replace another volume of its job. Unlike steps, a service
// runs before the job's other containers have started.
func checkServiceVolumes(s *attemptSetup, all []volumeUse) error {
	for _, service := range s.t.Work.Spec.Services {
		if service.Host == nil {
			continue
		}
		for _, v := range service.Host.Volumes {
			use := volumeUse{source: s.hostPaths[v.Source], writable: !v.ReadOnly}
			if i := slices.IndexFunc(all, use.canReplace); i >= 0 {
				return accessError(fsm.CauseConfig, "service %s can write to %s, so the job cannot also mount %s; "+
					"mount the same path, or add :ro to the service's volume", service.Name, v.Source, all[i].source)
			}
		}
	}
	return nil
}

func (d *Docker) resolveVolume(v pipeline.Volume) (string, error) {
	source, err := d.resolveAllowed(pipeline.Permission{Capability: pipeline.CapVolumes, Path: v.Source, ReadOnly: v.ReadOnly})
	if err != nil {
		return "", err
	}
	socket, _ := d.engineSocket()
	for _, protected := range [][2]string{{d.cfg.Dir, "narwhal's data directory"}, {socket, "the Docker socket"}} {
		if protected[0] == "" {
			continue
		}
		path, err := resolvePath(protected[0])
		if err != nil {
			return "", err
		}
		if pipeline.IsWithin(source, path) || pipeline.IsWithin(path, source) {
			return "", accessError(fsm.CauseDenied, "volume %s would expose %s; mount another path", v.Source, protected[1])
		}
	}
	return source, nil
}

func (d *Docker) resolveDevice(name string) (string, error) {
	path, err := d.resolveAllowed(pipeline.Permission{Capability: pipeline.CapDevices, Path: name})
	if err != nil {
		return "", err
	}
	if info, err := os.Stat(path); err != nil || info.Mode()&(fs.ModeDevice|fs.ModeDir) == 0 {
		return "", accessError(fsm.CauseEngine, "this node has no device %s; use labels to select a node that has it", name)
	}
	return path, nil
}

// resolveAllowed returns need.Path without symbolic links, if the node allows the result.
func (d *Docker) resolveAllowed(need pipeline.Permission) (path string, err error) {
	name := need.Path
	if need.Path, err = resolvePath(name); err != nil {
		return "", accessError(fsm.CauseEngine, "%s: %v", need.Capability, err)
	}
	for _, p := range cmp.Or(d.cfg.Allow, &pipeline.Allowlist{}).Permissions() {
		if p.Capability != need.Capability {
			continue
		}
		if p.Path, err = resolvePath(p.Path); err == nil && p.Covers(need) {
			return need.Path, nil
		}
	}
	return "", accessError(fsm.CauseDenied, "%s: %s resolves to %s, which needs %s on the node",
		need.Capability, name, need.Path, fsm.AllowFlags(pipeline.Allowlist{need.String()}))
}

// resolvePath returns the absolute form of a path without symbolic links. Its last elements need not exist.
func resolvePath(name string) (string, error) {
	name, err := filepath.Abs(name)
	if err != nil {
		return "", err
	}
	if _, err := os.Lstat(name); !errors.Is(err, fs.ErrNotExist) {
		return filepath.EvalSymlinks(name)
	}
	parent, err := resolvePath(filepath.Dir(name))
	return filepath.Join(parent, filepath.Base(name)), err
}
