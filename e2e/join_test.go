package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestJoin checks that a node cannot join with a wrong token, or join a cluster other than its own.
func TestJoin(t *testing.T) {
	t.Parallel()
	ours := cluster(t, testcluster.Options{Nodes: 1, Args: fastFlags})
	theirs := cluster(t, testcluster.Options{Nodes: 1, Args: fastFlags})
	t.Run("wrong token", func(t *testing.T) { wrongToken(t, ours) })
	t.Run("another cluster's token", func(t *testing.T) { foreignToken(t, ours, theirs) })
	t.Run("another cluster's data directory", func(t *testing.T) { foreignDataDir(t, ours, theirs) })
	t.Run("two clusters", func(t *testing.T) { twoClusters(t, ours, theirs) })
}

// wantHealthyAlone checks that a one-node cluster can run builds and lists no other node.
func wantHealthyAlone(t *testing.T, tc *testcluster.Cluster) {
	t.Helper()
	settle(t, tc) // it may have just restarted
	n := tc.Nodes[0]
	c := nodeClient(t, n)
	nodes, err := c.Nodes(deadline(t, waitTimeout))
	must(t, err)
	if len(nodes) != 1 || nodes[0].ID != n.ID || !nodes[0].Leader {
		t.Errorf("the cluster of %s lists the nodes %+v", n.ID, nodes)
	}
	runBuilds(t, c, 2)
}

// wantJoinRejected starts a node that must exit with the given status and message. It must leave no file that a
// later start would treat as a membership.
func wantJoinRejected(t *testing.T, tc *testcluster.Cluster, status int, message string, args ...string) {
	t.Helper()
	n := tc.NewNode(args...)
	must(t, n.Launch())
	wantExit(t, n, status, message)
	if _, err := os.Stat(filepath.Join(n.Dir, "node.json")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a rejected node left node.json behind: %v", err)
	}
}

func wrongToken(t *testing.T, tc *testcluster.Cluster) {
	n := tc.Nodes[0]
	data, err := os.ReadFile(n.JoinToken())
	must(t, err)
	good := strings.TrimSpace(string(data))
	wantJoinRejected(t, tc, 1, "token", "--join", n.ClusterAddr(), "--token", "NWL1-nonsense")
	wantJoinRejected(t, tc, 1, "token", "--join", n.ClusterAddr())
	// The cluster's own token, with one letter of the secret changed.
	last := good[len(good)-2]
	other := byte('a')
	if last == other {
		other = 'b'
	}
	wantJoinRejected(t, tc, 1, "token", "--join", n.ClusterAddr(), "--token", good[:len(good)-2]+string(other)+good[len(good)-1:])
	wantHealthyAlone(t, tc)
}

func foreignToken(t *testing.T, ours, theirs *testcluster.Cluster) {
	wantJoinRejected(t, ours, 78, "wrong cluster", "--join", ours.Nodes[0].ClusterAddr(), "--token-file", theirs.Nodes[0].JoinToken())
	wantHealthyAlone(t, ours)
	wantHealthyAlone(t, theirs)
}

// wantForeignHostRejected starts a node with --join set to a host of another cluster, and expects a rejection. The
// node ignores a host that does not complete the handshake in time. In that case the node is restarted, but only if
// a measured pause of the host explains the timeout.
func wantForeignHostRejected(t *testing.T, n, host *testcluster.Node) {
	t.Helper()
	const hostBudget = time.Second // of the two seconds that the handshake may take
	for ctx := deadline(t, waitTimeout); ; must(t, n.Stop()) {
		from, ignored := len(n.Log()), false
		longestPause := measurePauses(t, host)
		must(t, n.Launch())
		must(t, testcluster.Await(ctx, n.Name+" to be rejected", func(context.Context) (bool, error) {
			ignored = strings.Contains(n.Log()[from:], "continuing without it")
			return ctx.Err() == nil && (ignored || !n.Running()), nil
		}))
		pause := longestPause()
		if !ignored {
			break
		}
		if pause <= hostBudget {
			t.Fatalf("%s ignored its host, which was paused for at most %s", n.Name, pause)
		}
	}
	wantExit(t, n, 78, "wrong cluster")
}

// foreignDataDir restarts a node with its existing data directory, but with the address and the token of another
// cluster.
func foreignDataDir(t *testing.T, ours, theirs *testcluster.Cluster) {
	n := theirs.Nodes[0]
	must(t, n.Stop())
	n.Args = []string{"--join", ours.Nodes[0].ClusterAddr(), "--token-file", ours.Nodes[0].JoinToken()}
	wantForeignHostRejected(t, n, ours.Nodes[0])
	n.Args = nil
	must(t, n.Start(deadline(t, waitTimeout)))
	wantHealthyAlone(t, ours)
	wantHealthyAlone(t, theirs)
}

