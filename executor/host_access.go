package executor

// This file gives containers access to the host. The runner has checked that the node allows it.

import (
	"path/filepath"
	"slices"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"

	"github.com/codepr/narwhal/internal/job/dockerproxy"
	"github.com/codepr/narwhal/pipeline"
)

// addHostAccess changes the settings of a container. access may be nil.
func addHostAccess(host *container.HostConfig, s *attemptSetup, access *pipeline.HostAccess) {
	if access == nil {
		return
	}
	if access.Privileged {
		host.Privileged, host.CapDrop, host.CapAdd, host.SecurityOpt = true, nil, nil, nil
		host.UsernsMode = "host" // an engine with userns-remap requires that
	}
	if access.Docker {
		addBind(host, filepath.Join(s.t.Dir, proxyDir, dockerproxy.SocketFile), containerDockerSocket, false)
		if s.engine.SELinux { // a confined process cannot connect to the proxy
			host.SecurityOpt = append(host.SecurityOpt, "label=disable")
		}
	}
	for _, v := range access.Volumes {
		addBind(host, s.hostPaths[v.Source], v.Target, v.ReadOnly)
	}
	for _, device := range access.Devices {
		host.Devices = append(host.Devices,
			container.DeviceMapping{PathOnHost: s.hostPaths[device], PathInContainer: device, CgroupPermissions: "rwm"})
	}
	if access.GPUs != 0 { // the engine also uses -1 for all
		host.DeviceRequests = []container.DeviceRequest{{Count: access.GPUs, Capabilities: [][]string{{"gpu"}}}}
	}
}

// addBind adds a bind mount. It replaces a volume of the image at the same path.
func addBind(host *container.HostConfig, source, target string, readOnly bool) {
	host.Mounts = slices.DeleteFunc(slices.Clone(host.Mounts), func(m mount.Mount) bool {
		return filepath.Clean(m.Target) == target
	})
	host.Mounts = append(host.Mounts, mount.Mount{Type: mount.TypeBind, Source: source, Target: target, ReadOnly: readOnly})
}
