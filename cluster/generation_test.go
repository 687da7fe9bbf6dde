package cluster

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// restoredCluster stops a cluster of three nodes and restores the first from a backup that lacks the last entry.
func restoredCluster(t *testing.T) []*node {
	nodes := virtualNodes(t, newTestNetwork(t), 3)
	leader := waitForLeader(t, time.Minute, nodes...)
	leader.mustApply("saved")
	saved := saveState(t, leader)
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
			if err := start(t, n.cfg).waitForExit(); !errors.Is(err, ErrRejoining) {
				t.Fatalf("a former voter stopped with %v, want ErrRejoining", err)
			}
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
			if err := n.waitForExit(); !errors.Is(err, ErrSuperseded) {
				t.Fatalf("a former voter stopped with %v, want ErrSuperseded", err)
			}
			if _, err := Rejoin(n.cfg.DataDir, testLog(t)); err != nil {
				t.Fatal(err)
			}
		}
		wantRejoined(t, restored, old)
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
