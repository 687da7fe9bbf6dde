package testcluster

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Run runs a narwhal command. Its error includes the command's output.
func (c *Cluster) Run(ctx context.Context, args ...string) error {
	if out, err := exec.CommandContext(ctx, c.opts.Binary, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("narwhal %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return nil
}

// Rejoin empties the data directory of a stopped node, and starts it as a new member at its old address.
func (n *Node) Rejoin(ctx context.Context, via *Node) error {
	entries, err := os.ReadDir(n.Dir) // the directory itself may be a mount point
	if err != nil {
		return err
	}
	for _, e := range entries {
		if err := os.RemoveAll(filepath.Join(n.Dir, e.Name())); err != nil {
			return err
		}
	}
	n.ID, n.Join = "", via.Node
	return n.Start(ctx)
}
