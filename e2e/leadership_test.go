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

// TestLeadershipMoves takes leadership from a node that lives on.
func TestLeaderChange(t *testing.T) {
	t.Parallel()
	l := cluster(t, testcluster.Options{Args: []string{"--suspect-after", "2s", "--cpu", "2", "--memory", "2Gi", "--stop-grace", "1s"}})
	t.Run("SIGTERM", func(t *testing.T) { leadershipTransfer(t, l) })
	t.Run("SIGSTOP", func(t *testing.T) { frozenLeader(t, l) })
	t.Run("SIGKILL", func(t *testing.T) { fastFailover(t, l) })
}

// handsOver ends the leader as an operator would: another leads before its
// process has ended, and a job elsewhere does not notice.
func leadershipTransfer(t *testing.T, l *testcluster.Lab) {
	old, other := leader(t, l), follower(t, l)
	h := startGatedBuild(t, l, other)
	before, stopTime := fastFailovers(l), time.Now()
	must(t, old.Stop())
	exitTime := time.Now()
	if err := old.Exit(); err != nil {
		t.Errorf("the leader's process ended with %v", err)
	}
	next := leader(t, l)
	// An election would take its timeout from then on, unless somebody sees that the leader is gone.
	if at := awaitLeaderSince(t, next, stopTime); at.After(exitTime.Add(testHeartbeat/2)) || fastFailovers(l) > before {
		t.Errorf("%s leads %s after the end of %s: it was elected, not handed over", next.Name, at.Sub(exitTime), old.Name)
	}
	h.release(t)
	b := awaitEnd(t, h.client, h.build)
	wantStatus(t, b, fsm.Passed)
	if a := job(t, b, "build").Attempts; len(a) != 1 {
		t.Errorf("a job on another node took %d attempts: %s", len(a), summarize(b))
	}
	must(t, old.Start(deadline(t, waitTimeout)))
	settle(t, l)
}

// succeeded kills the leader: another voter sees that its process is gone and stands for
// election without waiting for Raft's timeout, and a job elsewhere does not notice.
func fastFailover(t *testing.T, l *testcluster.Lab) {
	old, other := leader(t, l), follower(t, l)
	h := startGatedBuild(t, l, other)
	before := fastFailovers(l)
	must(t, old.Kill())
	next := leader(t, l)
	if fastFailovers(l) == before { // the second in line stands too where the first is slow
		t.Errorf("nobody saw it, and %s leads: %s", next.Name, next.Log())
	}
	h.release(t)
	b := awaitEnd(t, h.client, h.build)
	wantStatus(t, b, fsm.Passed)
	if a := job(t, b, "build").Attempts; len(a) != 1 {
		t.Errorf("a job on another node took %d attempts: %s", len(a), summarize(b))
	}
	must(t, old.Start(deadline(t, waitTimeout)))
	settle(t, l)
}

// stood counts how often a node has stood for election since it saw that the leader is gone.
func fastFailovers(l *testcluster.Lab) (times int) {
	for _, n := range l.Nodes {
		times += strings.Count(n.Log(), "the leader's process is gone, standing for election")
	}
	return times
}

// leads is when a node began to lead after a moment, by its log.
func awaitLeaderSince(t *testing.T, n *testcluster.Node, after time.Time) (at time.Time) {
	t.Helper()
	await(t, n.Name+" to say that it leads", func(context.Context) (bool, error) {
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

// deposed stops the leader's process for so long that another leads and its job
// runs elsewhere, and lets it go on: it believes to lead for a moment, and has a
// result that nobody wants.
func frozenLeader(t *testing.T, l *testcluster.Lab) {
	old := leader(t, l)
	h := startGatedBuild(t, l, old)
	must(t, old.Signal(syscall.SIGSTOP))
	others := slices.DeleteFunc(slices.Clone(l.Nodes), func(n *testcluster.Node) bool { return n == old })
	c := nodeClient(t, others[0])
	h.awaitAttempt(t, 2)
	r, ran := repository(t), newLedger(t)
	sha := commit(t, r, ran.file(smallJob+"steps: [{command: echo run >> LEDGER}]\n"))
	wantStatus(t, awaitEnd(t, c, trigger(t, c, r, sha).ID), fsm.Passed)
	before := allBuilds(t, c)

	// The first step ends too, before its node goes on: both have a result then.
	h.release(t)
	await(t, "both steps to end", func(context.Context) (bool, error) {
		return h.ran.count(t, "1 ends") == 1 && h.ran.count(t, "2 ends") == 1, fmt.Errorf("they have written %q", h.ran.lines(t))
	})
	must(t, old.Signal(syscall.SIGCONT))
	// It is asked at once, while it may not know yet.
	oldClient := nodeClient(t, old)
	created := trigger(t, oldClient, r, sha)
	wantStatus(t, awaitEnd(t, oldClient, created.ID), fsm.Passed)
	if n := ran.count(t, "run"); n != 2 {
		t.Errorf("two builds have run their step %d times", n)
	}
	b := awaitEnd(t, h.client, h.build)
	wantStatus(t, b, fsm.Passed)
	if a := job(t, b, "build").Attempts; len(a) != 2 || a[0].Cause != fsm.CauseNodeLost || a[0].Node != old.ID || a[1].Node == old.ID || a[1].Status != fsm.Passed {
		t.Errorf("want the second attempt's result to count: %s", summarize(b))
	}
	settle(t, l)
	wantBuilds(t, l, append(before, created.ID))
}
