package cluster

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/testing/needs"
)

// restoredCluster stops a cluster of three nodes and restores the first from a backup that lacks the last entry.
func restoredCluster(t *testing.T) []*node { return restoredAfterGeneration(t, 1) }

// restoredAfterGeneration is like restoredCluster, with a new generation that is higher than the given one.
func restoredAfterGeneration(t *testing.T, generation uint64) []*node {
	nodes := virtualNodes(t, newTestNetwork(t), 3)
	leader := waitForLeader(t, time.Minute, nodes...)
	leader.mustApply("saved")
	saved := saveState(t, leader)
	saved.Keys.Generation = generation
	leader.mustApply("discarded")
	for _, n := range nodes {
		if err := n.stop(); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := Restore(nodes[0].cfg, saved, testLog(t)); err != nil {
		t.Fatal(err)
	}
	return nodes
}

// wantRejoined starts the former voters, and checks that they become voters of the restored cluster under their old IDs.
func wantRejoined(t *testing.T, restored *node, former []*node) {
	t.Helper()
	waitForLeader(t, time.Minute, restored).mustApply("new")
	var rejoined []*node
	for _, n := range former {
		rejoined = append(rejoined, start(t, n.cfg))
		if old, _ := filepath.Glob(filepath.Join(n.cfg.DataDir, "raft.old-*", storeFile)); len(old) != 1 {
			t.Errorf("old Raft logs of %s: %q, want one", n.cfg.Offer.Name, old)
		}
	}
	restored.waitForVoters(3, time.Minute)
	for i, n := range rejoined {
		n.waitFor("the new log", time.Minute, func(Snapshot) bool {
			return slices.Equal(n.journal.all(), []string{"saved", "new"})
		})
		if n.nodeID != former[i].nodeID {
			t.Errorf("node %s rejoined as %s", former[i].nodeID, n.nodeID)
		}
	}
}

func TestVirtualRejoinAfterRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := restoredCluster(t)
		if _, err := Rejoin(nodes[1].cfg.DataDir, testLog(t)); err == nil {
			t.Error("Rejoin dropped the log of a node that knows no newer generation")
		}
		restored := start(t, nodes[0].cfg)
		for _, n := range nodes[1:] {
			wantExit(t, ErrRejoining, start(t, n.cfg))
		}
		wantRejoined(t, restored, nodes[1:])
	})
}

// TestVirtualOldGenerationAcceptedWrites lets the former voters accept a write after the restore. They must keep their
// logs until the operator decides.
func TestVirtualOldGenerationAcceptedWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := restoredCluster(t)
		time.Sleep(time.Minute)
		old := []*node{start(t, nodes[1].cfg), start(t, nodes[2].cfg)}
		waitForLeader(t, time.Minute, old...).mustApply("accepted by the old generation")
		restored := start(t, nodes[0].cfg)
		for _, n := range old {
			wantExit(t, ErrSuperseded, n)
			if _, err := Rejoin(n.cfg.DataDir, testLog(t)); err != nil {
				t.Fatal(err)
			}
		}
		wantRejoined(t, restored, old)
	})
}

func TestVirtualRestartKeepsWritesThatCannotBeDated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := restoredAfterGeneration(t, uint64(time.Now().AddDate(200, 0, 0).Unix()))
		old := []*node{start(t, nodes[1].cfg), start(t, nodes[2].cfg)}
		waitForLeader(t, time.Minute, old...).mustApply("accepted by the old generation")
		if err := old[1].stop(); err != nil {
			t.Fatal(err)
		}
		start(t, nodes[0].cfg)

		wantExit(t, ErrSuperseded, old[0])
		for _, n := range old {
			wantExit(t, ErrSuperseded, start(t, n.cfg))
		}
	})
}

func TestVirtualRestoresOfOneBackupGetDifferentGenerations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, saved := range []uint64{1, uint64(time.Now().AddDate(1, 0, 0).Unix())} {
			first := nextGeneration(saved)
			time.Sleep(time.Hour)

			if second := nextGeneration(saved); first <= saved || second <= first {
				t.Errorf("generation %d was restored as %d, and then as %d", saved, first, second)
			}
		}
	})
}

func TestVirtualEntryFromAWrongClockDoesNotPreventRejoining(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := waitForLeader(t, time.Minute, virtualNodes(t, newTestNetwork(t), 1)...)
		generation := uint64(n.startedAt.Unix()) + 1
		n.mustApply("dated an hour ahead")
		time.Sleep(time.Second)

		var entry *raft.Log
		for index := n.raft.Load().LastIndex(); entry == nil || entry.Type != raft.LogCommand; index-- {
			entry = new(raft.Log)
			if err := n.store.cache.GetLog(index, entry); err != nil {
				t.Fatal(err)
			}

			entry.AppendedAt = entry.AppendedAt.Add(time.Hour)
			if err := n.store.cache.StoreLog(entry); err != nil {
				t.Fatal(err)
			}
		}

		for startIndex, want := range map[uint64]bool{entry.Index: false, entry.Index - 1: true} {
			if conflict, err := n.generationConflict(generation, startIndex); err != nil || (conflict != "") != want {
				t.Errorf("entry %d, start at %d: conflict %q, error %v", entry.Index, startIndex, conflict, err)
			}
		}

		n.store.writtenAt = generationTime(generation + 1)
		if conflict, err := n.generationConflict(generation, entry.Index); err != nil || conflict == "" {
			t.Errorf("a log that was written after the recovery has no conflict; error %v", err)
		}
	})
}

