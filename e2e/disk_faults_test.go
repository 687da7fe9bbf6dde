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

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestPowerLoss cuts the power to all nodes while builds arrive. Some unsynced writes are lost, but every accepted
// build must still run.
func TestPowerLoss(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{Args: fastFlags, Disks: true})
	c, r := anyNode(t, tc), repository(t)
	sha := commit(t, r, smallJob+"steps: [{command: sleep 0.3}]\n")
	random := seeded(t)
	var all []fsm.BuildID
	for round := range 4 {
		ids := make([]fsm.BuildID, 24)
		var sender errgroup.Group
		for i := range ids {
			sender.Go(func() error {
				key := client.NewKey()
				return testcluster.Await(deadline(t, waitTimeout), "a build to be accepted", func(ctx context.Context) (bool, error) {
					b, err := createBuild(ctx, c, r, sha, key)
					ids[i] = b.ID
					return err == nil, err
				})
			})
		}
		await(t, "builds to be accepted", func(ctx context.Context) (bool, error) {
			s, err := c.Status(ctx)
			return err == nil && s.Builds.Kept >= len(all)+6+2*round, err
		})
		for _, n := range tc.Nodes {
			must(t, n.Crash())
		}
		for _, n := range tc.Nodes {
			lost, err := n.Disk.CutPower(random)
			must(t, err)
			t.Logf("round %d: %s lost %d writes", round+1, n.Name, lost)
		}
		for _, n := range tc.Nodes {
			must(t, n.Launch())
		}
		for _, n := range tc.Nodes {
			must(t, n.WaitReady(deadline(t, waitTimeout)))
		}
		must(t, sender.Wait())
		for _, id := range ids {
			wantStatus(t, awaitEnd(t, c, id), fsm.Passed)
		}
		all = append(all, slices.Sorted(slices.Values(ids))...)
		settle(t, tc)
	}
	wantBuilds(t, tc, all)
	wantAgreement(t, tc)
}

// TestPowerLossDuringJob cuts the power to a node that runs a job, and restarts it at once. Every log line that was
// readable before must still be readable after the node has sealed the log.
func TestPowerLossDuringJob(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{Args: fastFlags, Disks: true})
	n := follower(t, tc)
	g := startGatedBuild(t, tc, n)
	id := fsm.JobID{Build: g.build, Seq: 1}
	firstLog := func() string {
		var text strings.Builder
		must(t, g.client.ReadLog(deadline(t, waitTimeout), id, 1, &text))
		return text.String()
	}
	var before string
	copied := func(context.Context) (bool, error) {
		before = firstLog()
		for _, other := range tc.Nodes {
			files, err := filepath.Glob(filepath.Join(other.Dir, "copies", id.String()+"-1-*"))
			must(t, err)
			for _, path := range files {
				if data, err := os.ReadFile(path); err == nil && strings.Count(string(data), "\n") == strings.Count(before, "\n") {
					return strings.Contains(before, "1 begins"), nil
				}
			}
		}
		return false, errors.New("no node has a complete replica")
	}
	await(t, "the log to be replicated", copied)
	must(t, n.Crash())
	lost, err := n.Disk.CutPower(seeded(t))
	must(t, err)
	t.Logf("%s lost %d writes", n.Name, lost)
	must(t, n.Start(deadline(t, waitTimeout)))
	g.release(t)
	wantStatus(t, awaitEnd(t, g.client, g.build), fsm.Passed)
	await(t, "the first attempt's log to be sealed", func(context.Context) (bool, error) {
		left, err := filepath.Glob(filepath.Join(tc.Nodes[0].Dir, "..", "*", "copies", id.String()+"-1-*"))
		return len(left) == 0, errors.Join(err, fmt.Errorf("remaining replicas: %v", left))
	})
	// Delete the unsealed log now. The node would delete it a minute later.
	if err := os.Remove(filepath.Join(n.Dir, "attempts", id.String()+"-1", "log")); !errors.Is(err, os.ErrNotExist) {
		must(t, err)
	}
	if after := firstLog(); !strings.HasPrefix(after, before) {
		t.Errorf("after the restart the log is\n%swant it to start with\n%s", after, before)
	}
}

// TestSlowDisk slows down every fsync, on the leader and then on a follower. Builds take longer, but nothing else
// may change.
func TestSlowDisk(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{Args: fastFlags, Disks: true})
	for _, tt := range []struct {
		name string
		node func(*testing.T, *testcluster.Cluster) *testcluster.Node
	}{{"leader", leader}, {"follower", follower}} {
		t.Run(tt.name, func(t *testing.T) {
			wantNoElection(t, tc, func(leaderNode *testcluster.Node) (term uint64) {
				n := tt.node(t, tc)
				n.Disk.Slow(400 * time.Millisecond)
				for range 3 {
					runPassingBuild(t, leaderNode)
				}
				n.Disk.Slow(0)
				return runPassingBuild(t, leaderNode)
			})
			settle(t, tc)
			wantAgreement(t, tc)
		})
	}
}

// TestHangingDisk makes the leader's disk stop responding, as a failing disk does. The leader cannot step down by
// itself, but another node must be elected anyway. The old leader can neither report its job's result nor start new
// jobs, so other nodes must run them.
func TestHangingDisk(t *testing.T) {
	t.Parallel()
	tc := cluster(t, testcluster.Options{Args: fastFlags, Disks: true})
	old := leader(t, tc)
	before := runPassingBuild(t, old)
	c, r := nodeClient(t, otherNode(tc, old)), repository(t)
	sha := commit(t, r, smallJob+"steps: [{command: 'true'}]\n")
	g := startGatedBuild(t, tc, old)
	resume := old.Disk.Hang()
	defer resume()
	g.release(t)
	var created api.Build
	key := client.NewKey()
	await(t, "a build to be accepted", func(ctx context.Context) (bool, error) { // requests to the old leader hang
		b, err := createBuild(ctx, c, r, sha, key)
		created = b
		return err == nil, err
	})
	wantStatus(t, awaitEnd(t, c, created.ID), fsm.Passed)
	b := awaitEnd(t, c, g.build)
	wantStatus(t, b, fsm.Passed)
	if a := job(t, b, "build").Attempts; len(a) != 2 || a[0].Cause != fsm.CauseNodeLost || a[1].Node == old.ID {
		t.Errorf("want one attempt lost on the hung node and one on another node: %s", summarize(b))
	}
	await(t, "the other nodes to report the hung disk", func(ctx context.Context) (bool, error) {
		s, err := c.Status(ctx)
		return err == nil && slices.ContainsFunc(s.Members, func(m api.Member) bool { return m.ID == old.ID && m.Hangs }), err
	})
	if out, err := runNarwhal(t, otherNode(tc, old), "", "status"); err != nil ||
		!strings.Contains(out, "on "+old.Name+": no jobs run there until the disk recovers") {
		t.Errorf("narwhal status: %v\n%s", err, out)
	}
	resume()
	await(t, "the old leader to recover", func(context.Context) (bool, error) {
		return strings.Contains(old.Log(), "disk is responding again"), nil
	})
	settle(t, tc)
	withOnlyNode(t, tc, old, func() {
		if after := runPassingBuild(t, old); after == before {
			t.Errorf("no election happened: the term is still %d", after)
		}
	})
	wantAgreement(t, tc)
}
