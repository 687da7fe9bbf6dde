package engine

// This file mounts the kernel's file systems in the user namespace.

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

const cgroupDir = "/sys/fs/cgroup"

const (
	dataFlags   = unix.MS_NOSUID | unix.MS_NODEV
	kernelFlags = dataFlags | unix.MS_NOEXEC
)

// mountSystem mounts the file systems that show the engine's namespaces. It moves the calling thread to a cgroup namespace.
func mountSystem() error {
	return errors.Join(
		mount("proc", "/proc", kernelFlags, ""),
		mount("sysfs", "/sys", kernelFlags|unix.MS_RDONLY, ""),
		mount("tmpfs", "/run", dataFlags, "mode=755"),
		mount("tmpfs", "/dev/shm", dataFlags, "mode=1777"),
		mountCgroups(),
		// As under systemd, so that a container can ask for the propagation rshared or rslave.
		unix.Mount("", "/", "", unix.MS_REC|unix.MS_SHARED, ""),
	)
}

// mountCgroups shows the job's cgroup, in which programs such as the JVM look up their limits. Its files belong to the
// host's root, so the engine cannot change them.
func mountCgroups() error {
	text, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return err
	}
	if err := unix.Unshare(unix.CLONE_NEWCGROUP); err != nil {
		return fmt.Errorf("create a cgroup namespace: %w", err)
	}

	hierarchies := hierarchiesV1(string(text))
	if len(hierarchies) == 0 {
		return mount("cgroup2", cgroupDir, kernelFlags|unix.MS_RDONLY, "")
	}

	errs := []error{mount("tmpfs", cgroupDir, kernelFlags, "mode=755")}
	for _, controllers := range hierarchies {
		dir := filepath.Join(cgroupDir, controllers)
		errs = append(errs, os.Mkdir(dir, 0o755), mount("cgroup", dir, kernelFlags|unix.MS_RDONLY, controllers))
	}
	return errors.Join(errs...)
}

// hierarchiesV1 returns the hierarchies of cgroup v1 in /proc/PID/cgroup that have controllers, such as "cpu,cpuacct".
func hierarchiesV1(text string) (hierarchies []string) {
	for line := range strings.Lines(text) {
		if fields := strings.Split(line, ":"); len(fields) > 1 && fields[1] != "" && !strings.Contains(fields[1], "name=") {
			hierarchies = append(hierarchies, fields[1])
		}
	}
	return hierarchies
}

func mount(kind, target string, flags uintptr, options string) error {
	if err := unix.Mount(kind, target, kind, flags, options); err != nil {
		return fmt.Errorf("mount %s: %w", target, err)
	}
	return nil
}
