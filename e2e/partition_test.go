package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestPartitions isolates one of three nodes.
func TestPartitions(t *testing.T) {
	t.Parallel()
	runNetworkFaults(t, []networkFault{
		{"isolated leader", isolatedLeader},
		{"job finishes while isolated", finishWhileIsolated},
		{"isolated exclusive job", isolatedExclusiveJob},
	})
}

// TestUnreliableNetwork drops packets in one direction, at intervals or at random, and delays them.
func TestUnreliableNetwork(t *testing.T) {
	t.Parallel()
	runNetworkFaults(t, []networkFault{
		{"follower receives nothing", followerReceivesNothing},
		{"leader receives from one follower", leaderReceivesFromOneFollower},
		{"flapping link", flappingLink},
		{"10 percent packet loss", func(t *testing.T, tc *testcluster.Cluster) { packetLoss(t, tc, 0.1) }},
		{"30 percent packet loss", func(t *testing.T, tc *testcluster.Cluster) { packetLoss(t, tc, 0.3) }},
		{"0 to 40 ms delay", func(t *testing.T, tc *testcluster.Cluster) {
			networkDelay(t, tc, 20*time.Millisecond, 20*time.Millisecond)
		}},
		{"200 ms round trip", func(t *testing.T, tc *testcluster.Cluster) { networkDelay(t, tc, 100*time.Millisecond, 0) }},
	})
}

type networkFault struct {
	name string
	run  func(*testing.T, *testcluster.Cluster)
}

// runNetworkFaults runs the faults in order on three nodes that each have a network namespace.
// It stops at the first failure, which may leave the network cut.
func runNetworkFaults(t *testing.T, faults []networkFault) {
	needs.Packages(t, "network")
	network, err := testcluster.NewNetwork(deadline(t, waitTimeout), 3)
	must(t, err)
	t.Cleanup(func() {
		if err := network.Close(); err != nil {
			t.Error(err)
		}
	})
	tc := cluster(t, testcluster.Options{Args: fastFlags, Network: network})
	for _, fault := range faults {
		if !t.Run(fault.name, func(t *testing.T) {
			fault.run(t, tc)
			heal(t, tc)
			settle(t, tc)
			wantBuilds(t, tc, buildsAtLeader(t, tc))
		}) {
			return
		}
	}
}

func heal(t *testing.T, tc *testcluster.Cluster) {
	t.Helper()
	must(t, tc.Heal(deadline(t, waitTimeout)))
}

// awaitNewLeader waits until a node other than old is the leader, and returns it.
func awaitNewLeader(t *testing.T, tc *testcluster.Cluster, old *testcluster.Node) (next *testcluster.Node) {
	t.Helper()
	await(t, "a new leader", func(ctx context.Context) (bool, error) {
		for _, n := range tc.Nodes {
			if n == old {
				continue
			}
			s, err := nodeClient(t, n).Status(ctx)
			if err != nil || s.Leader == nil || s.Leader.ID != n.ID {
				continue
			}
			next = n
			return true, nil
		}
		return false, errors.New("no other node is the leader")
	})
	return next
}

// runPassingBuild creates a build through n, checks that it passes, and returns the Raft term in which it ended.
func runPassingBuild(t *testing.T, n *testcluster.Node) (term uint64) {
	t.Helper()
	c, r := nodeClient(t, n), repository(t)
	b := awaitEnd(t, c, trigger(t, c, r, commit(t, r, smallJob+"steps: [{command: \"true\"}]\n")).ID)
	wantStatus(t, b, fsm.Passed)
	timeline, err := c.Timeline(deadline(t, waitTimeout), b.ID)
	must(t, err)
	return timeline.Moments[len(timeline.Moments)-1].Term
}

