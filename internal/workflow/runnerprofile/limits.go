package runnerprofile

import (
	"errors"
	"fmt"
	"syscall"
)

// The limits on GitHub's machine.
const (
	openFiles = 65536
	stackSize = 16 << 20
)

// pamLimitsDir configures the image's own sudo and su, which otherwise lower the limit on open files to 1,024.
const pamLimitsDir = "/etc/security/limits.d"

func setLimits() error {
	_, errStack := setSoftLimit(syscall.RLIMIT_STACK, stackSize)
	files, errFiles := setSoftLimit(syscall.RLIMIT_NOFILE, openFiles)
	if err := errors.Join(errStack, errFiles); err != nil {
		return fmt.Errorf("set a resource limit: %w", err)
	}

	if !exists(pamLimitsDir) {
		return nil
	}
	return create(pamLimitsDir+"/narwhal.conf", fmt.Sprintf("* soft nofile %d\nroot soft nofile %[1]d\n", files), 0o644)
}

// setSoftLimit sets a limit of this process to want, or to the hard limit if that is lower. It returns the new limit.
func setSoftLimit(resource int, want uint64) (uint64, error) {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(resource, &limit); err != nil {
		return 0, err
	}

	// This call also keeps Go from giving child processes the limit on open files that this one started with.
	limit.Cur = min(want, limit.Max)
	return limit.Cur, syscall.Setrlimit(resource, &limit)
}
