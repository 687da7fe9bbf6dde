package executor

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/executor/internal/netns"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/supervise"
)

// capabilities lists the capabilities that containers keep; all others are dropped. Package managers need most of
// them. The supervisor needs KILL to stop a step that has changed its user.
//
// SETFCAP is left out. With it, packages would mark programs as needing capabilities that the job lacks, and Debian's
// ping, for example, would no longer start.
var capabilities = []string{"CHOWN", "DAC_OVERRIDE", "FOWNER", "KILL", "SETGID", "SETUID", "NET_BIND_SERVICE"}

// minMemory is the lowest memory limit of a container, in bytes. The supervisor must fit in it too.
const minMemory = 32 << 20

// Mount points inside a job's containers.
const (
	containerJobDir    = "/narwhal/job"
	containerBinary    = "/narwhal/bin/narwhal"
	containerWorkspace = "/narwhal/src"
)

// containerSpec describes one of an attempt's containers.
type containerSpec struct {
	role, name string // name is set for a service or step container
	image      string
	config     container.Config
	mounts     []mount.Mount
	aliases    []string // host names in the attempt's own network
	networkOf  string   // ID of a container whose network namespace it joins, if any
	input      []byte   // sent to the standard input of a sidecar, if not nil
	isolated   bool     // it must not share a network namespace with the job
	builder    bool     // it runs a build step
	action     bool     // it runs a Docker action
	commands   bool     // it runs the job's commands, so it may start from a package image
}

// attemptSetup holds the settings that all containers of an attempt share.
type attemptSetup struct {
	t       Task
	engine  Engine
	images  map[string]imageInfo
	network string
	cgroup  string // parent cgroup; empty for the engine's default
	// namespace is the reused network namespace that the containers join, if any. They must also mount networkFiles.
	namespace    *netns.Namespace
	networkFiles []mount.Mount
	// hostPaths maps the host paths of volumes and devices to their checked forms without symbolic links.
	hostPaths map[string]string
	// isolated holds the plugin steps that have restricted secrets, by the name of their container.
	isolated map[string]*supervise.IsolatedStep
	// workflowSpec is the supervisor's spec of a workflow's job, for describeNetwork.
	workflowSpec *supervise.Task
}

