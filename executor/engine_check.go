package executor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/internal/lib/engineclient"
)

// EngineWarnings is a bit set of the limits and isolation features that an engine or the process executor does not
// enforce. Nodes gossip it, so the values of the bits must not change.
type EngineWarnings uint32

// Bits of EngineWarnings, in the same order as warningTexts.
const (
	NoMemoryLimit EngineWarnings = 1 << iota
	NoCPULimit
	NoProcessLimit
	NoIsolationPodman
	NoIsolationIptables
	noTotalLimit
	noTotalLimitRootless
	noJobCgroups
	noJobCgroupsKillMode
	noJobCgroupsUnknownKillMode
)

var warningTexts = []string{
	"the engine discards memory limits; enable the memory cgroup controller",
	"the engine discards CPU limits; enable the cpu cgroup controller, or delegate it to a rootless engine",
	"the engine discards process limits; enable the pids cgroup controller",
	"jobs can reach each other over the network: Podman ignores enable_icc=false; use Docker for untrusted jobs",
	"jobs can reach each other over the network: the engine runs with iptables=false; remove that setting",
	"a job's limits apply to each of its containers, not to their total: the node cannot create cgroups or slices; " +
		"run the node as root and outside a container, and use cgroup v2 if the engine has the systemd driver",
	"a job's limits apply to each of its containers, not to their total: the engine is rootless; " +
		"use an engine that runs as root, or lower --memory and --cpu to leave room for services",
	"the CPU, memory and process limits of jobs are not enforced: the node cannot create cgroups; " +
		"run it as a systemd service with Delegate=yes on a host with cgroup v2, as provision.sh --no-docker does",
	"the CPU, memory and process limits of jobs are not enforced: the node's service leaves processes running when it stops; " +
		"set KillMode=mixed in its unit",
	"the CPU, memory and process limits of jobs are not enforced: the node cannot read the KillMode of its service; " +
		"install dbus, check that `systemctl show` works for the node's user, and restart the node",
}

// Texts describes each warning and its fix.
func (w EngineWarnings) Texts() (texts []string) {
	for bit, text := range warningTexts {
		if w&(1<<bit) != 0 {
			texts = append(texts, text)
		}
	}
	return texts
}

// CheckEngine examines the engine at host (empty for the default socket). It returns an error if the engine cannot
// mount binary or dataDir, in which case no job can run. It needs no image and starts no container.
func CheckEngine(ctx context.Context, host, binary, dataDir string) (EngineWarnings, error) {
	api, err := engineclient.Connect(host, nil, defaultResponseTimeout)
	if err != nil {
		return 0, err
	}
	defer func() { _ = api.Close() }()
	result, err := api.Info(ctx, client.InfoOptions{})
	if err != nil {
		return 0, fmt.Errorf("query Docker engine at %s: %w", api.DaemonHost(), err)
	}

	info := result.Info
	engine := Engine{CgroupDriver: info.CgroupDriver, Rootless: slices.Contains(info.SecurityOptions, "name=rootless")}
	warnings := limitWarnings(info) | detectCgroups().totalLimitWarning(ctx, engine) | isolationWarnings(ctx, api)
	return warnings, checkMounts(ctx, api, binary, dataDir)
}

func limitWarnings(info system.Info) (w EngineWarnings) {
	noCgroups := info.CgroupDriver == "none" // rootless without systemd or cgroup v2
	if noCgroups || !info.MemoryLimit {
		w |= NoMemoryLimit
	}
	if noCgroups || !info.CPUCfsQuota || !info.CPUCfsPeriod {
		w |= NoCPULimit
	}
	if noCgroups || !info.PidsLimit {
		w |= NoProcessLimit
	}
	return w
}

func isolationWarnings(ctx context.Context, api *engineclient.Conn) EngineWarnings {
	if podman, _ := isPodman(ctx, api); podman {
		return NoIsolationPodman
	}
	if socket, local := strings.CutPrefix(api.DaemonHost(), "unix://"); local && iptablesDisabled(dockerdArgs(ctx, socket)) {
		return NoIsolationIptables
	}
	return 0
}

// checkMounts asks the engine to create a container with bind mounts, from an image that does not exist. Docker
// validates the mounts before the image, so the error shows whether the engine can access the mount sources.
func checkMounts(ctx context.Context, api *engineclient.Conn, binary, dataDir string) error {
	// Mount a new temporary file. An engine on another machine may have a directory with the same path as dataDir,
	// but cannot have this file.
	source := dataDir
	if marker, err := os.CreateTemp(dataDir, ".engine-check-"); err == nil { // a full disk must not stop the node
		source = marker.Name()
		defer func() { _ = errors.Join(marker.Close(), os.Remove(source)) }()
	}
	host := &container.HostConfig{Mounts: []mount.Mount{
		{Type: mount.TypeBind, Source: source, Target: containerJobDir, ReadOnly: true},
		{Type: mount.TypeBind, Source: binary, Target: containerBinary, ReadOnly: true},
	}}
	config := &container.Config{Image: "narwhal.invalid/engine-check", Cmd: []string{containerBinary}}
	if _, err := api.ContainerCreate(ctx, client.ContainerCreateOptions{Config: config, HostConfig: host}); err != nil && isMountError(err) {
		return fmt.Errorf("the Docker engine at %s cannot mount this node's files: %w; %s", api.DaemonHost(), err, mountAdvice)
	}
	return nil
}
