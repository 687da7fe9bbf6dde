// Package engine runs a job's private Docker engine in a sidecar. The sidecar has two narwhal processes:
//
//   - Sidecar is the container's first process, in the job's network namespace. It has CAP_SYS_ADMIN and CAP_NET_ADMIN
//     while it creates the namespaces, mounts and routes. It then becomes an unprivileged user, and serves the Docker
//     socket, the ports, DNS and pulls.
//   - Daemon is the first process of a user namespace, with mount, network and PID namespaces of its own. It runs dockerd.
//
// The job keeps its own network namespace, so the engine can start late, and its failure does not cost the job its
// network. A veth pair and NAT connect the two; unlike with slirp4netns, no process copies the packets. The engine's
// processes join the cgroup of the job's container, so one limit covers both. Pulls pass a proxy, because a mirror
// setting would cover only Docker Hub.
//
// Invariant: the job controls nothing that runs outside that user namespace, in which no user is the host's root or
// another job's user. All mounts exist only in the sidecar, so the host has nothing to clean up.
//
// Start reading at Sidecar.
package engine

import "github.com/codepr/narwhal/internal/job/pullcache"

// Paths in the sidecar.
const (
	// DataDir holds the engine's images and containers. It must be a volume.
	DataDir = "/var/lib/docker"
	// PrivateDir holds the mounts that the user namespace must not see.
	PrivateDir = "/narwhal/private"
	// ObjectsDir is the mount of Config.Objects.
	ObjectsDir = "/narwhal/objects"
	// daemonDir holds dockerd's own socket.
	daemonDir    = "/narwhal/daemon"
	daemonSocket = daemonDir + "/docker.sock"
)

// Config describes an engine. The sidecar reads it as JSON from its standard input.
type Config struct {
	// Command starts Daemon.
	Command []string `json:"command"`
	// Shared lists the job's directories that its containers can mount.
	Shared []Share `json:"shared"`
	// NotShared lists the job's other mounts, which may be below a shared directory.
	NotShared []string `json:"not_shared,omitempty"`
	// NotSharedWithSteps lists the further paths at which a step with a container of its own has other files.
	NotSharedWithSteps []string `json:"not_shared_with_steps,omitempty"`
	// SocketDir is the mount of the directory with the supervisor's sockets.
	SocketDir string `json:"socket_dir"`
	// Objects is the directory from which the checkout in Workspace borrows git objects. It may be empty.
	Workspace string `json:"workspace"`
	Objects   string `json:"objects,omitempty"`
	// Network names a network that the engine has from its start. It may be empty.
	Network string `json:"network,omitempty"`
	// JobContainer is the name of the job's container on the host's engine. Those of its services start with it.
	JobContainer string `json:"job_container,omitempty"`
	// ServicesSocket is served by the node, with dockerproxy.ServeServices. It is below PrivateDir, or empty.
	ServicesSocket string `json:"services_socket,omitempty"`
	// Cgroups lists mounts of the files cgroup.procs of the job's container. The engine's processes join them, so that
	// they count toward the job's limits.
	Cgroups []string `json:"cgroups,omitempty"`
	// DiskBytes limits DataDir. 0 means no limit.
	DiskBytes int64 `json:"disk_bytes,omitempty"`
	// OOMScore is the oom_score_adj of the engine and its containers.
	OOMScore int `json:"oom_score,omitempty"`
	// Probe makes the sidecar exit after it has created the namespaces, mounts and routes. It needs no dockerd.
	Probe bool `json:"probe,omitempty"`

	Pulls pullcache.Config `json:"pulls"`
}

// Share is a directory of the job.
type Share struct {
	Source string `json:"source"` // its mount below PrivateDir
	Target string `json:"target"` // its path in the job's container, and at the engine
}

// Capabilities are those that the sidecar needs for its start.
var Capabilities = []string{"CHOWN", "DAC_OVERRIDE", "KILL", "NET_ADMIN", "SETGID", "SETUID", "SYS_ADMIN"}

// Syscalls are the system calls that the sidecar, dockerd and runc need beyond those of an ordinary container.
var Syscalls = []string{
	"chroot", "clone", "fsconfig", "fsmount", "fsopen", "keyctl", "mount", "mount_setattr", "move_mount", "open_tree",
	"pivot_root", "setdomainname", "sethostname", "setns", "umount2", "unshare",
}