// create creates one of the attempt's containers.
func (d *Docker) create(ctx context.Context, s *attemptSetup, spec containerSpec) (string, error) {
	config := spec.config
	config.Image = spec.image
	if s.t.images != nil { // the tag may have moved since ResolveImages
		config.Image = s.images[spec.image].id
	}
	if id := s.images[spec.image].withPackages; id != "" && spec.commands {
		config.Image = id
	}
	var name string
	name, config.Labels = d.nameAndLabels(s.t, spec)
	profile := containerProfile(s.t, spec)
	profile.applyTo(&config, spec, s.images)
	config.Healthcheck = s.engine.healthCheck(config.Healthcheck)
	if s.t.Work.CABundle != "" {
		config.Env = withCAVariables(config.Env)
	}
	host := d.hostConfig(s)
	if spec.role == label.RoleJob || spec.role == label.RoleWarm {
		spec.mounts = append(spec.mounts, engineVolumeMounts(s)...)
	}
	host.Mounts = spec.mounts
	if spec.role == label.RoleWarm {
		// The size of /dev/shm cannot be changed later, so it must be large enough for any job.
		host.ShmSize = max(host.ShmSize, s.engine.Memory)
	}
	if s.namespace != nil && !spec.isolated {
		host.NetworkMode, host.Mounts = s.namespace.Mode(), slices.Concat(host.Mounts, s.networkFiles)
	} else if spec.networkOf != "" {
		host.NetworkMode = container.NetworkMode("container:" + spec.networkOf)
	}
	for _, path := range s.images[spec.image].volumes {
		if !slices.ContainsFunc(spec.mounts, func(m mount.Mount) bool { return m.Target == filepath.Clean(path) }) {
			host.Mounts = append(host.Mounts, mount.Mount{Type: mount.TypeVolume, Target: path,
				VolumeOptions: &mount.VolumeOptions{Labels: labels(s.t, label.RoleVolume, "")}})
		}
	}
	if s.engine.SELinux && (spec.role != label.RoleService || spec.input != nil) {
		labelForSELinux(host, s.t)
	}
	addHostAccess(host, s, profile.host) // after the SELinux labels, which must not change the host's files
	d.connectToEngine(host, s, spec)
	if spec.builder {
		if err := d.confineBuilder(host, s.engine); err != nil {
			return "", err
		}
	}
	if s.engine.podman {
		cleanup, err := adaptToPodman(host, cmp.Or(config.User, s.images[spec.image].user), s.t.Dir)
		if err != nil {
			return "", err
		}
		defer cleanup()
	}
	var nets *network.NetworkingConfig
	if len(spec.aliases) > 0 {
		nets = &network.NetworkingConfig{EndpointsConfig: map[string]*network.EndpointSettings{s.network: {Aliases: spec.aliases}}}
	}
	options := client.ContainerCreateOptions{Config: &config, HostConfig: host, NetworkingConfig: nets, Name: name}
	// Do not cancel the request. The engine would create the container anyway, possibly after the cleanup has looked
	// for it.
	created, err := d.api.ContainerCreate(d.cleanupContext(ctx), options)
	waitCtx, cancel := context.WithTimeout(ctx, nameTimeout)
	defer cancel()
	for isConflict(err) && d.reclaimName(waitCtx, name) {
		created, err = d.api.ContainerCreate(d.cleanupContext(ctx), options)
	}
	if err == nil {
		err = ctx.Err()
	}
	if err != nil {
		return "", fmt.Errorf("create container: %w", err)
	}
	for _, warning := range created.Warnings {
		d.log.Debug("engine warning", "attempt", s.t.Ref.String(), "warning", warning)
	}
	if bundle := s.t.Work.CABundle; bundle != "" {
		if err := d.installCABundle(ctx, created.ID, s.images[spec.image], profile.host, bundle); err != nil {
			return "", fmt.Errorf("add the CA bundle: %w", err)
		}
	}
	return created.ID, nil
}

// nameTimeout is how long create waits for a name that is held by a container that never ran.
const nameTimeout = time.Minute

// reclaimName tries to free a container name, and reports whether create should retry. The engine may have finished
// creating a container for a narwhal that was killed, or may still be removing one. A container that is running or
// has run keeps its name.
func (d *Docker) reclaimName(ctx context.Context, name string) bool {
	found, err := d.api.ContainerInspect(ctx, name, client.ContainerInspectOptions{})
	switch {
	case errdefs.IsNotFound(err): // it is still being created, or was just removed
		backoff.Sleep(ctx, minRetryDelay)
		return ctx.Err() == nil
	case err != nil:
		return false
	}
	switch found.Container.State.Status {
	case container.StateCreated, container.StateRemoving, container.StateDead:
		return d.removeAndWait(ctx, name) == nil
	}
	return false
}

// nameAndLabels returns the name and labels for one of the attempt's containers, or for a warm container that has no
// attempt yet.
func (d *Docker) nameAndLabels(t Task, spec containerSpec) (string, map[string]string) {
	switch spec.role {
	case label.RoleWarm:
		l := t.scope().Labels(label.RoleWarm)
		l[label.Slot] = spec.name
		return d.warmName(spec.name), l
	case label.RolePackages: // only labels that every container overrides
		return spec.name, t.scope().Labels(label.RolePackages)
	case label.RoleJob:
		return d.containerName(t), labels(t, spec.role, spec.name)
	default:
		return d.containerName(t) + "-" + spec.role + "-" + spec.name, labels(t, spec.role, spec.name)
	}
}

// containerName returns the name of the job's container. It is deterministic, so the engine refuses to run an
// attempt twice.
func (d *Docker) containerName(t Task) string {
	return fmt.Sprintf("narwhal-%s-%s-%d-%s", d.cfg.Node, t.Ref.Job, t.Ref.N, t.Ref.Token)
}

