package executor

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/network"

	"github.com/codepr/narwhal/supervise"
)

// capabilities are those that package managers need, and KILL, for the supervisor: a step
// that changes its user is stopped by root. All others are dropped.
var capabilities = []string{"CHOWN", "DAC_OVERRIDE", "FOWNER", "KILL", "SETGID", "SETUID", "NET_BIND_SERVICE"}

// minMemory is what a container gets at least, in bytes: the supervisor has to
// live in it too.
const minMemory = 32 << 20

// What a job's containers find.
const (
	containerJobDir    = "/narwhal/job"
	containerBinary    = "/narwhal/bin/narwhal"
	containerWorkspace = "/narwhal/src"
)

// part is one of an attempt's containers.
type containerSpec struct {
	role, name string // a service's name, or a satellite's
	image      string
	config     container.Config
	mounts     []mount.Mount
	aliases    []string // host names in the attempt's own network
	networkOf  string   // the container whose network it shares; empty for one of its own
}

// setting is what all of an attempt's containers have in common.
type attemptSetup struct {
	t       Task
	engine  Engine
	images  map[string]imageInfo
	network string
	cgroup  string // the cgroup above them; empty for the engine's own
}

// create makes one of the attempt's containers.
func (d *Docker) create(ctx context.Context, s *attemptSetup, p containerSpec) (string, error) {
	config := p.config
	config.Image = p.image
	var name string
	name, config.Labels = d.nameAndLabels(s.t, p)
	if image := s.images[p.image]; !image.runsAsRoot() && (p.role == roleJob || p.role == roleWarm) {
		// The supervisor needs root to take over the checkout. It then switches to the image's user.
		config.User, config.Labels[labelUser] = "0:0", image.user
	}
	config.Healthcheck = s.engine.healthCheck(config.Healthcheck)
	host := d.hostConfig(s)
	host.Mounts = p.mounts
	if p.role == roleWarm {
		// The size cannot be changed later, so it must suit any job.
		host.ShmSize = max(host.ShmSize, s.engine.Memory)
	}
	if p.networkOf != "" {
		host.NetworkMode = container.NetworkMode("container:" + p.networkOf)
	}
	for _, path := range s.images[p.image].volumes {
		if !slices.ContainsFunc(p.mounts, func(m mount.Mount) bool { return m.Target == filepath.Clean(path) }) {
			host.Mounts = append(host.Mounts, mount.Mount{Type: mount.TypeVolume, Target: path,
				VolumeOptions: &mount.VolumeOptions{Labels: labels(s.t, roleVolume, "")}})
		}
	}
	if s.engine.SELinux && p.role != roleService {
		labelForSELinux(host, s.t)
	}
	var nets *network.NetworkingConfig
	if len(p.aliases) > 0 {
		nets = &network.NetworkingConfig{EndpointsConfig: map[string]*network.EndpointSettings{s.network: {Aliases: p.aliases}}}
	}
	// An engine goes on with what it was asked for, though nobody wants it any more: it would
	// be there after it was looked for.
	created, err := d.api.ContainerCreate(d.cleanupContext(ctx), &config, host, nets, nil, name)
	waiting, cancel := context.WithTimeout(ctx, nameTimeout)
	defer cancel()
	for errdefs.IsConflict(err) && d.reclaimName(waiting, name) {
		created, err = d.api.ContainerCreate(d.cleanupContext(ctx), &config, host, nets, nil, name)
	}
	if err == nil {
		err = ctx.Err()
	}
	if err != nil {
		return "", fmt.Errorf("create container: %w", err)
	}
	for _, warning := range created.Warnings {
		d.log.Debug("engine warns", "attempt", s.t.Ref.String(), "warning", warning)
	}
	return created.ID, nil
}

// nameTimeout is how long a name may be taken by a container that never ran.
const nameTimeout = time.Minute

// freeName reports whether a container's name can be asked for again: an engine may have gone on
// making one for a narwhal that was killed, or not be done with removing it. One that runs or
// has run keeps its name.
func (d *Docker) reclaimName(ctx context.Context, name string) bool {
	found, err := d.api.ContainerInspect(ctx, name)
	switch {
	case errdefs.IsNotFound(err): // it is on its way, or has just gone
		sleep(ctx, minRetryDelay)
		return ctx.Err() == nil
	case err != nil:
		return false
	}
	switch found.State.Status {
	case container.StateCreated, container.StateRemoving, container.StateDead:
		return d.removeAndWait(ctx, name) == nil
	}
	return false
}