// withoutGossip makes a stopped node forget the other members' addresses. Only Raft still has some.
func withoutGossip(t *testing.T, n *node) Config {
	t.Helper()
	if err := os.Remove(filepath.Join(n.cfg.DataDir, peersFile)); err != nil {
		t.Fatal(err)
	}
	cfg := n.cfg
	cfg.Join = nil
	return cfg
}

// startWriter starts a node that writes an entry as soon as it leads, as a real leader does.
func startWriter(t *testing.T, cfg Config) *node {
	n := start(t, cfg)
	go func() {
		_ = n.WhileLeader(t.Context(), func(ctx context.Context, _ uint64) error {
			_, _, err := n.Apply(ctx, []byte("written by the old generation"))
			return err
		})
	}()
	return n
}

func wantExit(t *testing.T, want error, nodes ...*node) {
	t.Helper()
	for _, n := range nodes {
		if err := n.waitForExit(); !errors.Is(err, want) {
			t.Fatalf("node %s stopped with %v, want %v", n.cfg.Offer.Name, err, want)
		}
	}
}

// Gossip can take seconds to find the restored node. A Raft handshake with it must be enough.
func TestVirtualRaftHandshakeRevealsGeneration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := restoredCluster(t)
		restored := start(t, nodes[0].cfg)
		time.Sleep(time.Minute)
		wantExit(t, ErrRejoining, startWriter(t, withoutGossip(t, nodes[1])), startWriter(t, withoutGossip(t, nodes[2])))
		for _, n := range nodes[1:] {
			n.cfg.Join = []string{restored.Addr().String()}
		}
		wantRejoined(t, restored, nodes[1:])
	})
}

// slowDials delays the connections to one address.
type slowDials struct {
	Network
	addr  string
	delay time.Duration
}

func (s slowDials) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if addr == s.addr && !backoff.Sleep(ctx, s.delay) {
		return nil, ctx.Err()
	}
	return s.Network.Dial(ctx, addr)
}

// The restored node responds later than the former voters can hold an election, and Raft does not dial it.
func TestVirtualFormerVotersWaitForSlowRestoredNode(t *testing.T) {
	needs.Time(t)
	for _, size := range []int{2, 4} { // one and three voters
		synctest.Test(t, func(t *testing.T) {
			nodes := virtualNodes(t, newTestNetwork(t), size)
			leader := waitForLeader(t, time.Minute, nodes...)
			leader.mustApply("saved")
			time.Sleep(time.Minute)
			saved := saveState(t, leader)
			runner := nodes[slices.IndexFunc(nodes, func(n *node) bool { return !slices.Contains(leader.voters(), n.nodeID) })]
			for _, n := range nodes {
				if err := n.stop(); err != nil {
					t.Fatal(err)
				}
			}
			if _, err := Restore(runner.cfg, saved, testLog(t)); err != nil {
				t.Fatal(err)
			}
			runner.cfg.Join = nil
			restored := start(t, runner.cfg)
			time.Sleep(time.Minute)
			var former []*node
			for _, n := range without(nodes, runner) {
				n.cfg.Network = slowDials{n.cfg.Network, restored.Addr().String(), 1800 * time.Millisecond}
				former = append(former, startWriter(t, n.cfg))
			}
			wantExit(t, ErrRejoining, former...)
		})
	}
}

// A leader that is running when it meets a newer generation must acknowledge no entry that it then sets aside.
func TestVirtualLeaderStopsWritingAtNewerGeneration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newTestNetwork(t)
		leader := waitForLeader(t, time.Minute, virtualNodes(t, network, 1)...)
		time.Sleep(time.Minute)
		saved := saveState(t, leader)
		cfg := virtualConfig(t, network, "10.0.0.9")
		if _, err := Restore(cfg, saved, testLog(t)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		cfg.Join = []string{leader.Addr().String()}
		start(t, cfg)
		select {
		case <-leader.fence.raised: // by gossip or by a handshake, whichever is first
		case <-time.After(time.Minute):
			t.Fatal("the leader did not meet the restored node")
		}
		if _, _, err := leader.Apply(t.Context(), []byte("late")); err == nil {
			t.Error("the leader acknowledged an entry after it had met a newer generation")
		}
		wantExit(t, ErrSuperseded, leader)
	})
}

// The leader of an earlier generation may have a higher term.
func TestLeaderOfOtherGenerationIsIgnored(t *testing.T) {
	table := newMemberTable("self", map[string]string{})
	for _, m := range []Member{
		{ID: "self", Generation: 2},
		{ID: "new", Generation: 2, hint: leaderHint{Leader: "new", Term: 3}},
		{ID: "old", Generation: 1, hint: leaderHint{Leader: "old", Term: 9}},
	} {
		m.State = Alive
		table.update(m, time.Now())
	}
	if snap, _ := table.watch(); snap.Leader.ID != "new" {
		t.Errorf("the leader is %q, want new", snap.Leader.ID)
	}
}
