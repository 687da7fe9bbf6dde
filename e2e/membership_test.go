package e2e

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestDrainAndLeave drains and resumes a node, and then makes nodes leave until one remains.
func TestDrainAndLeave(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{Args: fastFlags})
	t.Run("drain", func(t *testing.T) { drain(t, tc) })
	t.Run("deadline", func(t *testing.T) { drainWithDeadline(t, tc) })
	t.Run("leave", func(t *testing.T) { leave(t, tc) })
}

// runBuilds runs n builds that must pass, and returns the nodes that ran their jobs.
func runBuilds(t *testing.T, c *client.Client, n int) []fsm.NodeID {
	t.Helper()
	r := repository(t)
	sha := commit(t, r, smallJob+"steps: [{command: \"true\"}]\n")
	ids := make([]fsm.BuildID, n)
	must(t, createAll(deadline(t, waitTimeout), c, r, sha, ids))
	var nodes []fsm.NodeID
	for _, id := range ids {
		b := awaitEnd(t, c, id)
		wantStatus(t, b, fsm.Passed)
		for _, j := range b.Jobs {
			nodes = append(nodes, j.Node)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(nodes)))
}

func drain(t *testing.T, tc *testcluster.Cluster) {
	n, c := follower(t, tc), anyNode(t, tc)
	g := startGatedBuild(t, tc, n)
	node, err := c.Drain(deadline(t, waitTimeout), n.Name)
	must(t, err)
	if !node.Drained || node.Jobs != 1 {
		t.Errorf("drained node = %+v, want it drained with one job", node)
	}
	if ran := runBuilds(t, c, 9); slices.Contains(ran, n.ID) {
		t.Errorf("drained node %s got new jobs", n.ID)
	}
	g.release(t)
	b := awaitEnd(t, c, g.build)
	wantStatus(t, b, fsm.Passed)
	if a := job(t, b, "build").Attempts; len(a) != 1 || a[0].Node != n.ID {
		t.Errorf("the running job did not finish on the drained node: %s", summarize(b))
	}
	node, err = c.Resume(deadline(t, waitTimeout), n.Name)
	must(t, err)
	if node.Drained {
		t.Errorf("resumed node = %+v", node)
	}
	withOnlyNode(t, tc, n, func() {
		if ran := runBuilds(t, c, 1); !slices.Equal(ran, []fsm.NodeID{n.ID}) {
			t.Errorf("jobs ran on %v, want the resumed node %s", ran, n.ID)
		}
	})
}

// drainWithDeadline drains a node with a deadline, and kills the leader before it expires. The next leader must stop
// the node's job and run it on another node, where it passes.
func drainWithDeadline(t *testing.T, tc *testcluster.Cluster) {
	n, leaderNode := follower(t, tc), leader(t, tc)
	r, c := repository(t), nodeClient(t, n)
	ran := newLedger(t)
	sha := commit(t, r, smallJob+ran.file("steps: [{command: 'echo ran >> LEDGER; [ $(wc -l < LEDGER) -gt 1 ] || sleep 600'}]\n"))
	var b api.Build
	withOnlyNode(t, tc, n, func() {
		b = trigger(t, c, r, sha)
		await(t, "the job to run", func(context.Context) (bool, error) { return ran.count(t, "ran") == 1, nil })
	})
	node, err := c.DrainWithin(deadline(t, waitTimeout), n.Name, 3*time.Second)
	must(t, err)
	if !node.Drained || time.Until(node.DrainUntil) > 3*time.Second || node.Jobs != 1 {
		t.Errorf("drained node = %+v", node)
	}
	must(t, leaderNode.Kill())
	b = awaitEnd(t, c, b.ID)
	wantStatus(t, b, fsm.Passed)
	attempts := job(t, b, "build").Attempts
	if len(attempts) != 2 || attempts[0].Node != n.ID || attempts[0].Status != fsm.Canceled ||
		!strings.Contains(attempts[0].Reason, "reached its drain deadline") || attempts[1].Node == n.ID {
		t.Errorf("want one attempt canceled by the drain and one on another node: %s", summarize(b))
	}
	if got := ran.count(t, "ran"); got != 2 {
		t.Errorf("the step ran %d times", got)
	}
	_, err = c.Resume(deadline(t, waitTimeout), n.Name)
	must(t, err)
	must(t, leaderNode.Start(deadline(t, waitTimeout)))
	settle(t, tc)
}

