package views

// This file examines the job's container.

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
)

// isOnRoot reports whether a clean absolute path and everything below it are on the root's mount.
func isOnRoot(path string, mounts []*mountinfo.Info) bool {
	return path != "/" && !slices.ContainsFunc(mounts, func(m *mountinfo.Info) bool {
		return m.Mountpoint != "/" && (within(path, m.Mountpoint) || within(m.Mountpoint, path))
	})
}

// umask returns the umask that the steps inherit, without changing it for other goroutines.
func umask() (mask int, err error) {
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return 0, err
	}

	_, rest, _ := strings.Cut(string(status), "Umask:")
	if _, err := fmt.Sscanf(rest, "%o", &mask); err != nil {
		return 0, fmt.Errorf("read the umask: %w", err)
	}
	return mask, nil
}
