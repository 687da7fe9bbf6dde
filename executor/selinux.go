package executor

import (
	"fmt"
	"hash/fnv"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
)

// labelForSELinux gives a container that is confined by SELinux access to its bind mounts.
func labelForSELinux(host *container.HostConfig, t Task) {
	relabelMounts(host)
	if hasStepContainers(t) {
		// The supervisor can connect to a step container's socket only if both containers have the same SELinux
		// level.
		host.SecurityOpt = append(host.SecurityOpt, "label=level:"+selinuxLevel(t))
	}
}

// relabelMounts asks the engine to relabel the sources of the bind mounts.
//
// Only the Binds form of a mount can ask the engine to relabel the source. The label is the
// shared one (z), because several containers mount the workspace, the mirror and the lease.
func relabelMounts(host *container.HostConfig) {
	var unlabelled []mount.Mount
	for _, m := range host.Mounts {
		if !needsLabel(m) {
			unlabelled = append(unlabelled, m)
			continue
		}
		options := "z"
		if m.ReadOnly {
			options = "ro,z"
		}
		host.Binds = append(host.Binds, m.Source+":"+m.Target+":"+options)
	}
	host.Mounts = unlabelled
}

// systemDirs lists directories whose programs containers may execute without relabeling. If a narwhal binary in one
// of them were relabeled, systemd could no longer start it.
var systemDirs = []string{"/usr/", "/bin/", "/sbin/", "/opt/"}

func needsLabel(m mount.Mount) bool {
	if m.Type != mount.TypeBind || strings.Contains(m.Source, ":") { // Binds cannot express a colon
		return false
	}
	if strings.HasPrefix(m.Target, containerLibDir+"/") { // the host's other programs need the libraries' labels
		return false
	}
	if m.Target == containerEngineSocket {
		return false
	}
	installed := slices.ContainsFunc(systemDirs, func(dir string) bool { return strings.HasPrefix(m.Source, dir) })
	return m.Target != containerBinary || !installed
}

// selinuxLevel derives an MCS level with two distinct categories from the attempt.
func selinuxLevel(t Task) string {
	const categories = 1024
	hash := fnv.New32a()
	fmt.Fprint(hash, t.Node, refName(t.Ref))
	sum := hash.Sum32()
	first := sum % categories
	second := (first + 1 + sum/categories%(categories-1)) % categories
	return fmt.Sprintf("s0:c%d,c%d", min(first, second), max(first, second))
}
