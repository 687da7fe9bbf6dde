package views

// This file mounts an overlay in a job's container, in the mounter.

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// Entries of an overlay's directory.
const (
	upperDir = "upper"
	workDir  = "work"
	// mountedFile exists once the job has had the overlay.
	mountedFile = "mounted"
)

// workspaceName is the workspace's name in the root of its overlay. Other anchors keep their names.
const workspaceName = "src"

// Mount points in the temporary namespace in which the overlay is put together. Every container has these directories,
// and a job cannot replace them because they are mount points.
const (
	dataMountPoint    = "/dev"
	overlayMountPoint = "/proc"
)

// overlayOptions lets a job rename directories of the trees, and change the attributes of files without copying their
// contents. With "volatile", unmounting does not sync the whole disk; a job does not survive a crash of its host anyway.
const overlayOptions = "redirect_dir=on,metacopy=on,index=off,xino=auto,volatile"

// overlaySource is the name of the overlays in the table of mounts.
const overlaySource = "narwhal-view"

// mountRequest describes one overlay. Dir, Layers and Workspace are relative to the data directory.
type mountRequest struct {
	PID       int    `json:"pid"`       // of the container's first process
	Container string `json:"container"` // its ID, which guards against a reused PID
	Anchor    string `json:"anchor"`
	// InImage is true if the anchor is a directory of the image. Otherwise it is the workspace.
	InImage bool     `json:"in_image,omitempty"`
	Dir     string   `json:"dir"`
	Layers  []string `json:"layers"`
	// Workspace, unless it is empty, is the directory to move into upperDir first.
	Workspace string `json:"workspace,omitempty"`
	// Socket, unless it is empty, is the container's socket that gets the descriptor of the overlay.
	Socket string `json:"socket,omitempty"`
}

// mountView mounts the overlay on the anchor.
func mountView(dataDir string, r mountRequest) error {
	namespace, err := openNamespace(r.PID, r.Container)
	if err != nil {
		return err
	}
	defer namespace.Close()

	// An earlier mount has marked its work directory as unusable.
	dir := filepath.Join(dataDir, r.Dir)
	work := filepath.Join(dir, workDir)
	if err := errors.Join(os.RemoveAll(work), os.Mkdir(work, 0o700), os.Chmod(filepath.Join(dir, upperDir), 0o755)); err != nil {
		return err
	}

	if r.Workspace != "" {
		if err := moveWorkspace(filepath.Join(dataDir, r.Workspace), filepath.Join(dir, upperDir, workspaceName)); err != nil {
			return err
		}
	}

	err = withOverlay(namespace, dataDir, r, func(whole, anchor *os.File) error {
		if err := enter(namespace); err != nil {
			return err
		}
		if r.Socket != "" { // first, because a supervisor that has stopped waiting may have started a step
			if err := sendDescriptor(r.Socket, whole); err != nil {
				return err
			}
		}
		return attach(anchor, r.Anchor)
	})
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, mountedFile), nil, 0o644)
}

// moveWorkspace moves a directory that may belong to the job's user, which a node that is not root cannot do. The
// container's bind mount follows the directory. The link in its place lets the container start again.
func moveWorkspace(from, to string) error {
	target, err := filepath.Rel(filepath.Dir(from), to) // the data directory has another path on the host
	if err != nil {
		return err
	}
	if err := os.Rename(from, to); err != nil {
		return err
	}
	return os.Symlink(target, from)
}

// withOverlay calls use with the results of assemble, on a thread of its own.
func withOverlay(namespace *os.File, dataDir string, r mountRequest, use func(whole, anchor *os.File) error) error {
	data, err := cloneMount(dataDir)
	if err != nil {
		return err
	}
	defer data.Close()

	return onOwnThread(func() error {
		whole, anchor, err := assemble(namespace, data, r)
		if err != nil {
			return err
		}
		defer whole.Close()
		defer anchor.Close()
		return use(whole, anchor)
	})
}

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

