package testcluster

import (
	"context"

	"github.com/codepr/narwhal/internal/localcluster"
)

// Node is a localcluster.Node that can have a simulated disk and clock.
type Node struct {
	*localcluster.Node

	Token string // copy of the embedded node's API token, so that a composite literal can set it
	Disk  *Disk  // holds the data directory; nil without Options.Disks
}

// Start launches the process and waits until its API responds.
func (n *Node) Start(ctx context.Context) error {
	if err := n.Launch(); err != nil {
		return err
	}
	return n.WaitReady(ctx)
}

// WaitReady waits until the API of a launched process responds.
func (n *Node) WaitReady(ctx context.Context) error {
	err := n.Node.WaitReady(ctx)
	n.Token = n.Node.Token
	return err
}

// Crash kills the process and its steps, as a host failure would. If the node has a Disk, its boot ID also changes.
func (n *Node) Crash() error {
	if err := n.Node.Crash(); err != nil || n.Disk == nil {
		return err
	}
	return n.reboot()
}
