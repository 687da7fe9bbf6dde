package views

// This file examines the job's container, to find out whether a mount would hide something.

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// isPlainDir reports whether an anchor is a directory of the image without mounts, other than its own overlay.
func isPlainDir(anchor string) bool {
	info, err := os.Lstat(anchor)
	table, errTable := os.ReadFile("/proc/self/mountinfo")
	if err != nil || errTable != nil || !info.IsDir() || strings.ContainsAny(anchor, " \t\n\\") { // the table escapes those
		return false
	}

	for line := range strings.Lines(string(table)) {
		fields := strings.Fields(line)
		if len(fields) < 5 || !within(fields[4], anchor) {
			continue
		}
		isOwn := fields[3] == anchor && fields[4] == anchor && strings.Contains(line, " - overlay "+overlaySource+" ")
		if !isOwn {
			return false
		}
	}
	return true
}

// hasMountsBelow reports whether there may be a mount point in dir, such as a volume of the image.
func hasMountsBelow(dir string) bool {
	table, err := os.ReadFile("/proc/self/mountinfo")
	for line := range strings.Lines(string(table)) {
		if fields := strings.Fields(line); len(fields) > 4 && strings.HasPrefix(fields[4], dir+"/") {
			return true
		}
	}
	return err != nil
}

// processes lists the container's processes.
func processes() (pids []int) {
	entries, _ := os.ReadDir("/proc") // isInUse needs it too, and then fails safely
	for _, entry := range entries {
		if pid, err := strconv.Atoi(entry.Name()); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}

// isInUse reports whether a process other than those in except may have its working directory, an open file or a socket
// in dir. It would keep using the files below the mount.
func isInUse(dir string, except []int) bool {
	sockets, err := os.ReadFile("/proc/self/net/unix")
	if err != nil || strings.Contains(string(sockets), " "+dir+"/") {
		return true
	}

	return slices.ContainsFunc(processes(), func(pid int) bool {
		return !slices.Contains(except, pid) && uses(filepath.Join("/proc", strconv.Itoa(pid)), dir)
	})
}

func uses(process, dir string) bool {
	links := []string{filepath.Join(process, "cwd")}
	files, err := os.ReadDir(filepath.Join(process, "fd"))
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	for _, file := range files {
		links = append(links, filepath.Join(process, "fd", file.Name()))
	}

	return slices.ContainsFunc(links, func(link string) bool {
		target, err := os.Readlink(link)
		return err != nil && !errors.Is(err, fs.ErrNotExist) || within(target, dir)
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
