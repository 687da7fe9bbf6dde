package cluster

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/internal/testing/needs"
)

// virtualConfig returns a node configuration with an in-memory network and the default timeouts.
func virtualConfig(t *testing.T, network *Memory, ip string, join ...*node) Config {
	cfg := Config{
		DataDir: filepath.Join(t.TempDir(), ip), Bind: ":9898", Network: network.Host(ip), Offer: NodeInfo{Name: ip},
		DeadVoterAfter: 30 * time.Second,
	}
	for _, n := range join {
		cfg.Join, cfg.Token = append(cfg.Join, hostOf(n.Addr())+":9898"), n.Token()
	}
	return cfg
}

// newTestNetwork returns an in-memory network for one test. memberlist's goroutines outlive their node by up to one
// probe, and virtual time stops when the test returns, so the cleanup waits for them.
func newTestNetwork(t *testing.T) *Memory {
	t.Cleanup(func() { time.Sleep(time.Minute) })
	return NewMemory()
}

func virtualNodes(t *testing.T, network *Memory, count int) []*node {
	nodes := []*node{start(t, virtualConfig(t, network, "10.0.0.1"))}
	for i := 2; i <= count; i++ {
		nodes = append(nodes, start(t, virtualConfig(t, network, fmt.Sprintf("10.0.0.%d", i), nodes[0])))
	}
	nodes[0].waitForVoters(voterTarget(count, 5), time.Minute)
	for _, n := range nodes { // gossip about a join can miss a node until the next full exchange
		n.waitFor("all members", time.Minute, func(s Snapshot) bool { return len(s.Members) == count })
	}
	return nodes
}

func without(nodes []*node, excluded ...*node) []*node {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return slices.Contains(excluded, n) })
}

// terms returns the number of leaders in each term.
func terms(nodes []*node) map[uint64]int {
	out := map[uint64]int{}
	for _, n := range nodes {
		n.leaderCalls.mu.Lock()
		for _, term := range n.leaderCalls.terms {
			out[term]++
		}
		n.leaderCalls.mu.Unlock()
	}
	return out
}

func TestVirtualFiveNodes(t *testing.T) {
	needs.Time(t)
	synctest.Test(t, func(t *testing.T) {
		network := newTestNetwork(t)
		nodes := virtualNodes(t, network, 5)
		first := waitForLeader(t, time.Minute, nodes...)
		first.mustApply("one")

		time.Sleep(10 * time.Minute)
		if got := terms(nodes); len(got) != 1 {
			t.Errorf("ten idle minutes: terms %v, want one", got)
		}

		// The leader's host fails.
		network.Partition(func(from, _ string) bool { return from == hostOf(first.Addr()) })
		failedAt := time.Now()
		rest := without(nodes, first)
		for _, n := range rest {
			n.waitFor("another leader", time.Minute, func(s Snapshot) bool { return s.HasLeader && s.Leader.ID != first.nodeID })
		}
		if took := time.Since(failedAt); took > 10*time.Second {
			t.Errorf("electing a new leader took %s", took)
		}
		second := waitForLeader(t, time.Minute, rest...)
		second.mustApply("two")
		if _, _, err := first.Apply(t.Context(), []byte("lost")); err == nil {
			t.Error("the old leader applied an entry without a majority")
		}
		second.waitFor("a spare to replace the dead voter", 2*time.Minute, func(Snapshot) bool {
			v := second.voters()
			return len(v) == 3 && !slices.Contains(v, first.nodeID)
		})

		// The old leader returns with a stale log and learns that it is no longer a voter.
		network.Partition(nil)
		first.waitFor("the new leader", time.Minute, func(s Snapshot) bool { return s.HasLeader && s.Leader.ID == second.nodeID })
		first.waitFor("its removal", time.Minute, func(Snapshot) bool { return !first.HasLog() })
		second.mustApply("three")
		for term, n := range terms(nodes) {
			if n > 1 {
				t.Errorf("term %d had %d leaders", term, n)
			}
		}
	})
}

