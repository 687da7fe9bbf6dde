package testcluster

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/supervise"
)

// Leftovers lists the step processes that are still running, and the files in attempt directories other than the log
// and the journal. It is meant for an idle cluster with the process executor, where the list should be empty.
func (c *Cluster) Leftovers() (leftovers []string, err error) {
	procs, err := supervise.Processes()
	if err != nil {
		return nil, err
	}
	for _, n := range c.Processes() {
		for _, p := range procs {
			if n.Owns(p) {
				leftovers = append(leftovers, fmt.Sprintf("process %d of %s", p.Pid, n.Name))
			}
		}
		files, err := filepath.Glob(filepath.Join(n.Dir, "attempts", "*", "*"))
		if err != nil {
			return nil, err
		}
		for _, file := range files {
			if base := filepath.Base(file); base != "log" && base != "journal" {
				leftovers = append(leftovers, file)
			}
		}
	}
	return leftovers, nil
}

// Diverged returns the number of voters whose state differs from the leader's.
func (c *Cluster) Diverged(ctx context.Context) (int, error) {
	var leader *Node
	err := Await(ctx, "a leader", func(ctx context.Context) (ok bool, err error) {
		leader, err = c.Leader(ctx)
		return err == nil, err
	})
	if err != nil {
		return 0, err
	}
	leaderClient, err := leader.Client()
	if err != nil {
		return 0, err
	}
	nodes, err := leaderClient.Nodes(ctx)
	if err != nil {
		return 0, err
	}
	var others []*client.Client
	for _, m := range nodes {
		n := c.local.NodeByID(m.ID)
		if m.Role != "voter" || n == nil || n == leader.Node {
			continue
		}
		c, err := n.Client()
		if err != nil {
			return 0, err
		}
		others = append(others, c)
	}
	return Diverged(ctx, leaderClient, others)
}
