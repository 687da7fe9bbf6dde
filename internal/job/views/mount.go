package views

// This file replaces the root of a job's container with an overlay, in the mounter.
//
// One overlay covers the whole root, because rename and hard links do not work between two mounts, such as /tmp and
// /root. It is mounted before the first step, because a running process would keep using the files below it.

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// Entries of an overlay's directory.
const (
	upperDir = "upper"
	workDir  = "work"
	// mountedFile exists once the job has had the overlay.
	mountedFile = "mounted"
)

// hiddenDir has the trees of a layer. The job does not see them, because every container has a mount on that directory.
const hiddenDir = "proc"

// Mount points in the temporary namespace in which the overlay is put together. Every container has these directories,
// and a job cannot replace them because they are mount points.
const (
	dataMountPoint    = "/dev"
	overlayMountPoint = "/proc"
)

// overlayOptions lets a job rename directories of the trees, and change the attributes of files without copying their
// contents. With "volatile", unmounting does not sync the whole disk; a job does not survive a crash of its host anyway.
// With "xino", all files have one device and constant inode numbers, which tar and du rely on.
const overlayOptions = "redirect_dir=on,metacopy=on,index=off,xino=on,volatile"

// loaders32 has the dynamic loaders of 32-bit programs. Older ones cannot read the large inode numbers that "xino" gives the
// image's files.
var loaders32 = []string{"lib/ld-linux.so.2", "lib/ld-linux.so.3", "lib/ld-linux-armhf.so.3"}

// overlaySource is the name of the overlays in the table of mounts.
const overlaySource = "narwhal-view"

// mountRequest describes one overlay. Dir, Layers and Workspace are relative to the data directory.
type mountRequest struct {
	PID       int      `json:"pid"`       // of the container's first process
	Container string   `json:"container"` // its ID, which guards against a reused PID
	Dir       string   `json:"dir"`
	Layers    []string `json:"layers"`
	// Workspace, unless it is empty, becomes a part of the overlay. Otherwise it remains a mount.
	Workspace string `json:"workspace,omitempty"`
	// Socket is the container's socket that gets the descriptor of the overlay. It is empty after a restart of the container.
	Socket string `json:"socket,omitempty"`
}

// mountView makes the overlay the container's root.
func mountView(dataDir string, r mountRequest) error {
	namespace, err := openNamespace(r.PID, r.Container)
	if err != nil {
		return err
	}
	defer namespace.Close()

	kept, err := keptMounts(r)
	if err != nil {
		return err
	}
	r.Layers = append(r.Layers, "/") // of the container
	mount := func() error {
		return withOverlay(namespace, dataDir, r, kept, func(overlay, root *os.File) error {
			if err := enter(namespace); err != nil {
				return err
			}
			if r.Socket != "" { // first, because a supervisor that has stopped waiting may have started a step
				if err := sendDescriptor(r.Socket, overlay); err != nil {
					return err
				}
			}
			return replaceRoot(root)
		})
	}

	dir := filepath.Join(dataDir, r.Dir)
	if r.Socket == "" { // the earlier mount has marked its work directory as unusable
		work := filepath.Join(dir, workDir)
		if err := errors.Join(os.RemoveAll(work), os.Mkdir(work, 0o700)); err != nil {
			return err
		}
		return mount()
	}

	if err := prepareRoot(dir, r.PID); err != nil {
		return err
	}
	if r.Workspace == "" {
		err = mount()
	} else {
		err = withWorkspace(filepath.Join(dataDir, r.Workspace), filepath.Join(dir, upperDir, Workspace), mount)
	}
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, mountedFile), nil, 0o644)
}

// keptMounts returns the paths of the mounts that the new root needs. Those on top of them come with them.
func keptMounts(r mountRequest) (paths []string, err error) {
	table, err := os.Open("/proc/" + strconv.Itoa(r.PID) + "/mountinfo")
	if err != nil {
		return nil, err
	}
	defer table.Close()
	mounts, err := mountinfo.GetMountsFromReader(table, nil)
	if err != nil {
		return nil, err
	}

	var replaced []int
	for _, m := range mounts {
		if m.Mountpoint == "/" || m.Mountpoint == Workspace && r.Workspace != "" {
			replaced = append(replaced, m.ID)
		}
	}
	for _, m := range mounts {
		if slices.Contains(replaced, m.Parent) && !slices.Contains(replaced, m.ID) {
			paths = append(paths, m.Mountpoint)
		}
	}
	return paths, nil
}