// identity is the name and the labels of one of the attempt's containers, or of one
// that was made ahead and is nobody's yet.
func (d *Docker) nameAndLabels(t Task, p containerSpec) (string, map[string]string) {
	switch p.role {
	case roleWarm:
		return d.warmName(p.name), map[string]string{
			labelCluster: t.Cluster, labelNode: string(t.Node), labelRole: roleWarm, labelSlot: p.name}
	case roleJob:
		return d.containerName(t), labels(t, p.role, p.name)
	default:
		return d.containerName(t) + "-" + p.role + "-" + p.name, labels(t, p.role, p.name)
	}
}

// containerName is the same for the same attempt, so that the engine refuses to
// run one twice.
func (d *Docker) containerName(t Task) string {
	return fmt.Sprintf("narwhal-%s-%s-%d-%s", d.cfg.Node, t.Ref.Job, t.Ref.N, t.Ref.Token)
}

// job is the container with the supervisor.
func (d *Docker) jobSpec(t Task) containerSpec {
	entry := []string{containerBinary, "supervise", containerJobDir}
	if needsBegin(t) {
		entry = slices.Insert(entry, 2, waitFlag)
	}
	return containerSpec{role: roleJob, image: t.Work.Spec.Image, mounts: d.mounts(t, true), config: container.Config{
		Entrypoint: entry,
		WorkingDir: containerWorkspace,
		StopSignal: supervise.StopSignalName,
	}}
}

// hostConfig confines a container. Each has the job's limits: what they are
// together, the group above them holds, where there is one.
func (d *Docker) hostConfig(s *attemptSetup) *container.HostConfig {
	want := s.t.Work.Spec.Resources
	cpu := max(min(want.CPU, s.engine.CPU), 10) // the engine refuses what it doesn't have
	memory := memoryLimit(s.t)
	noInit := false // the supervisor reaps; docker-init isn't on every machine
	host := &container.HostConfig{
		NetworkMode: container.NetworkMode(s.network),
		// Output goes to the attempt's log. What the engine keeps is only what the
		// supervisor says when it can't even do that, and the end of what services say.
		// The engine adds the log-opts of daemon.json, and rejects compression with one file.
		LogConfig: container.LogConfig{Type: "json-file", Config: map[string]string{
			"max-size": "64k", "max-file": "1", "compress": "false",
		}},
		ShmSize:     shmSize(memory),
		Init:        &noInit,
		CapDrop:     []string{"ALL"},
		CapAdd:      capabilities,
		SecurityOpt: []string{"no-new-privileges"},
		OomScoreAdj: 300,
		Resources: container.Resources{
			// A quarter of the usual weight: narwhal goes before its builds.
			CPUShares:    min(max(cpu/4, 2), 262144),
			Memory:       memory,
			MemorySwap:   memory,
			PidsLimit:    &d.cfg.Pids,
			CgroupParent: s.cgroup,
		},
	}
	if s.engine.CPULimit {
		host.NanoCPUs = cpu * 1e6
	}
	if want.Disk > 0 && s.engine.DiskLimit {
		host.StorageOpt = map[string]string{"size": fmt.Sprint(want.Disk)}
	}
	return host
}

// shmSize returns the size of /dev/shm for a memory limit: all of it, and at least Docker's
// default. The size reserves nothing; pages in use count toward the memory limit.
func shmSize(memory int64) int64 { return max(memory, 64<<20) }

func memoryLimit(t Task) int64 { return max(t.Work.Spec.Resources.Memory, minMemory) }

// mounts are single files where the job must not put a link in the place of one
// that we read, and folders where it may put what it likes: nothing in those is
// ever followed.
func (d *Docker) mounts(t Task, main bool) []mount.Mount {
	bind := func(source, target string, readOnly bool) mount.Mount {
		return mount.Mount{Type: mount.TypeBind, Source: source, Target: target, ReadOnly: readOnly}
	}
	shared := func(name string, readOnly bool) mount.Mount {
		return bind(filepath.Join(t.Dir, name), filepath.Join(containerJobDir, name), readOnly)
	}
	list := []mount.Mount{
		bind(d.cfg.Binary, containerBinary, true),
		bind(t.Workspace, containerWorkspace, false),
		shared(supervise.SocketsDir, false),
	}
	if main {
		list = append(list, shared(supervise.SpecFile, true), shared(supervise.LogFile, false),
			shared(supervise.JournalFile, false), shared(supervise.InDir, true), shared(supervise.OutDir, false))
		if d.lease != nil { // of every job, so that a container made ahead suits any
			list = append(list, bind(d.leaseFile(), filepath.Join(containerJobDir, supervise.LeaseFile), true))
		}
	}
	if t.ObjectsDir != "" {
		if _, err := os.Stat(t.ObjectsDir); err == nil {
			list = append(list, bind(t.ObjectsDir, t.ObjectsDir, true))
		}
	}
	return list
}