// TestVirtualFastFailover kills the leader's process. A single election must produce a new leader before Raft's
// timeout.
func TestVirtualFastFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newTestNetwork(t)
		nodes := virtualNodes(t, network, 5)
		first := waitForLeader(t, time.Minute, nodes...)
		first.mustApply("one")
		time.Sleep(time.Second) // let the followers learn of the commit
		term := first.raft.Load().CurrentTerm()

		network.Crash(hostOf(first.Addr()))
		failedAt := time.Now()
		rest := without(nodes, first)
		second := waitForNewLeader(t, rest, first.nodeID)
		if took := time.Since(failedAt); took >= first.Cluster.cfg.HeartbeatTimeout {
			t.Errorf("failover took %s, want less than Raft's timeout of %s", took, first.Cluster.cfg.HeartbeatTimeout)
		}
		if got := second.raft.Load().CurrentTerm(); got != term+1 {
			t.Errorf("new leader has term %d, want one more than %d", got, term)
		}
		second.mustApply("two")
	})
}

// TestVirtualNonVotersLearnNewLeaderAtOnce checks that a non-voter does not depend on gossip, which can miss a node, to
// learn the new leader. The network has no latency, so no gossip round takes place between the election and the check.
func TestVirtualNonVotersLearnNewLeaderAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newTestNetwork(t)
		nodes := virtualNodes(t, network, 5)
		first := waitForLeader(t, time.Minute, nodes...)
		time.Sleep(time.Second) // let the followers learn of the last promotion
		rest := without(nodes, first)
		voters := slices.DeleteFunc(slices.Clone(rest), func(n *node) bool { return !n.HasLog() })
		if len(voters) != 2 {
			t.Fatalf("%d of the leader's 4 peers have the Raft log, want 2", len(voters))
		}

		network.Crash(hostOf(first.Addr()))
		second := waitForNewLeader(t, voters, first.nodeID)
		synctest.Wait()
		for _, n := range without(rest, voters...) {
			if s, _ := n.Watch(); !s.HasLeader || s.Leader.ID != second.nodeID {
				t.Errorf("non-voter %s sees %s, want leader %s", n.nodeID, describe(s), second.nodeID)
			}
		}
	})
}

// TestVirtualFastFailoverSkipsLaggingVoter makes the first candidate miss the last committed entry. It gets no
// votes, and the second candidate still wins before Raft's timeout.
func TestVirtualFastFailoverSkipsLaggingVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newTestNetwork(t)
		nodes := virtualNodes(t, network, 3)
		first := waitForLeader(t, time.Minute, nodes...)
		rest := without(nodes, first)
		slices.SortFunc(rest, func(a, b *node) int { return strings.Compare(a.nodeID, b.nodeID) })
		time.Sleep(time.Second)

		leaderIP, laggingIP := hostOf(first.Addr()), hostOf(rest[0].Addr())
		network.DropWrites(func(from, to string) bool { return from == leaderIP && to == laggingIP })
		first.mustApply("newest")
		network.Crash(leaderIP)
		failedAt := time.Now()
		second := waitForNewLeader(t, rest, first.nodeID)
		if took := time.Since(failedAt); second != rest[1] || took >= first.Cluster.cfg.HeartbeatTimeout {
			t.Errorf("%s became leader after %s, want %s within Raft's timeout of %s", second.nodeID, took,
				rest[1].nodeID, first.Cluster.cfg.HeartbeatTimeout)
		}
	})
}

