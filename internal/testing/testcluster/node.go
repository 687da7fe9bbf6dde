package testcluster

import (
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/codepr/narwhal/internal/localcluster"
)

// Node is a localcluster.Node that can have a simulated disk and clock.
type Node struct {
	*localcluster.Node

	Disk *Disk // holds the data directory; nil without Options.Disks
}

// Crash kills the process and its steps, as a host failure would. If the node has a Disk, its boot ID also changes.
func (n *Node) Crash() error {
	if err := n.Node.Crash(); err != nil || n.Disk == nil {
		return err
	}
	return n.reboot()
}

// MountReadOnly makes a directory read-only. Open files and working directories are affected neither by that nor by the
// repair. It requires root.
func MountReadOnly(dir string) (repair func() error, err error) {
	mount, err := unix.OpenTree(unix.AT_FDCWD, dir, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("create a mount of %s: %w", dir, err)
	}
	defer func() { _ = unix.Close(mount) }()

	// The flag is set first, because a later change would not reach the mount namespace of a node with a Disk.
	err = unix.MountSetattr(mount, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY})
	if err == nil {
		err = unix.MoveMount(mount, "", unix.AT_FDCWD, dir, unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_SYMLINKS)
	}
	if err != nil {
		return nil, fmt.Errorf("make %s read-only: %w", dir, err)
	}
	return func() error { return unix.Unmount(dir, unix.MNT_DETACH) }, nil
}
