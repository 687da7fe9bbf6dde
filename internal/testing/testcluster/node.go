package testcluster

import (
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
