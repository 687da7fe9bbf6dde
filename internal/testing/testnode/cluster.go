// Package testnode runs clusters of fully wired nodes inside the test process. The nodes use real Raft, gossip, HTTP and
// git on loopback addresses, and run jobs with the process executor.
//
// Use it for scenarios that span several nodes. It needs no narwhal binary, and the race detector sees all nodes. It
// cannot kill, freeze or partition a node, and it bypasses flag parsing; use internal/testing/testcluster for those.
//
// Invariant: all nodes have stopped when the test ends, and the test fails if one of them returned an error.
//
// Start reading at [Start].
package testnode

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/internal/localcluster"
	"github.com/codepr/narwhal/internal/node"
)

// waitTimeout limits every wait. It is far longer than any step should take, because the host may be busy.
const waitTimeout = 3 * time.Minute

// Context returns a context for one request. It expires after a generous timeout, or when the test ends.
func Context(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	t.Cleanup(cancel)
	return ctx
}

// Await polls check until it returns true. After a timeout, it fails the test with the last error that check returned.
func Await(t testing.TB, condition string, check func(context.Context) (bool, error)) {
	t.Helper()
	if err := localcluster.Await(Context(t), condition, check); err != nil {
		t.Fatal(err)
	}
}

// Cluster is a set of nodes in this process. Its methods must be called from the test's goroutine.
type Cluster struct {
	Nodes []*Node
}

// Start starts a cluster of the given size and waits until it is ready. If configure is not nil, it can change each
// node's configuration before the first start. If the test fails, the nodes' logs are printed.
func Start(t testing.TB, size int, configure func(*node.Config)) *Cluster {
	t.Helper()
	dir := t.TempDir()
	c := &Cluster{}
	t.Cleanup(func() { c.cleanup(t) })
	for i := range size {
		name := fmt.Sprintf("n%d", i+1)
		n := &Node{Config: DefaultConfig(name, filepath.Join(dir, name))}
		if i > 0 {
			first := c.Nodes[0].Config
			token, err := os.ReadFile(filepath.Join(first.DataDir, "join-token"))
			if err != nil {
				t.Fatal(err)
			}
			n.Config.Cluster.Join = []string{first.Cluster.Listen}
			n.Config.Cluster.Token = strings.TrimSpace(string(token))
		}
		if configure != nil {
			configure(&n.Config)
		}
		c.Nodes = append(c.Nodes, n)
		n.Start(t)
	}
	c.WaitReady(t)
	return c
}

func (c *Cluster) cleanup(t testing.TB) {
	c.Stop(t)
	if t.Failed() {
		for _, n := range c.Nodes {
			t.Logf("log of %s:\n%s", n.Config.Name, n.Log())
		}
	}
}

// Stop stops all nodes concurrently.
func (c *Cluster) Stop(t testing.TB) {
	t.Helper()
	for _, n := range c.Running() {
		n.cancel()
	}
	for _, n := range c.Nodes {
		n.Stop(t)
	}
}

// Restart starts all nodes after Stop, and waits until the cluster is ready.
func (c *Cluster) Restart(t testing.TB) {
	t.Helper()
	for _, n := range c.Nodes {
		n.launch() // waiting for one node at a time would never reach a quorum
	}
	for _, n := range c.Nodes {
		n.waitUp(t)
	}
	c.WaitReady(t)
}

// Running returns the nodes that are running.
func (c *Cluster) Running() []*Node {
	var nodes []*Node
	for _, n := range c.Nodes {
		if n.Running() {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// Client returns an API client that uses all running nodes.
func (c *Cluster) Client(t testing.TB) *client.Client {
	t.Helper()
	return newClient(t, c.Running()...)
}

// WaitReady waits until the running nodes have one leader and the expected number of voters, and all of them except the
// witnesses accept jobs.
func (c *Cluster) WaitReady(t testing.TB) {
	t.Helper()
	running := c.Running()
	wantWorkers := 0
	for _, n := range running {
		if n.Config.Cluster.Role != cluster.RoleVoterOnly {
			wantWorkers++
		}
	}
	api := c.Client(t)
	Await(t, "the cluster to be ready", func(ctx context.Context) (bool, error) {
		members, err := api.Nodes(ctx)
		if err != nil {
			return false, err
		}
		var voters, workers, leaders int
		for _, m := range members {
			if m.Alive && m.Role == "voter" {
				voters++
			}
			if m.Alive && m.Executor != "" {
				workers++
			}
			if m.Leader {
				leaders++
			}
		}
		ready := voters >= localcluster.Voters(len(running)) && workers >= wantWorkers && leaders == 1
		return ready, fmt.Errorf("%d voters, %d nodes that accept jobs, %d leaders", voters, workers, leaders)
	})
}

// Leader waits until a running node is the leader, and returns it.
func (c *Cluster) Leader(t testing.TB) (leader *Node) {
	t.Helper()
	api := c.Client(t)
	Await(t, "a leader", func(ctx context.Context) (bool, error) {
		members, err := api.Nodes(ctx)
		for _, m := range members {
			for _, n := range c.Running() {
				if m.Leader && m.ID == n.ID {
					leader = n
					return true, nil
				}
			}
		}
		return false, errors.Join(errors.New("no running node is the leader"), err)
	})
	return leader
}
