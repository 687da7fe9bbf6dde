package executor

// This file creates the sidecar of a job's private engine.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/internal/job/dockerproxy"
	"github.com/codepr/narwhal/internal/job/engine"
	"github.com/codepr/narwhal/internal/job/engine/enginesocket"
	"github.com/codepr/narwhal/internal/lib/engineclient"
	"github.com/codepr/narwhal/supervise"
)

// engineStartTimeout allows for a job with a small share of a busy host.
const engineStartTimeout = 10 * time.Minute

var errSidecarExited = errors.New("its container has exited")

// engineSidecar is the description of a sidecar, while it is put together.
type engineSidecar struct {
	config engine.Config
	mounts []mount.Mount
}

func (d *Docker) engineSidecarName(t Task) string { return d.containerName(t) + "-" + label.RoleEngine }

// startEngine starts the sidecar, and returns when its engine responds.
func (r *dockerRun) startEngine(ctx context.Context) error {
	d, t := r.d, r.t
	host, err := d.engine(ctx)
	if err != nil {
		return err
	}
	if err := host.checkPrivateEngine(); err != nil {
		return err
	}

	hold := d.store.Hold()
	defer hold.Release()
	image, err := d.engineImage(ctx, t, hold, func(string) {}) // the supervisor owns the job's log now
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, engineStartTimeout)
	defer cancel()
	job, err := d.api.ContainerInspect(ctx, r.id, client.ContainerInspectOptions{})
	if err != nil {
		return fmt.Errorf("inspect the job's container: %w", err)
	}
	sidecar, err := d.describeSidecar(t, job.Container)
	if err != nil {
		return err
	}

	id, err := d.createSidecar(ctx, t, job.Container, image, sidecar.mounts)
	if err != nil {
		return err
	}
	return runSidecar(ctx, d.api, id, &sidecar.config)
}

// describeSidecar returns the configuration and the mounts of the sidecar for the job's container.
func (d *Docker) describeSidecar(t Task, job container.InspectResponse) (*engineSidecar, error) {
	s := &engineSidecar{mounts: d.binaryMounts(), config: engine.Config{
		Command: d.superviseCommand("--engine-daemon", "/"), Workspace: containerWorkspace,
		DiskBytes: t.Work.Spec.Resources.Disk, OOMScore: t.oomScore(containerOOMScore, stepOOMScore),
		Network: engineNetwork(t), JobContainer: d.containerName(t), NotSharedWithSteps: stepOwnedPaths(t),
	}}
	s.mounts = append(s.mounts, mount.Mount{Type: mount.TypeVolume, Target: engine.DataDir,
		VolumeOptions: &mount.VolumeOptions{NoCopy: true, Labels: labels(t, label.RoleVolume, "")}})

	// The job cannot replace any of these sources, because each is a mount point in its container.
	s.share(t.Workspace, containerWorkspace)
	s.config.SocketDir = s.share(filepath.Join(t.Dir, supervise.SocketsDir), path.Join(containerJobDir, supervise.SocketsDir))
	parentsFirst := func(a, b container.MountPoint) int { return strings.Compare(a.Destination, b.Destination) }
	for _, m := range slices.SortedFunc(slices.Values(job.Mounts), parentsFirst) {
		if m.Type == mount.TypeVolume && slices.Contains(engineDirs, m.Destination) {
			s.share(m.Source, m.Destination)
		} else if !strings.HasPrefix(m.Destination, "/narwhal/") {
			s.config.NotShared = append(s.config.NotShared, m.Destination)
		}
	}
	if _, err := os.Stat(t.ObjectsDir); err == nil {
		s.config.Objects = t.ObjectsDir
		s.mounts = append(s.mounts, readOnlyBind(t.ObjectsDir, engine.ObjectsDir))
	}

	if len(d.enterableServices(t)) > 0 {
		if err := t.mkdir(servicesDir, 0o755); err != nil {
			return nil, err
		}
		s.config.ServicesSocket = path.Join(s.mountPrivate(filepath.Join(t.Dir, servicesDir)), dockerproxy.ServicesSocket)
	}

	for _, dir := range containerCgroups(job) {
		s.config.Cgroups = append(s.config.Cgroups, s.mountPrivate(filepath.Join(dir, "cgroup.procs")))
	}

	pulls, cacheDir, err := d.pullConfig(t)
	if cacheDir != "" {
		pulls.Dir = s.mountPrivate(cacheDir)
	}
	s.config.Pulls = pulls
	return s, err
}

// mountPrivate mounts a path of the host where the engine cannot see it, and returns the mount point.
func (s *engineSidecar) mountPrivate(source string) string {
	target := path.Join(engine.PrivateDir, strconv.Itoa(len(s.mounts)))
	s.mounts = append(s.mounts, mount.Mount{Type: mount.TypeBind, Source: source, Target: target})
	return target
}

// share gives the engine a directory at the path that it has in the job, and returns the sidecar's own mount point.
func (s *engineSidecar) share(source, target string) string {
	private := s.mountPrivate(source)
	s.config.Shared = append(s.config.Shared, engine.Share{Source: private, Target: target})
	return private
}

// containerCgroups returns the host's directories of the cgroups that limit a container. It returns nil if this process
// cannot see the container's processes.
func containerCgroups(c container.InspectResponse) []string {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", c.State.Pid))
	return parseCgroups(string(text), c.ID)
}

