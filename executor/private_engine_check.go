package executor

import (
	"errors"
	"fmt"
)

// The first version of Linux with ID-mapped mounts.
const minKernelMajor, minKernelMinor = 5, 12

// checkPrivateEngine returns the reason why jobs on this engine cannot have their own, or nil.
func (e *Engine) checkPrivateEngine() error {
	var major, minor int
	_, errKernel := fmt.Sscanf(e.kernel, "%d.%d", &major, &minor)
	oldKernel := major < minKernelMajor || major == minKernelMajor && minor < minKernelMinor

	const fix = "; use another host, or remove engine from this node's --allow"
	switch {
	case e.podman:
		return errors.New("a private engine needs Docker, and this host has Podman" + fix)
	case e.Rootless || e.UserNS:
		return errors.New("a private engine needs a Docker that is not rootless and has no userns-remap" + fix)
	case errKernel == nil && oldKernel:
		return fmt.Errorf("a private engine needs Linux %d.%d, and this host has %s%s", minKernelMajor, minKernelMinor, e.kernel, fix)
	}
	return nil
}