// TestVirtualVerifyLeader checks that VerifyLeader blocks until a new leader has applied the entries committed
// before its term.
func TestVirtualVerifyLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newTestNetwork(t)
		nodes := virtualNodes(t, network, 3)
		first := waitForLeader(t, time.Minute, nodes...)
		rest := without(nodes, first)
		gate := make(chan struct{})
		for _, n := range rest {
			n.journal.mu.Lock()
			n.journal.gate = gate
			n.journal.mu.Unlock()
		}
		first.mustApply("accepted")
		time.Sleep(time.Second) // let the followers learn of the commit
		network.Crash(hostOf(first.Addr()))
		second := waitForNewLeader(t, rest, first.nodeID)
		if _, err := second.leadership.await(t.Context()); err != nil { // other nodes may learn of the new leader first
			t.Fatal(err)
		}

		verified := make(chan error, 1)
		var wg sync.WaitGroup
		wg.Go(func() { verified <- second.VerifyLeader(t.Context()) })
		time.Sleep(time.Second)
		select {
		case err := <-verified:
			t.Errorf("VerifyLeader returned before a committed entry was applied: %v", err)
			verified <- err
		default:
		}
		close(gate)
		wg.Wait()
		if err := <-verified; err != nil || !slices.Equal(second.journal.all(), []string{"accepted"}) {
			t.Errorf("VerifyLeader = %v with entries %q", err, second.journal.all())
		}
		first.mustNotVerify(t)
	})
}

func (n *node) mustNotVerify(t *testing.T) {
	t.Helper()
	if err := n.VerifyLeader(t.Context()); err == nil {
		t.Errorf("VerifyLeader succeeded on %s, which is not the leader", n.nodeID)
	}
}

// TestVirtualClosedConnectionsKeepLeader checks that closing a live leader's connections causes no election.
func TestVirtualClosedConnectionsKeepLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newTestNetwork(t)
		nodes := virtualNodes(t, network, 3)
		leader := waitForLeader(t, time.Minute, nodes...)
		for range 10 {
			network.CloseConns(hostOf(leader.Addr()))
			leader.mustApply("on")
			time.Sleep(time.Second)
		}
		if got := terms(nodes); len(got) != 1 {
			t.Errorf("terms %v, want one", got)
		}
	})
}

// TestVirtualSevenNodes loses two of five voters at once, including the leader.
func TestVirtualSevenNodes(t *testing.T) {
	needs.Time(t)
	synctest.Test(t, func(t *testing.T) {
		network := newTestNetwork(t)
		nodes := virtualNodes(t, network, 7)
		leader := waitForLeader(t, time.Minute, nodes...)
		dead := []*node{leader}
		for _, n := range without(nodes, leader) {
			if len(dead) < 2 && slices.Contains(leader.voters(), n.nodeID) {
				dead = append(dead, n)
			}
		}
		leader.mustApply("one")
		cut := []string{hostOf(dead[0].Addr()), hostOf(dead[1].Addr())}
		network.Partition(func(from, _ string) bool { return slices.Contains(cut, from) })
		rest := without(nodes, dead...)
		next := waitForNewLeader(t, rest, leader.nodeID)
		next.mustApply("two")
		next.waitFor("healthy voters only", 5*time.Minute, func(Snapshot) bool {
			v := next.voters()
			return len(v) == 3 && !slices.Contains(v, dead[0].nodeID) && !slices.Contains(v, dead[1].nodeID)
		})
		for _, n := range rest {
			n.waitFor("the leader", time.Minute, func(s Snapshot) bool { return s.HasLeader && s.Leader.ID == next.nodeID })
		}
	})
}

