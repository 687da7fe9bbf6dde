package e2e

import (
	"context"
	"fmt"
	"path/filepath"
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

// TestRecoverRejoin recovers two voters independently. The node of the older generation must exit, and must join the
// newer generation with its identity after `recover --rejoin`.
func TestRecoverRejoin(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{Args: fastFlags})
	for _, n := range tc.Nodes {
		must(t, n.Kill())
	}
	older, newer := tc.Nodes[0], tc.Nodes[1]
	wantRecover := func(n *testcluster.Node, wantCode int, want string, flags ...string) {
		t.Helper()
		stdout, stderr, code := cli(t, nil, append([]string{"recover", "--data-dir", n.Dir}, flags...)...)
		if code != wantCode || !strings.Contains(stdout+stderr, want) {
			t.Fatalf("recover %v: exit status %d, %s%s; want %d and %q", flags, code, stdout, stderr, wantCode, want)
		}
	}
	wantRecover(older, 0, "only voter", "--yes")
	wantRecover(older, 1, "has not met a newer generation", "--rejoin", "--yes")
	wantRecover(newer, 0, "only voter", "--yes")
	wantRecover(newer, 0, "only voter", "--yes") // two recoveries within a second could get the same generation
	must(t, newer.Start(deadline(t, waitTimeout)))
	must(t, nodeClient(t, newer).SetSecret(deadline(t, waitTimeout), "", "KEPT", "value"))
	wantRecover(newer, 1, "stop the node first", "--rejoin", "--yes")

	must(t, older.Launch())
	wantExit(t, older, 78, "recover --rejoin")
	wantRecover(older, 2, "--yes", "--rejoin")
	wantRecover(older, 0, string(older.ID)+" follows generation", "--rejoin", "--yes")
	if setAside, err := filepath.Glob(filepath.Join(older.Dir, "raft.old-*")); err != nil || len(setAside) != 1 {
		t.Errorf("old Raft logs = %q, %v; want one", setAside, err)
	}
	id := older.ID
	must(t, older.Start(deadline(t, waitTimeout)))
	must(t, tc.Nodes[2].Launch())
	awaitRole(t, tc, older, "voter")
	auditLog, err := nodeClient(t, older).Audit(deadline(t, waitTimeout), 0, 200)
	must(t, err)
	if older.ID != id || !slices.ContainsFunc(auditLog.Deeds, func(e fsm.AuditEvent) bool { return e.On == "KEPT" }) {
		t.Errorf("node %s (was %s) has the audit log %+v, want that of the newer generation", older.ID, id, auditLog.Deeds)
	}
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
