package views

// This file has the system calls for mounts and their namespaces.

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// openNamespace opens the mount namespace of a container.
func openNamespace(pid int, container string) (*os.File, error) {
	process := "/proc/" + strconv.Itoa(pid)
	namespace, err := os.Open(process + "/ns/mnt")
	if err != nil {
		return nil, err
	}

	// Check the identity after opening, so that a reused PID is detected.
	cgroups, err := os.ReadFile(process + "/cgroup")
	if err != nil || !strings.Contains(string(cgroups), container) {
		return nil, errors.Join(errors.New("the job's container has exited"), namespace.Close())
	}
	return namespace, nil
}

// onOwnThread runs f on a thread that may change its mount namespace. No other goroutine uses the thread afterwards.
func onOwnThread(f func() error) error {
	var thread errgroup.Group
	thread.Go(func() error {
		runtime.LockOSThread()
		own, err := os.Open("/proc/thread-self/ns/mnt")
		if err != nil {
			return err
		}
		defer own.Close()
		if err := unix.Unshare(unix.CLONE_FS); err != nil {
			return os.NewSyscallError("unshare", err)
		}

		// The runtime never ends the main thread, which would keep the job's mounts.
		return errors.Join(f(), enter(own))
	})
	return thread.Wait()
}

func enter(namespace *os.File) error {
	return os.NewSyscallError("setns", unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNS))
}

// openPath opens a path that has no symbolic links, which a job could have put there.
func openPath(path string) (*os.File, error) {
	how := &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_SYMLINKS}
	fd, err := unix.Openat2(unix.AT_FDCWD, path, how)
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: path, Err: err}
	}
	return os.NewFile(uintptr(fd), path), nil
}

// cloneMount returns a detached bind mount of a path, whose Name is that path. flags is 0 or unix.AT_RECURSIVE.
func cloneMount(path string, flags uint) (*os.File, error) {
	source, err := openPath(path)
	if err != nil {
		return nil, err
	}
	defer source.Close()

	fd, err := unix.OpenTree(int(source.Fd()), "", flags|unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_EMPTY_PATH)
	if err != nil {
		return nil, &os.PathError{Op: "bind", Path: path, Err: err}
	}
	return os.NewFile(uintptr(fd), path), nil
}

func attach(mount *os.File, path string) error {
	target, err := openPath(path)
	if err != nil {
		return err
	}
	defer target.Close()

	err = unix.MoveMount(int(mount.Fd()), "", int(target.Fd()), "", unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_EMPTY_PATH)
	if err != nil {
		return &os.PathError{Op: "mount", Path: path, Err: err}
	}
	return nil
}

// replaceRoot makes a detached mount the root of all processes in the thread's namespace. They keep their working
// directories and open files. After an error, the root is unchanged.
func replaceRoot(root *os.File) error {
	if err := unix.Fchdir(int(root.Fd())); err != nil {
		return os.NewSyscallError("fchdir", err)
	}
	if err := attach(root, "/"); err != nil {
		return err
	}

	// The topmost mount on "." is then the old root, or the new one if the call has failed.
	err := unix.PivotRoot(".", ".")
	if err = errors.Join(err, unix.Unmount(".", unix.MNT_DETACH)); err != nil {
		return fmt.Errorf("replace the root: %w", err)
	}
	return nil
}