// TestVirtualSpareThatNeverCatchesUp checks that a second spare replaces a dead voter if the first spare cannot
// store entries.
func TestVirtualSpareThatNeverCatchesUp(t *testing.T) {
	needs.Time(t)
	synctest.Test(t, func(t *testing.T) {
		network := newTestNetwork(t)
		nodes := virtualNodes(t, network, 5)
		leader := waitForLeader(t, time.Minute, nodes...)
		voters := leader.voters()
		dead := nodes[slices.IndexFunc(nodes, func(n *node) bool { return n != leader && slices.Contains(voters, n.nodeID) })]
		network.Partition(func(from, _ string) bool { return from == hostOf(dead.Addr()) })
		var chosen *node
		leader.waitFor("a spare to be added", 2*time.Minute, func(Snapshot) bool {
			for _, s := range leader.Stats().Servers {
				if !s.Voter {
					chosen = nodes[slices.IndexFunc(nodes, func(n *node) bool { return n.nodeID == s.ID })]
				}
			}
			return chosen != nil
		})
		chosen.waitFor("its first entries", time.Minute, func(Snapshot) bool { return chosen.Stats().HasLog })
		if err := chosen.store.bolt.BoltStore.Close(); err != nil { // all further writes fail
			t.Fatal(err)
		}
		leader.mustApply("one too many")
		leader.waitFor("the other spare to become a voter", 10*time.Minute, func(Snapshot) bool {
			v := leader.voters()
			return len(v) == 3 && !slices.Contains(v, dead.nodeID) && !slices.Contains(v, chosen.nodeID)
		})
	})
}

func TestVirtualNewAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newTestNetwork(t)
		nodes := virtualNodes(t, network, 3)
		leader := waitForLeader(t, time.Minute, nodes...)
		stopped := without(nodes, leader)[0]
		if err := stopped.stop(); err != nil {
			t.Fatal(err)
		}
		leader.mustApply("while it was away")
		cfg := stopped.cfg
		cfg.Network, cfg.Join = network.Host("10.0.7.7"), nil // it finds the others through peers.json
		restarted := start(t, cfg)
		restarted.waitFor("the missed entry", time.Minute, func(Snapshot) bool { return len(restarted.journal.all()) == 1 })
		leader.waitFor("the new address", time.Minute, func(Snapshot) bool {
			m, ok := leader.members.member(restarted.nodeID)
			return ok && m.State == Alive && m.Addr == "10.0.7.7:9898"
		})
		if got := terms(append(nodes, restarted)); len(got) != 1 {
			t.Errorf("a new address caused elections: %v", got)
		}
	})
}

func TestVirtualPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newTestNetwork(t)
		nodes := virtualNodes(t, network, 5)
		old := waitForLeader(t, time.Minute, nodes...)
		var voters []*node
		for _, n := range nodes {
			if n != old && slices.Contains(old.voters(), n.nodeID) {
				voters = append(voters, n)
			}
		}
		spare := without(nodes, append(voters, old)...)[0]
		// Partition the old leader and a node without a Raft log from the majority, for longer than gossip remembers
		// dead members.
		minority := []string{hostOf(old.Addr()), hostOf(spare.Addr())}
		network.Partition(func(from, to string) bool { return slices.Contains(minority, from) != slices.Contains(minority, to) })
		next := waitForNewLeader(t, voters, old.nodeID)
		next.mustApply("of the majority")
		if _, _, err := old.Apply(t.Context(), []byte("of the minority")); !errors.Is(err, ErrNotLeader) &&
			!errors.Is(err, ErrUncertain) {
			t.Errorf("apply in the minority: %v", err)
		}
		time.Sleep(5 * time.Minute)
		network.Partition(nil)
		for _, n := range nodes {
			n.waitFor("all five nodes", 2*time.Minute, func(s Snapshot) bool {
				alive := 0
				for _, m := range s.Members {
					if m.State == Alive {
						alive++
					}
				}
				return alive == 5 && s.HasLeader
			})
		}
		leader := waitForLeader(t, time.Minute, nodes...)
		leader.mustApply("healed")
		leader.waitFor("three voters", 2*time.Minute, func(Snapshot) bool { return len(leader.voters()) == 3 })
		for _, n := range nodes {
			if slices.Contains(n.journal.all(), "of the minority") {
				t.Errorf("%s applied an entry that had no quorum", n.nodeID)
			}
		}
		for term, n := range terms(nodes) {
			if n > 1 {
				t.Errorf("term %d had %d leaders", term, n)
			}
		}
	})
}