// parseCgroups returns the directories for the lines of /proc/PID/cgroup that name the container id.
func parseCgroups(text, id string) (dirs []string) {
	var unified []string
	for line := range strings.Lines(text) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) < 3 || !strings.Contains(fields[2], id) || strings.Contains(fields[2], "/..") {
			continue
		}
		if fields[1] == "" {
			unified = []string{filepath.Join(cgroupRoot, fields[2])}
		}
		for name := range strings.SplitSeq(fields[1], ",") {
			if slices.Contains(controllers, name) {
				dirs = append(dirs, filepath.Join(cgroupRoot, name, fields[2]))
			}
		}
	}
	if len(dirs) == 0 {
		return unified
	}
	return dirs
}

// createSidecar creates the sidecar in the network namespace of the job's container, with the same limits.
func (d *Docker) createSidecar(
	ctx context.Context, t Task, job container.InspectResponse, image string, mounts []mount.Mount,
) (string, error) {
	host, err := confineSidecar(job.HostConfig)
	if err != nil {
		return "", err
	}
	host.Mounts = mounts
	host.NetworkMode = job.HostConfig.NetworkMode
	if host.NetworkMode.IsContainer() {
		d.namespaces.Retire(host.NetworkMode.ConnectedContainer()) // the sidecar adds routes and rules
	} else {
		host.NetworkMode = container.NetworkMode("container:" + job.ID)
	}

	name := d.engineSidecarName(t)
	if t.StartedEngine() { // an earlier process has not completed the start
		if err := d.removeAndWait(ctx, name); err != nil {
			return "", err
		}
	}
	if err := touch(filepath.Join(t.Dir, engineStartedFile)); err != nil {
		return "", err
	}

	config := sidecarContainer(image, d.superviseCommand("--engine", "/"), labels(t, label.RoleEngine, ""))
	// Do not cancel the request. The engine would create the container anyway, possibly after the cleanup.
	created, err := d.api.ContainerCreate(d.cleanupContext(ctx), client.ContainerCreateOptions{
		Config:     config,
		HostConfig: host,
		Name:       name,
	})
	if err != nil {
		return "", fmt.Errorf("create container: %w", err)
	}
	return created.ID, nil
}

func sidecarContainer(image string, command []string, labels map[string]string) *container.Config {
	return &container.Config{
		Image: image, Entrypoint: command, User: "0:0", WorkingDir: "/", Labels: labels,
		OpenStdin: true, StdinOnce: true, StopSignal: "SIGKILL", Healthcheck: &container.HealthConfig{Test: []string{"NONE"}},
	}
}

// confineSidecar returns the sidecar's settings, given those of the job's container.
//
// It has no AppArmor profile: one that lets runc mount and change the root cannot restrict any path. /proc has no masks,
// because the kernel would otherwise refuse the mounts of /proc in the engine's containers. The masked files belong to the
// host's root, which does not exist in the user namespace.
func confineSidecar(job *container.HostConfig) (*container.HostConfig, error) {
	profile, err := seccompWithoutCapabilities(engine.Syscalls)
	if err != nil {
		return nil, err
	}
	return &container.HostConfig{
		CapDrop: []string{"ALL"}, CapAdd: engine.Capabilities,
		SecurityOpt: []string{"no-new-privileges", "apparmor=unconfined", "label=disable", profile},
		MaskedPaths: []string{}, ReadonlyPaths: []string{},
		CgroupnsMode: container.CgroupnsModeHost, // a process cannot move another out of its cgroup namespace
		Init:         new(false), LogConfig: job.LogConfig, OomScoreAdj: containerOOMScore,
		Resources: container.Resources{
			CPUShares: job.CPUShares, NanoCPUs: job.NanoCPUs, Memory: job.Memory, MemorySwap: job.MemorySwap,
			PidsLimit: job.PidsLimit, CgroupParent: job.CgroupParent,
		},
	}, nil
}

// runSidecar starts the container, sends its configuration, and returns the result of the engine's start.
func runSidecar(ctx context.Context, api *engineclient.Conn, id string, config *engine.Config) error {
	stream, err := api.ContainerAttach(ctx, id, client.ContainerAttachOptions{
		Stream: true, Stdin: true, Stdout: true, Stderr: true,
	})
	if err != nil {
		return fmt.Errorf("attach to the container: %w", err)
	}
	var copying sync.WaitGroup
	defer copying.Wait()
	defer stream.Close()
	defer context.AfterFunc(ctx, stream.Close)()

	if _, err := api.ContainerStart(ctx, id, client.ContainerStartOptions{}); err != nil {
		return fmt.Errorf("start container: %w", err)
	}
	if err := json.NewEncoder(stream.Conn).Encode(config); err != nil {
		return fmt.Errorf("configure the container: %w", err)
	}

	var stderr strings.Builder
	stdout, w := io.Pipe()
	defer func() { _ = stdout.Close() }()
	copying.Go(func() {
		_, err := stdcopy.StdCopy(w, &stderr, io.LimitReader(stream.Reader, serviceLogBytes))
		w.CloseWithError(err)
	})

	err = enginesocket.ReadStatus(json.NewDecoder(stdout))
	if errors.Is(err, io.EOF) {
		return fmt.Errorf("%w: %s", errSidecarExited, strings.TrimSpace(stderr.String()))
	}
	return errors.Join(err, ctx.Err())
}
