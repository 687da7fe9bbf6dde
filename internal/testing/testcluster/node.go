package testcluster

import (
	"syscall"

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

// MountReadOnly makes a directory read-only. Files that are already open stay writable. It requires root.
func MountReadOnly(dir string) (repair func() error, err error) {
	if err := syscall.Mount(dir, dir, "", syscall.MS_BIND, ""); err != nil {
		return nil, err
	}

	repair = func() error { return syscall.Unmount(dir, syscall.MNT_DETACH) }
	return repair, syscall.Mount("", dir, "", syscall.MS_BIND|syscall.MS_REMOUNT|syscall.MS_RDONLY, "")
}