// twoClusters restarts the nodes of two clusters with --join set to each other: first one at a time, then both at
// once. A node that finds the other running is rejected.
func twoClusters(t *testing.T, ours, theirs *testcluster.Cluster) {
	pair := []*testcluster.Node{ours.Nodes[0], theirs.Nodes[0]}
	for i, n := range pair {
		must(t, n.Stop())
		n.Args = []string{"--join", pair[1-i].ClusterAddr()}
		wantForeignHostRejected(t, n, pair[1-i])
		n.Args = nil
		must(t, n.Start(deadline(t, waitTimeout)))
	}
	before := strings.Count(pair[0].Log()+pair[1].Log(), "wrong cluster")
	for i, n := range pair {
		must(t, n.Stop())
		n.Args = []string{"--join", pair[1-i].ClusterAddr()}
	}
	for _, n := range pair {
		must(t, n.Launch())
	}
	await(t, "one node to reject the other", func(context.Context) (bool, error) {
		logs := pair[0].Log() + pair[1].Log()
		return strings.Count(logs, "wrong cluster") > before, fmt.Errorf("logs:\n%s", logs)
	})
	for _, n := range pair {
		n.Args = nil
		must(t, n.Stop())
		must(t, n.Start(deadline(t, waitTimeout)))
	}
	wantHealthyAlone(t, ours)
	wantHealthyAlone(t, theirs)
}

// TestAddressChange changes the address of one node, and then of all nodes at once. A fourth node must still be able
// to join and run jobs.
func TestAddressChange(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{Args: fastFlags})
	t.Run("one node", func(t *testing.T) {
		n := follower(t, tc)
		must(t, n.Stop())
		must(t, n.Move(testcluster.Loopback()))
		must(t, n.Start(deadline(t, waitTimeout)))
		wantMoved(t, tc, n)
	})
	t.Run("all nodes", func(t *testing.T) {
		for _, n := range tc.Nodes {
			must(t, n.Stop())
		}
		for _, n := range tc.Nodes {
			must(t, n.Move(testcluster.Loopback()))
		}
		for _, n := range tc.Nodes {
			must(t, n.Launch())
		}
		for _, n := range tc.Nodes {
			must(t, n.WaitReady(deadline(t, waitTimeout)))
		}
		wantMoved(t, tc, tc.Nodes...)
	})
	t.Run("fourth node", func(t *testing.T) {
		n, err := tc.Add(deadline(t, waitTimeout), "--label", "planet=mars")
		must(t, err)
		settle(t, tc)
		c, r := nodeClient(t, n), repository(t)
		b := awaitEnd(t, c, trigger(t, c, r, commit(t, r, smallJob+"labels: {planet: mars}\nsteps: [{command: \"true\"}]\n")).ID)
		wantStatus(t, b, fsm.Passed)
		if j := job(t, b, "build"); j.Node != n.ID {
			t.Errorf("a job that only %s can run ran on %s", n.ID, j.Node)
		}
		withOnlyNode(t, tc, n, func() {
			if ran := runBuilds(t, c, 2); !slices.Equal(ran, []fsm.NodeID{n.ID}) {
				t.Errorf("jobs ran on %v, want only %s", ran, n.ID)
			}
		})
	})
}

// wantMoved checks that every node lists the new addresses of the moved nodes, and that each moved node can run a
// job.
func wantMoved(t *testing.T, tc *testcluster.Cluster, moved ...*testcluster.Node) {
	t.Helper()
	settle(t, tc)
	for _, n := range moved {
		for _, observer := range tc.Nodes {
			c := nodeClient(t, observer)
			await(t, observer.Name+" to know the address of "+n.Name, func(ctx context.Context) (bool, error) {
				nodes, err := c.Nodes(ctx)
				ok := slices.ContainsFunc(nodes, func(m api.Node) bool {
					return m.ID == n.ID && m.Addr == n.ClusterAddr() && strings.HasPrefix(m.APIAddr, n.Host+":") && m.Alive
				})
				return ok, errors.Join(err, fmt.Errorf("nodes %+v, want %s at %s", nodes, n.ID, n.ClusterAddr()))
			})
		}
		withOnlyNode(t, tc, n, func() {
			if ran := runBuilds(t, anyNode(t, tc), 1); !slices.Equal(ran, []fsm.NodeID{n.ID}) {
				t.Errorf("jobs ran on %v, want only %s", ran, n.ID)
			}
		})
	}
	if nodes, err := anyNode(t, tc).Nodes(deadline(t, waitTimeout)); err != nil || len(nodes) != len(tc.Nodes) {
		t.Errorf("the cluster has %d nodes (%v), want %d", len(nodes), err, len(tc.Nodes))
	}
}
