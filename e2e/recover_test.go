package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// roleOf returns a node's Raft role as listed in nodes: voter, nonvoter or none.
func roleOf(nodes []api.Node, id fsm.NodeID) string {
	at := slices.IndexFunc(nodes, func(n api.Node) bool { return n.ID == id })
	if at < 0 {
		return "unknown"
	}
	return nodes[at].Role
}

// awaitRole waits until the cluster lists n with the given role.
func awaitRole(t *testing.T, tc *testcluster.Cluster, n *testcluster.Node, role string) {
	t.Helper()
	c := anyNode(t, tc)
	await(t, n.Name+" to be "+role, func(ctx context.Context) (bool, error) {
		nodes, err := c.Nodes(ctx)
		if err != nil {
			return false, err
		}
		got := roleOf(nodes, n.ID)
		return got == role, fmt.Errorf("role = %s", got)
	})
}

// TestRecoverFromQuorumLoss permanently loses two of three voters and recovers the cluster from the third. Earlier
// builds must remain, and the node without a Raft log must reconnect. A lost voter that returns with its old data
// directory must rejoin and vote again.
func TestRecoverFromQuorumLoss(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{Nodes: 4, Args: fastFlags})
	r, c := repository(t), anyNode(t, tc)
	sha := commit(t, r, smallJob+"steps: [{command: \"true\"}]\n")
	before := awaitEnd(t, c, trigger(t, c, r, sha).ID)
	wantStatus(t, before, fsm.Passed)
	nodes, err := c.Nodes(deadline(t, waitTimeout))
	must(t, err)
	var voters []*testcluster.Node
	var nonVoter *testcluster.Node
	for _, n := range tc.Nodes {
		if roleOf(nodes, n.ID) == "voter" {
			voters = append(voters, n)
		} else {
			nonVoter = n
		}
	}
	if len(voters) != 3 || nonVoter == nil {
		t.Fatalf("%d of 4 nodes are voters, want 3", len(voters))
	}
	for _, n := range tc.Nodes {
		must(t, n.Kill())
	}
	survivor, lost := voters[0], voters[1]
	if _, stderr, code := cli(t, nil, "recover", "--data-dir", survivor.Dir); code != 2 || !strings.Contains(stderr, "--yes") {
		t.Errorf("without --yes: exit status %d, %s", code, stderr)
	}
	if _, stderr, code := cli(t, nil, "recover", "--data-dir", nonVoter.Dir, "--yes"); code != 1 ||
		!strings.Contains(stderr, "has no Raft log") {
		t.Errorf("on a node without a Raft log: exit status %d, %s", code, stderr)
	}
	stdout, stderr, code := cli(t, nil, "recover", "--data-dir", survivor.Dir, "--yes")
	if code != 0 || !strings.Contains(stdout, string(survivor.ID)+" is the only voter") {
		t.Fatalf("recover: exit status %d, %s%s", code, stdout, stderr)
	}
	must(t, survivor.Start(deadline(t, waitTimeout)))
	must(t, nonVoter.Start(deadline(t, waitTimeout)))
	settle(t, tc)
	c = nodeClient(t, nonVoter)
	b, err := c.Build(deadline(t, waitTimeout), before.ID)
	must(t, err)
	wantStatus(t, b, fsm.Passed)
	withOnlyNode(t, tc, nonVoter, func() { runBuilds(t, c, 1) })
	must(t, lost.Launch())
	awaitRole(t, tc, lost, "voter")
}

// TestVoterIsReplaced checks that another node is promoted when a voter stays down, and that the old voter can
// rejoin with its old data directory.
func TestVoterIsReplaced(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{Nodes: 4, Args: fastFlags})
	nodes, err := anyNode(t, tc).Nodes(deadline(t, waitTimeout))
	must(t, err)
	leaderNode := leader(t, tc)
	var dead, next *testcluster.Node
	for _, n := range tc.Nodes {
		switch {
		case roleOf(nodes, n.ID) != "voter":
			next = n
		case n != leaderNode:
			dead = n
		}
	}
	if dead == nil || next == nil {
		t.Fatalf("nodes = %+v", nodes)
	}
	must(t, dead.Kill())
	awaitRole(t, tc, next, "voter")
	must(t, dead.Start(deadline(t, waitTimeout)))
	settle(t, tc)
	withOnlyNode(t, tc, dead, func() { runBuilds(t, anyNode(t, tc), 1) })
	must(t, leader(t, tc).Kill()) // the quorum now depends on the new voter
	runBuilds(t, anyNode(t, tc), 1)
}