// leave removes a follower and then the leader from the cluster.
func leave(t *testing.T, tc *testcluster.Cluster) {
	for _, pick := range []func(*testing.T, *testcluster.Cluster) *testcluster.Node{follower, leader} {
		n := pick(t, tc)
		start := time.Now()
		left, err := nodeClient(t, n).Leave(deadline(t, waitTimeout))
		must(t, err)
		t.Logf("%s left in %s", n.Name, time.Since(start).Round(time.Millisecond))
		if !left.Left || left.Node != n.ID {
			t.Errorf("leave response = %+v", left)
		}
		if err := n.WaitExit(deadline(t, waitTimeout)); err != nil {
			t.Errorf("the node that left exited with %v", err)
		}
		settle(t, tc)
		c := anyNode(t, tc)
		await(t, "the node to be removed", func(ctx context.Context) (bool, error) {
			nodes, err := c.Nodes(ctx)
			known := slices.ContainsFunc(nodes, func(m api.Node) bool { return m.ID == n.ID && (m.Alive || m.Role != "none") })
			return err == nil && !known, errors.Join(err, fmt.Errorf("nodes %+v", nodes))
		})
		if ran := runBuilds(t, c, 4); slices.Contains(ran, n.ID) {
			t.Errorf("%s got jobs after it left", n.Name)
		}
		must(t, n.Launch())
		wantExit(t, n, 78, "left its cluster")
	}
	last := tc.Nodes[slices.IndexFunc(tc.Nodes, (*testcluster.Node).Running)]
	var p *api.Problem
	if _, err := nodeClient(t, last).Leave(deadline(t, waitTimeout)); !errors.As(err, &p) || p.Status != 409 {
		t.Errorf("leave on the last node: error = %v, want 409", err)
	}
	runBuilds(t, nodeClient(t, last), 1)
}

// wantExit checks that a node exits with the given status and that its log contains message.
func wantExit(t *testing.T, n *testcluster.Node, status int, message string) {
	t.Helper()
	err := n.WaitExit(deadline(t, waitTimeout))
	if n.Running() {
		must(t, n.Abort()) // makes it log what it is waiting for
	}
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.ExitCode() != status {
		t.Errorf("%s exited with %v, want exit status %d; its log:\n%s", n.Name, err, status, n.Log())
	}
	if !strings.Contains(n.Log(), message) {
		t.Errorf("%s did not log %q; its log:\n%s", n.Name, message, n.Log())
	}
}

// TestWitness checks that two nodes and a witness keep working when one of the two nodes crashes.
func TestWitness(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{Nodes: 2, Args: fastFlags})
	witness, err := tc.Add(deadline(t, waitTimeout), "--voter-only")
	must(t, err)
	settle(t, tc) // with three voters
	for round := range 2 {
		c := anyNode(t, tc)
		if ran := runBuilds(t, c, 6); slices.Contains(ran, witness.ID) {
			t.Errorf("round %d: the witness ran jobs", round)
		}
		if round == 0 {
			victim := tc.Nodes[0]
			must(t, victim.Crash())
			leader(t, tc)
		}
	}
	// The witness serves the API like any other node, including logs from other nodes.
	c := caughtUpClient(t, witness, 1)
	page, err := c.Builds(deadline(t, waitTimeout), client.Filter{Limit: 1})
	must(t, err)
	if text := logText(t, c, fsm.JobID{Build: page.Builds[0].ID, Seq: 1}); !strings.Contains(text, "attempt") {
		t.Errorf("the witness returned the log %q", text)
	}
	must(t, tc.Nodes[0].Start(deadline(t, waitTimeout)))
	settle(t, tc)
}
