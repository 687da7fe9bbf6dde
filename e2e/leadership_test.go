package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestLeaderChange stops, freezes and kills the leader's process while its host stays up.
func TestLeaderChange(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{Args: []string{"--suspect-after", "2s", "--cpu", "2", "--memory", "2Gi", "--stop-grace", "1s"}})
	t.Run("SIGTERM", func(t *testing.T) { leadershipTransfer(t, tc) })
	t.Run("SIGSTOP", func(t *testing.T) { frozenLeader(t, tc) })
	t.Run("SIGKILL", func(t *testing.T) { fastFailover(t, tc) })
}

// leadershipTransfer stops the leader gracefully. It must transfer leadership before it exits, and a job on another
// node must be unaffected.
func leadershipTransfer(t *testing.T, tc *testcluster.Cluster) {
	old, other := leader(t, tc), follower(t, tc)
	g := startGatedBuild(t, tc, other)
	before, stopTime := fastFailovers(tc), time.Now()
	must(t, old.Stop())
	exitTime := time.Now()
	if err := old.Exit(); err != nil {
		t.Errorf("the leader exited with %v", err)
	}
	next := leader(t, tc)
	// Without a transfer, the new leader would need either the election timeout or a fast failover.
	if at := awaitLeaderSince(t, next, stopTime); at.After(exitTime.Add(testHeartbeat/2)) || fastFailovers(tc) > before {
		t.Errorf("%s became leader %s after %s exited: want a transfer, not an election", next.Name, at.Sub(exitTime), old.Name)
	}
	g.release(t)
	b := awaitEnd(t, g.client, g.build)
	wantStatus(t, b, fsm.Passed)
	if a := job(t, b, "build").Attempts; len(a) != 1 {
		t.Errorf("a job on another node took %d attempts: %s", len(a), summarize(b))
	}
	must(t, old.Start(deadline(t, waitTimeout)))
	settle(t, tc)
}

// fastFailover kills the leader. Another voter must detect that the process is gone and start an election without
// waiting for Raft's timeout. A job on another node must be unaffected.
func fastFailover(t *testing.T, tc *testcluster.Cluster) {
	old, other := leader(t, tc), follower(t, tc)
	g := startGatedBuild(t, tc, other)
	before := fastFailovers(tc)
	must(t, old.Kill())
	next := leader(t, tc)
	if fastFailovers(tc) == before { // may grow by two: the second candidate steps in if the first is slow
		t.Errorf("no fast failover was logged; the new leader is %s: %s", next.Name, next.Log())
	}
	g.release(t)
	b := awaitEnd(t, g.client, g.build)
	wantStatus(t, b, fsm.Passed)
	if a := job(t, b, "build").Attempts; len(a) != 1 {
		t.Errorf("a job on another node took %d attempts: %s", len(a), summarize(b))
	}
	must(t, old.Start(deadline(t, waitTimeout)))
	settle(t, tc)
}

// fastFailovers counts the elections that nodes started because they found the leader's process gone.
func fastFailovers(tc *testcluster.Cluster) (times int) {
	for _, n := range tc.Nodes {
		times += strings.Count(n.Log(), "leader process exited; starting an election")
	}
	return times
}

// awaitLeaderSince waits until n logs that it became leader after the given time, and returns the time of that log
// line.
func awaitLeaderSince(t *testing.T, n *testcluster.Node, after time.Time) (at time.Time) {
	t.Helper()
	await(t, n.Name+" to log that it is the leader", func(context.Context) (bool, error) {
		for line := range strings.Lines(n.Log()) {
			if !strings.Contains(line, `msg="this node leads"`) {
				continue
			}
			field, _, _ := strings.Cut(strings.TrimPrefix(line, "time="), " ")
			logTime, err := time.Parse(time.RFC3339Nano, field)
			if err != nil {
				return false, err
			}
			if logTime.After(after) {
				at = logTime
				return true, nil
			}
		}
		return false, nil
	})
	return at
}

// frozenLeader freezes the leader until another node is elected and its job runs elsewhere, and then resumes it. For
// a moment it still believes that it is the leader, and it has a stale result that must be ignored.
func frozenLeader(t *testing.T, tc *testcluster.Cluster) {
	old := leader(t, tc)
	g := startGatedBuild(t, tc, old)
	must(t, old.Signal(syscall.SIGSTOP))
	others := slices.DeleteFunc(slices.Clone(tc.Nodes), func(n *testcluster.Node) bool { return n == old })
	c := nodeClient(t, others[0])
	g.awaitAttempt(t, 2)
	r, ran := repository(t), newLedger(t)
	sha := commit(t, r, ran.file(smallJob+"steps: [{command: echo run >> LEDGER}]\n"))
	wantStatus(t, awaitEnd(t, c, trigger(t, c, r, sha).ID), fsm.Passed)
	before := allBuilds(t, c)

	// The first attempt's step also finishes before its node resumes, so both attempts have a result.
	g.release(t)
	await(t, "both steps to end", func(context.Context) (bool, error) {
		return g.ran.count(t, "1 ends") == 1 && g.ran.count(t, "2 ends") == 1, fmt.Errorf("steps wrote %q", g.ran.lines(t))
	})
	must(t, old.Signal(syscall.SIGCONT))
	// Send it a request at once, while it may still believe that it is the leader.
	oldClient := nodeClient(t, old)
	created := trigger(t, oldClient, r, sha)
	wantStatus(t, awaitEnd(t, oldClient, created.ID), fsm.Passed)
	if n := ran.count(t, "run"); n != 2 {
		t.Errorf("the steps of two builds ran %d times", n)
	}
	b := awaitEnd(t, g.client, g.build)
	wantStatus(t, b, fsm.Passed)
	if a := job(t, b, "build").Attempts; len(a) != 2 || a[0].Cause != fsm.CauseNodeLost || a[0].Node != old.ID ||
		a[1].Node == old.ID || a[1].Status != fsm.Passed {
		t.Errorf("want the second attempt's result to count: %s", summarize(b))
	}
	settle(t, tc)
	wantBuilds(t, tc, append(before, created.ID))
}