func waitForNewLeader(t *testing.T, nodes []*node, oldID string) *node {
	t.Helper()
	for _, n := range nodes {
		n.waitFor("another leader", time.Minute, func(s Snapshot) bool { return s.HasLeader && s.Leader.ID != oldID })
	}
	return waitForLeader(t, time.Minute, nodes...)
}

func TestVirtualTwoClustersStayApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newTestNetwork(t)
		a := start(t, virtualConfig(t, network, "10.0.0.1"))
		x := start(t, virtualConfig(t, network, "10.0.1.1"))
		waitForLeader(t, time.Minute, a).mustApply("a")
		waitForLeader(t, time.Minute, x).mustApply("x")
		// Simulate an operator's mistake: point each running cluster at the other.
		for range 3 {
			if n, err := a.gossip.list.Join([]string{"10.0.1.1:9898"}); n != 0 || err == nil ||
				!strings.Contains(err.Error(), "wrong cluster") {
				t.Errorf("gossip with another cluster: %d, %v", n, err)
			}
			if n, _ := x.gossip.list.Join([]string{"10.0.0.1:9898"}); n != 0 {
				t.Error("gossip joined another cluster")
			}
		}
		time.Sleep(5 * time.Minute)
		for _, n := range []*node{a, x} {
			if len(n.Members()) != 1 || len(n.journal.all()) != 1 || len(n.voters()) != 1 {
				t.Errorf("%s: %s, %q", n.nodeID, describe(snapshotOf(n.Watch())), n.journal.all())
			}
			n.mustApply("on")
		}
	})
}

func snapshotOf(s Snapshot, _ <-chan struct{}) Snapshot { return s }

func TestVirtualJoinersNeverBootstrap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newTestNetwork(t)
		secret := token{secret: make([]byte, secretSize)}.String()
		results := make(chan error, 2)
		var wg sync.WaitGroup
		defer wg.Wait()
		for _, pair := range [][2]string{{"10.0.0.1", "10.0.0.2"}, {"10.0.0.2", "10.0.0.1"}} {
			cfg := virtualConfig(t, network, pair[0])
			cfg.Join, cfg.Token = []string{pair[1] + ":9898"}, secret
			n := open(t, cfg)
			defer n.Close()
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			wg.Go(func() { results <- n.Join(ctx) })
		}
		for range 2 {
			if err := <-results; err == nil || errors.Is(err, ErrWrongCluster) {
				t.Errorf("two empty nodes joining each other: Join = %v, want a timeout", err)
			}
		}
	})
}

func TestVirtualLostMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newTestNetwork(t)
		nodes := virtualNodes(t, network, 3)
		leader := waitForLeader(t, time.Minute, nodes...)
		rest := without(nodes, leader)
		for _, n := range rest {
			if err := n.stop(); err != nil {
				t.Fatal(err)
			}
		}
		leader.waitFor("no leader", time.Minute, func(s Snapshot) bool { return !s.HasLeader })
		time.Sleep(time.Hour)
		if s := leader.Stats(); !strings.Contains(s.Tolerance, "no majority") {
			t.Errorf("tolerance: %q", s.Tolerance)
		}
		restarted := start(t, rest[0].cfg)
		waitForLeader(t, time.Minute, leader, restarted).mustApply("on")
	})
}

func TestVirtualLeaderWorkFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newTestNetwork(t)
		nodes := virtualNodes(t, network, 3)
		old := waitForLeader(t, time.Minute, nodes...)
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		ended := make(chan error, 1)
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() {
			ended <- old.WhileLeader(ctx, func(context.Context, uint64) error { return errors.New("disk full") })
		})
		waitForNewLeader(t, nodes, old.nodeID)
		cancel()
		if err := <-ended; err == nil {
			t.Error("WhileLeader returned without an error")
		}
	})
}