// jobSpec returns the job's main container, which runs the supervisor.
func (d *Docker) jobSpec(t Task) containerSpec {
	entry := d.superviseCommand(containerJobDir)
	if needsBegin(t) {
		entry = d.superviseCommand(waitFlag, containerJobDir)
	}
	return containerSpec{role: label.RoleJob, image: t.Work.Spec.Image, mounts: d.mounts(t, true), commands: true,
		config: container.Config{Entrypoint: entry, WorkingDir: containerWorkspace, StopSignal: supervise.StopSignalName}}
}

// hostConfig returns a container's isolation settings and limits. Each container gets the job's full limits. The
// parent cgroup, if there is one, limits their total.
func (d *Docker) hostConfig(s *attemptSetup) *container.HostConfig {
	spec, cpus := s.t.Work.Spec, d.cpuCapacity(s.engine)
	resources := spec.Resources
	memory := memoryLimit(s.t)
	noInit := false // the supervisor reaps zombies, and not every host has docker-init
	host := &container.HostConfig{
		NetworkMode: container.NetworkMode(s.network),
		// Step output goes to the job log. The engine's log holds only the supervisor's fatal errors and the last
		// output of services. The engine adds the log-opts of daemon.json, and rejects compression with one file.
		LogConfig: container.LogConfig{Type: "json-file", Config: map[string]string{
			"max-size": "64k", "max-file": "1", "compress": "false",
		}},
		ShmSize:     shmSize(memory),
		Init:        &noInit,
		CapDrop:     []string{"ALL"},
		CapAdd:      capabilitiesOf(spec),
		SecurityOpt: []string{"no-new-privileges"},
		OomScoreAdj: containerOOMScore,
		Resources: container.Resources{
			CPUShares:    cpus.shares(spec),
			Memory:       memory,
			MemorySwap:   memory,
			PidsLimit:    &d.cfg.Pids,
			CgroupParent: s.cgroup,
		},
	}
	// The limit of a bursting job's parent cgroup can change, and cgroup v1 rejects one below that of a child.
	if s.engine.CPULimit && !(spec.CPUBurst && s.cgroup != "") {
		host.NanoCPUs = cpus.limit(spec) * 1e6
	}
	if resources.Disk > 0 && s.engine.DiskLimit {
		host.StorageOpt = map[string]string{"size": fmt.Sprint(resources.Disk)}
	}
	return host
}

// shmSize returns the size of /dev/shm, which is the memory limit or Docker's default size, whichever is larger. No
// memory is reserved; pages in use count toward the memory limit.
func shmSize(memory int64) int64 { return max(memory, 64<<20) }

func memoryLimit(t Task) int64 { return max(t.Work.Spec.Resources.Memory, minMemory) }

// mounts returns a container's bind mounts. Files that narwhal reads are mounted individually, so the job cannot
// replace them with symbolic links. The job may put anything into the mounted directories, and narwhal never follows
// links there.
func (d *Docker) mounts(t Task, main bool) []mount.Mount {
	bind := func(source, target string, readOnly bool) mount.Mount {
		return mount.Mount{Type: mount.TypeBind, Source: source, Target: target, ReadOnly: readOnly}
	}
	shared := func(name string, readOnly bool) mount.Mount {
		return bind(filepath.Join(t.Dir, name), filepath.Join(containerJobDir, name), readOnly)
	}
	list := append(d.binaryMounts(), bind(t.Workspace, containerWorkspace, false), shared(supervise.SocketsDir, false))
	if main {
		list = append(list, shared(supervise.SpecFile, true), shared(supervise.LogFile, false),
			shared(supervise.JournalFile, false), shared(supervise.InDir, true), shared(supervise.OutDir, false))
		list = append(list, t.layerMounts()...)
		list = append(list, d.shimMounts(t)...)
		if dockerUse(t.Work.Spec).Builder {
			list = append(list, t.actionLayersMount(filepath.Join(containerJobDir, actionLayersDir)))
		}
		if d.lease != nil { // mounted for every job, so that a warm container suits any job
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
