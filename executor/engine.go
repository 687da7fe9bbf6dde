package executor

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/system"
	"github.com/moby/moby/client"
	"github.com/moby/moby/client/pkg/versions"

	"github.com/codepr/narwhal/internal/lib/engineclient"
)

// defaultResponseTimeout is more than a working engine needs, even with a very busy disk.
const defaultResponseTimeout = 5 * time.Minute

// Engine describes the host's Docker engine.
type Engine struct {
	Version string
	API     string // negotiated API version
	OS      string
	Arch    string // as the kernel names it, such as "x86_64"
	CPU     int64  // milli-CPU
	Memory  int64  // bytes
	// Rootless and UserNS mean that root in a container is not root on the host. If neither is set, only
	// capabilities and seccomp restrict the container's root.
	Rootless, UserNS bool
	Seccomp          bool // the default seccomp filter is enabled
	SELinux          bool // the engine confines containers with SELinux labels
	// CPULimit reports whether the engine can limit a container's CPU use. A rootless engine can do so only if
	// systemd delegates the cpu controller to users.
	CPULimit bool
	// DiskLimit reports whether the engine can limit the size of a container's writable layer. The supervisor limits
	// the workspace.
	DiskLimit    bool
	CgroupDriver string // "cgroupfs" or "systemd"
	LiveRestore  bool   // containers keep running while the engine restarts

	dataRoot         string // the engine's own data directory
	containerdStore  bool   // it uses the containerd image store
	kernel           string // its release, such as "6.12.0-1-amd64"
	podman           bool
	containerdSocket string // empty if the engine does not report it
	appArmor         bool   // it confines containers with AppArmor profiles
}

// hasKernelBefore reports whether the kernel is known to be older than a version.
func (e *Engine) hasKernelBefore(major, minor int) bool {
	var ownMajor, ownMinor int
	_, err := fmt.Sscanf(e.kernel, "%d.%d", &ownMajor, &ownMinor)
	return err == nil && cmp.Or(ownMajor-major, ownMinor-minor) < 0
}

// Detect returns the engine at host, or an error that explains why it cannot be used. An empty host means the
// default socket.
func Detect(ctx context.Context, host string) (Engine, error) {
	api, err := engineclient.Connect(host, nil, defaultResponseTimeout)
	if err != nil {
		return Engine{}, err
	}
	defer func() { _ = api.Close() }()
	return queryEngine(ctx, api)
}

func queryEngine(ctx context.Context, api *engineclient.Conn) (Engine, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	result, err := api.Info(ctx, client.InfoOptions{})
	if err != nil {
		return Engine{}, fmt.Errorf("query Docker engine at %s: %w", api.DaemonHost(), err)
	}

	info := result.Info
	if info.OSType != "linux" {
		return Engine{}, fmt.Errorf("the Docker engine at %s runs %s containers, but narwhal needs Linux containers",
			api.DaemonHost(), info.OSType)
	}
	e := Engine{
		Version: info.ServerVersion, API: api.ClientVersion(), OS: info.OSType, Arch: info.Architecture,
		CPU: int64(info.NCPU) * 1000, Memory: info.MemTotal,
		CgroupDriver: info.CgroupDriver, LiveRestore: info.LiveRestoreEnabled,
		CPULimit: info.CPUCfsQuota && info.CPUCfsPeriod, DiskLimit: limitsDisk(info),
		dataRoot:        info.DockerRootDir,
		kernel:          info.KernelVersion,
		containerdStore: slices.Contains(info.DriverStatus, [2]string{"driver-type", "io.containerd.snapshotter.v1"}),
	}
	if info.Containerd != nil {
		e.containerdSocket = info.Containerd.Address
	}
	if e.podman, err = isPodman(ctx, api); err != nil {
		return Engine{}, fmt.Errorf("query Docker engine at %s: %w", api.DaemonHost(), err)
	}
	for _, option := range info.SecurityOptions {
		e.Rootless = e.Rootless || option == "name=rootless"
		e.UserNS = e.UserNS || option == "name=userns"
		e.SELinux = e.SELinux || option == "name=selinux"
		e.appArmor = e.appArmor || option == "name=apparmor"
		e.Seccomp = e.Seccomp || strings.HasPrefix(option, "name=seccomp") && !strings.Contains(option, "unconfined")
	}
	return e, nil
}

// healthCheck adapts a service's readiness probe to the engine. If probe is nil, it disables the image's own health
// check. From API 1.44 on, the engine probes a starting container only every 5 s unless StartInterval is set. Older
// versions reject that field.
func (e *Engine) healthCheck(probe *container.HealthConfig) *container.HealthConfig {
	if probe == nil {
		return &container.HealthConfig{Test: []string{"NONE"}}
	}
	adapted := *probe
	if versions.GreaterThanOrEqualTo(e.API, "1.44") {
		adapted.StartInterval = adapted.Interval
	}
	return &adapted
}

// limitsDisk reports whether the storage driver supports the size option. overlay2 does so only on XFS with project
// quotas, which must be read from the mount options.
func limitsDisk(info system.Info) bool {
	switch info.Driver {
	case "btrfs", "zfs", "devicemapper":
		return true
	case "overlay2":
	default:
		return false
	}
	for _, pair := range info.DriverStatus {
		if pair[0] == "Backing Filesystem" && pair[1] != "xfs" {
			return false
		}
	}
	mounts, err := os.ReadFile("/proc/self/mounts")
	return err == nil && hasQuota(string(mounts), info.DockerRootDir)
}

// hasQuota reports whether the innermost mount that contains dir is XFS with project quotas.
func hasQuota(mounts, dir string) (quota bool) {
	longest := -1
	for line := range strings.Lines(mounts) {
		fields := strings.Fields(line)
		if len(fields) < 4 || fields[1] != "/" && dir != fields[1] && !strings.HasPrefix(dir, fields[1]+"/") ||
			len(fields[1]) < longest {
			continue
		}
		longest = len(fields[1])
		options := strings.Split(fields[3], ",")
		quota = fields[2] == "xfs" && (slices.Contains(options, "pquota") || slices.Contains(options, "prjquota"))
	}
	return quota
}

// cachedEngine returns a function that queries the engine, and caches the first successful result.
func (d *Docker) cachedEngine() func(context.Context) (Engine, error) {
	var (
		mu     sync.Mutex
		cached *Engine
	)
	return func(ctx context.Context) (Engine, error) {
		mu.Lock()
		defer mu.Unlock()
		if cached != nil {
			return *cached, nil
		}
		e, err := queryEngine(ctx, d.api)
		if err == nil {
			cached = &e
		}
		return e, err
	}
}