// assemble returns detached mounts of the whole overlay and of the anchor in it. All layers must be in one namespace, so
// it works in a copy of the container's, which the job cannot see.
func assemble(namespace, data *os.File, r mountRequest) (whole, anchor *os.File, err error) {
	if err := enter(namespace); err != nil {
		return nil, nil, err
	}
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return nil, nil, os.NewSyscallError("unshare", err)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return nil, nil, fmt.Errorf("make the mounts private: %w", err)
	}
	if err := errors.Join(attach(data, dataMountPoint), unix.Chdir(dataMountPoint)); err != nil {
		return nil, nil, err
	}

	layers, name := strings.Join(r.Layers, ":"), workspaceName
	if r.InImage {
		layers += ":/"
		name = r.Anchor
	}
	options := fmt.Sprintf("lowerdir=%s,upperdir=%s,workdir=%s,%s",
		layers, filepath.Join(r.Dir, upperDir), filepath.Join(r.Dir, workDir), overlayOptions)
	if err := unix.Mount(overlaySource, overlayMountPoint, "overlay", unix.MS_NODEV, options); err != nil {
		return nil, nil, fmt.Errorf("mount an overlay: %w", err)
	}

	if whole, err = cloneMount(overlayMountPoint); err != nil {
		return nil, nil, err
	}
	if anchor, err = cloneMount(filepath.Join(overlayMountPoint, name)); err != nil {
		return nil, nil, errors.Join(err, whole.Close())
	}
	return whole, anchor, nil
}

// openDir opens a directory whose path has no symbolic links.
func openDir(path string) (*os.File, error) {
	how := &unix.OpenHow{Flags: unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_SYMLINKS}
	fd, err := unix.Openat2(unix.AT_FDCWD, path, how)
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: path, Err: err}
	}
	return os.NewFile(uintptr(fd), path), nil
}

// cloneMount returns a detached bind mount of a directory.
func cloneMount(path string) (*os.File, error) {
	dir, err := openDir(path)
	if err != nil {
		return nil, err
	}
	defer dir.Close()

	fd, err := unix.OpenTree(int(dir.Fd()), "", unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_EMPTY_PATH)
	if err != nil {
		return nil, &os.PathError{Op: "bind", Path: path, Err: err}
	}
	return os.NewFile(uintptr(fd), path), nil
}

func attach(mount *os.File, path string) error {
	target, err := openDir(path)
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

// sendDescriptor does not block. The thread's root is the container's, so a link cannot lead to a socket of the host.
func sendDescriptor(socket string, file *os.File) error {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return os.NewSyscallError("socket", err)
	}
	defer func() { _ = unix.Close(fd) }()

	err = unix.Sendmsg(fd, []byte{0}, unix.UnixRights(int(file.Fd())), &unix.SockaddrUnix{Name: socket}, 0)
	return os.NewSyscallError("sendmsg", err)
}

// receiveDescriptor returns the file of sendDescriptor, which must have been sent already.
func receiveDescriptor(conn *net.UnixConn) (*os.File, error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, err
	}

	control := make([]byte, unix.CmsgSpace(4))
	var size int
	errControl := raw.Control(func(fd uintptr) {
		_, size, _, _, err = unix.Recvmsg(int(fd), make([]byte, 1), control, unix.MSG_DONTWAIT|unix.MSG_CMSG_CLOEXEC)
	})
	if err = errors.Join(err, errControl); err != nil {
		return nil, fmt.Errorf("receive the overlay: %w", err)
	}

	messages, err := unix.ParseSocketControlMessage(control[:size])
	if err != nil || len(messages) != 1 {
		return nil, errors.New("receive the overlay: the message has no descriptor")
	}
	fds, err := unix.ParseUnixRights(&messages[0])
	if err != nil {
		return nil, fmt.Errorf("receive the overlay: %w", err)
	}
	return os.NewFile(uintptr(fds[0]), "overlay"), nil
}
