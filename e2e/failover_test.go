package e2e

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lab"
)

// TestFailoverWithDefaultTimeouts loses the leader and then a node that runs a job. Most other
// tests lengthen the timeouts; this one sets none.
func TestFailoverWithDefaultTimeouts(t *testing.T) {
	t.Parallel()
	l := clusterWithDefaultTimeouts(t, lab.Options{})
	t.Run("leader", func(t *testing.T) { leaderDiesBesideAJob(t, l) })
	t.Run("node", func(t *testing.T) { machineDies(t, l) })
}

// leaderDiesBesideAJob checks that a new leader dispatches builds and that a job on a follower
// is not disturbed.
func leaderDiesBesideAJob(t *testing.T, l *lab.Lab) {
	worker := follower(t, l)
	h := hold(t, l, worker)
	old := leader(t, l)
	if old == worker {
		t.Fatalf("leadership moved to %s although no node had failed", worker.Name)
	}
	must(t, old.Crash())

	c, r := anyNode(t, l), repository(t)
	next := trigger(t, c, r, commit(t, r, small+"steps: [{command: echo after the election}]\n"))
	wantStatus(t, ended(t, c, next.ID), fsm.Passed)

	h.release(t)
	b := ended(t, c, h.build)
	wantStatus(t, b, fsm.Passed)
	if len(job(t, b, "build").Attempts) != 1 || h.ran.count(t, "1 ends") != 1 {
		t.Errorf("want one attempt that ran to its end; the step wrote %q: %s", h.ran.lines(t), outline(b))
	}
	must(t, old.Start(deadline(t, patience)))
	settle(t, l)
}