// isolatedLeader cuts off the leader. The majority must keep working. The old leader must reject writes with
// no_leader and still serve reads. Its job is retried elsewhere, and the first attempt keeps running until the
// partition heals.
func isolatedLeader(t *testing.T, tc *testcluster.Cluster) {
	old := leader(t, tc)
	g := startGatedBuild(t, tc, old)
	must(t, tc.Isolate(deadline(t, waitTimeout), old))
	next := awaitNewLeader(t, tc, old)
	runPassingBuild(t, next)

	isolated, r := nodeClient(t, old), repository(t)
	sha := commit(t, r, smallJob+"steps: [{command: \"true\"}]\n")
	await(t, "the old leader to step down", func(ctx context.Context) (bool, error) {
		s, err := isolated.Status(ctx)
		return err == nil && s.Leader == nil, fmt.Errorf("%+v, %w", s.Leader, err)
	})
	b, err := createBuild(deadline(t, waitTimeout), isolated, r, sha, client.NewKey())
	var p *api.Problem
	if !errors.As(err, &p) || p.Status != http.StatusServiceUnavailable || p.Code != api.CodeNoLeader {
		t.Errorf("a write in the minority: build %d, %v; want 503 no_leader", b.ID, err)
	}
	if b, err := isolated.Build(deadline(t, waitTimeout), g.build); err != nil || b.ID != g.build {
		t.Errorf("a read in the minority: %v", err)
	}
	g.awaitAttempt(t, 2)
	pid := g.awaitAttempt(t, 1)
	if processExited(t, pid) {
		t.Error("the job on the isolated node has stopped")
	}
	heal(t, tc)
	await(t, "the superseded attempt to be stopped", func(context.Context) (bool, error) { return processExited(t, pid), nil })
	g.release(t)
	again := gatedBuild{client: nodeClient(t, next), build: g.build, ran: g.ran}
	again.wantSecondAttempt(t, old)
}

// finishWhileIsolated lets a job finish on a briefly isolated node. The result must be reported after the partition
// heals.
func finishWhileIsolated(t *testing.T, tc *testcluster.Cluster) {
	n := follower(t, tc)
	g := startGatedBuild(t, tc, n)
	must(t, tc.Isolate(deadline(t, waitTimeout), n))
	g.release(t)
	await(t, "the job to end", func(context.Context) (bool, error) { return g.ran.count(t, "1 ends") == 1, nil })
	heal(t, tc)
	b := awaitEnd(t, nodeClient(t, leader(t, tc)), g.build)
	wantStatus(t, b, fsm.Passed)
	if a := job(t, b, "build").Attempts; len(a) != 1 {
		t.Errorf("the job took %d attempts: %s", len(a), summarize(b))
	}
}

// isolatedExclusiveJob isolates the node of a job with on_node_loss: fail. The job must end with node_lost and must
// not run again.
func isolatedExclusiveJob(t *testing.T, tc *testcluster.Cluster) {
	n := follower(t, tc)
	c, r, ran := nodeClient(t, leader(t, tc)), repository(t), newLedger(t)
	sha := commit(t, r, smallJob+"on_node_loss: fail\n"+ran.file("steps: [{command: 'echo begins >> LEDGER; sleep 300'}]\n"))
	var b api.Build
	withOnlyNode(t, tc, n, func() {
		b = trigger(t, c, r, sha)
		await(t, "the job to start", func(context.Context) (bool, error) { return ran.count(t, "begins") == 1, nil })
	})
	must(t, tc.Isolate(deadline(t, waitTimeout), n))
	b = awaitEnd(t, c, b.ID) // not leader(): it may ask the isolated node, which has no leader
	wantStatus(t, b, fsm.Errored)
	if j := job(t, b, "build"); j.Cause != fsm.CauseNodeLost || len(j.Attempts) != 1 {
		t.Errorf("want one attempt, lost with its node: %s", summarize(b))
	}
	heal(t, tc)
	runPassingBuild(t, n)
	if got := ran.lines(t); !slices.Equal(got, []string{"begins"}) {
		t.Errorf("its step wrote %q", got)
	}
}

// followerReceivesNothing drops all packets to a follower, but none from it. The follower must not cause an
// election.
func followerReceivesNothing(t *testing.T, tc *testcluster.Cluster) {
	wantNoElection(t, tc, func(leaderNode *testcluster.Node) (term uint64) {
		defer heal(t, tc)
		victim := follower(t, tc)
		for _, n := range tc.Nodes {
			if n != victim {
				must(t, tc.Drop(deadline(t, waitTimeout), n, victim))
			}
		}
		return keepBuilding(t, leaderNode)
	})
}

// leaderReceivesFromOneFollower drops the packets from one of the two followers to the leader, which must stay
// leader.
func leaderReceivesFromOneFollower(t *testing.T, tc *testcluster.Cluster) {
	wantNoElection(t, tc, func(leaderNode *testcluster.Node) (term uint64) {
		defer heal(t, tc)
		must(t, tc.Drop(deadline(t, waitTimeout), follower(t, tc), leaderNode))
		return keepBuilding(t, leaderNode)
	})
}

