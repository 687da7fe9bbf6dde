package e2e

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestFailoverWithDefaultTimeouts loses the leader and then a node that runs a job. Most other
// tests lengthen the timeouts; this one sets none.
func TestFailoverWithDefaultTimeouts(t *testing.T) {
	t.Parallel()
	tc := clusterWithDefaultTimeouts(t, testcluster.Options{})
	t.Run("leader", func(t *testing.T) { leaderCrashesDuringJobs(t, tc) })
	t.Run("node", func(t *testing.T) { hostCrashes(t, tc) })
}

// leaderCrashesDuringJobs runs a job on every node and crashes the leader. A new leader must dispatch builds, and
// only the old leader's job may run again.
func leaderCrashesDuringJobs(t *testing.T, tc *testcluster.Cluster) {
	jobs := make(map[*testcluster.Node]gatedBuild)
	for _, n := range tc.Nodes {
		jobs[n] = startGatedBuild(t, tc, n)
	}
	old := leader(t, tc)
	must(t, old.Crash())

	c, r := anyNode(t, tc), repository(t)
	next := trigger(t, c, r, commit(t, r, smallJob+"steps: [{command: echo after the election}]\n"))
	wantStatus(t, awaitEnd(t, c, next.ID), fsm.Passed)

	must(t, old.Start(deadline(t, waitTimeout)))
	for n, g := range jobs {
		g.release(t)
		if n == old {
			g.wantSecondAttempt(t, old)
			continue
		}
		b := awaitEnd(t, c, g.build)
		wantStatus(t, b, fsm.Passed)
		if len(job(t, b, "build").Attempts) != 1 || g.ran.count(t, "1 ends") != 1 {
			t.Errorf("want one attempt on %s; the step wrote %q: %s", n.Name, g.ran.lines(t), summarize(b))
		}
	}
	settle(t, tc)
}