// prepareRoot checks that a container's root may be replaced, and calls createLayers.
func prepareRoot(dir string, pid int) error {
	root, err := os.Open("/proc/" + strconv.Itoa(pid) + "/root")
	if err != nil {
		return err
	}
	defer root.Close()

	for _, loader := range loaders32 {
		how := &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT}
		if fd, err := unix.Openat2(int(root.Fd()), loader, how); err == nil {
			return errors.Join(errors.New("the image runs 32-bit programs"), unix.Close(fd))
		}
	}

	var stat syscall.Stat_t
	if err := syscall.Fstat(int(root.Fd()), &stat); err != nil {
		return fmt.Errorf("read the container's root: %w", err)
	}
	return createLayers(dir, &stat)
}

// createLayers creates the directories of a new overlay. The upper one gives the new root its owner and mode.
func createLayers(dir string, root *syscall.Stat_t) error {
	upper := filepath.Join(dir, upperDir)
	parent := filepath.Join(upper, filepath.Dir(Workspace))
	return errors.Join(os.Mkdir(filepath.Join(dir, workDir), 0o700), os.MkdirAll(parent, 0o755), os.Chmod(parent, 0o755),
		os.Chown(upper, int(root.Uid), int(root.Gid)), syscall.Chmod(upper, root.Mode&^syscall.S_IFMT))
}

// withWorkspace moves the workspace into the upper layer, calls mount, and moves it back if that fails. The container's
// bind mount follows the directory.
//
// An empty directory takes its place, which lets the container start again. A link would let the job choose the source of
// that bind mount.
func withWorkspace(from, to string, mount func() error) error {
	if err := os.Rename(from, to); err != nil {
		return err
	}
	if err := mount(); err != nil {
		return errors.Join(err, os.Rename(to, from))
	}
	return os.Mkdir(from, 0o755)
}

// withOverlay calls use with the results of assemble, on a thread of its own.
func withOverlay(namespace *os.File, dataDir string, r mountRequest, kept []string, use func(overlay, root *os.File) error) error {
	data, err := cloneMount(dataDir, 0)
	if err != nil {
		return err
	}
	defer data.Close()

	return onOwnThread(func() error {
		overlay, root, err := assemble(namespace, data, r, kept)
		if err != nil {
			return err
		}
		defer overlay.Close()
		defer root.Close()
		return use(overlay, root)
	})
}

// assemble returns two detached mounts: the overlay alone, and the overlay with copies of the kept mounts. All layers must
// be in one namespace, so it works in a copy of the container's, which the job cannot see.
func assemble(namespace, data *os.File, r mountRequest, kept []string) (overlay, root *os.File, err error) {
	if err := enter(namespace); err != nil {
		return nil, nil, err
	}
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return nil, nil, os.NewSyscallError("unshare", err)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return nil, nil, fmt.Errorf("separate the mounts from the container's: %w", err)
	}

	var copies []*os.File
	defer func() {
		for _, mount := range copies {
			_ = mount.Close() // nothing is written
		}
	}()
	for _, path := range kept {
		mount, err := cloneMount(path, unix.AT_RECURSIVE)
		if err != nil {
			return nil, nil, err
		}
		copies = append(copies, mount)
	}

	if err := mountOverlay(data, r); err != nil {
		return nil, nil, err
	}
	for _, mount := range copies {
		if err := attach(mount, overlayMountPoint+mount.Name()); err != nil {
			return nil, nil, err
		}
	}

	if overlay, err = cloneMount(overlayMountPoint, 0); err != nil {
		return nil, nil, err
	}
	if root, err = cloneMount(overlayMountPoint, unix.AT_RECURSIVE); err != nil {
		return nil, nil, errors.Join(err, overlay.Close())
	}
	return overlay, root, nil
}

// mountOverlay mounts the overlay on overlayMountPoint.
func mountOverlay(data *os.File, r mountRequest) error {
	if err := errors.Join(attach(data, dataMountPoint), unix.Chdir(dataMountPoint)); err != nil {
		return err
	}

	options := fmt.Sprintf("lowerdir=%s,upperdir=%s,workdir=%s,%s",
		strings.Join(r.Layers, ":"), filepath.Join(r.Dir, upperDir), filepath.Join(r.Dir, workDir), overlayOptions)
	if err := unix.Mount(overlaySource, overlayMountPoint, "overlay", unix.MS_NODEV, options); err != nil {
		return fmt.Errorf("mount an overlay: %w", err)
	}
	return nil
}