// wantNoElection checks that a fault causes no election. The fault function returns the term of a build that passed
// during the fault. If there is an election and a measured pause was long enough for the leader's lease to expire,
// the result is inconclusive and the fault is repeated.
func wantNoElection(t *testing.T, tc *testcluster.Cluster, fault func(leaderNode *testcluster.Node) (term uint64)) {
	t.Helper()
	const (
		lease = testHeartbeat / 2 // counted from the last Raft heartbeat
		beat  = testHeartbeat / 5 // the longest interval between Raft heartbeats
	)
	for range 3 {
		longestPause := measurePauses(t, tc.Nodes...)
		leaderNode := leader(t, tc)
		before := runPassingBuild(t, leaderNode)
		after := fault(leaderNode)
		pause := longestPause()
		if after == before {
			return
		}
		if beat+pause <= lease {
			t.Fatalf("the term went from %d to %d, and no node was paused for more than %s", before, after, pause)
		}
		t.Logf("the term went from %d to %d after a pause of %s", before, after, pause)
		settle(t, tc)
	}
	t.Error("each of three runs had an election and a pause longer than the leader's lease")
}

// keepBuilding runs passing builds for several election timeouts, and returns the term of the last.
func keepBuilding(t *testing.T, n *testcluster.Node) (term uint64) {
	t.Helper()
	for end := time.Now().Add(8 * testHeartbeat); time.Now().Before(end) && !t.Failed(); {
		term = runPassingBuild(t, n)
	}
	return term
}

// flappingLink repeatedly isolates and reconnects a follower. No build may fail, and there may be at most two
// elections.
func flappingLink(t *testing.T, tc *testcluster.Cluster) {
	leaderNode, n := leader(t, tc), follower(t, tc)
	before := runPassingBuild(t, leaderNode)
	for range 5 {
		must(t, tc.Isolate(deadline(t, waitTimeout), n))
		time.Sleep(testHeartbeat * 4 / 3) // longer than an election timeout
		heal(t, tc)
		runPassingBuild(t, leaderNode)
	}
	if after := runPassingBuild(t, leaderNode); after > before+2 {
		t.Errorf("the term went from %d to %d during five partitions", before, after)
	}
}

// packetLoss creates builds while packets are dropped at random, and checks that each ends once. Nodes may be
// declared lost, so a job may have a second attempt, but no attempt may run twice.
func packetLoss(t *testing.T, tc *testcluster.Cluster, fraction float64) {
	r, ran := repository(t), newLedger(t)
	sha := commit(t, r, smallJob+ran.file("steps: [{command: 'echo $NARWHAL_BUILD $NARWHAL_ATTEMPT >> LEDGER'}]\n"))
	c := anyNode(t, tc)
	must(t, tc.DropRandom(deadline(t, waitTimeout), fraction))
	ids := make([]fsm.BuildID, 20)
	must(t, createAll(deadline(t, waitTimeout), c, r, sha, ids))
	if unique := slices.Compact(slices.Sorted(slices.Values(ids))); len(unique) != len(ids) {
		t.Errorf("two requests returned the same build: %v", ids)
	}
	for _, id := range ids {
		b := awaitEnd(t, c, id)
		if j := job(t, b, "build"); j.Cause != fsm.CauseNodeLost || len(j.Attempts) != 2 { // unless quarantined
			wantStatus(t, b, fsm.Passed)
		}
		for _, a := range job(t, b, "build").Attempts {
			if n := ran.count(t, fmt.Sprintf("%d %d", id, a.N)); n > 1 || n == 0 && a.Status == fsm.Passed {
				t.Errorf("attempt %d of build %d ran %d times: %s", a.N, id, n, summarize(b))
			}
		}
	}
}

// networkDelay delays the packets between nodes. Builds must pass, and there must be no election.
func networkDelay(t *testing.T, tc *testcluster.Cluster, delay, jitter time.Duration) {
	wantNoElection(t, tc, func(*testcluster.Node) (term uint64) {
		defer heal(t, tc)
		other := follower(t, tc)
		must(t, tc.Delay(deadline(t, waitTimeout), delay, jitter))
		start := time.Now()
		for range 3 {
			term = runPassingBuild(t, other)
		}
		if took := time.Since(start); took < 3*2*(delay-jitter) {
			t.Errorf("three builds took only %s: the delay had no effect", took)
		}
		return term
	})
}
