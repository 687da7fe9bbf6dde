package dockerproxy

// This file changes the limits with which a private engine could not start a container.

import (
	"errors"
	"math"

	"github.com/moby/moby/api/types/container"
	"golang.org/x/sys/unix"
)

// MaxOpenFiles is the highest limit of open files in a private engine.
const MaxOpenFiles = 1 << 20

// fitLimits edits a container's HostConfig. The engine has no cgroups. It ignores most limits that need one, but rejects
// --cpus.
func fitLimits(config object) error {
	return errors.Join(
		update(config, "NanoCpus", func(int64) (int64, error) { return 0, nil }),
		update(config, "Ulimits", lowerUlimits),
	)
}

// lowerUlimits lowers the limits to the hard ones of this process. The engine inherits those, and cannot raise them.
func lowerUlimits(limits []container.Ulimit) ([]container.Ulimit, error) {
	for i := range limits {
		limit := &limits[i]
		resource, err := limit.GetRlimit()
		if err != nil {
			return nil, err
		}

		var own unix.Rlimit
		if err := unix.Getrlimit(resource.Type, &own); err != nil {
			return nil, err
		}
		if resource.Type == unix.RLIMIT_NOFILE {
			own.Max = min(own.Max, MaxOpenFiles)
		}

		if own.Max <= math.MaxInt64 {
			limit.Soft = int64(min(resource.Soft, own.Max)) // -1 has become the largest number
			limit.Hard = int64(min(resource.Hard, own.Max))
		}
	}
	return limits, nil
}
