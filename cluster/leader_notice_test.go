package cluster

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// A member's hints arrive by gossip and in notices, in any order. The latest one counts.
func TestLatestLeaderHintCounts(t *testing.T) {
	follows := leaderHint{Leader: "old", Term: 2, Revision: 1}
	campaigns := leaderHint{Term: 3, Revision: 2}
	leads := leaderHint{Leader: "new", Term: 3, Revision: 3}
	steppedDown := leaderHint{Term: 3, Revision: 4}
	type report struct {
		isNotice    bool
		incarnation uint64
		started     time.Time
		hint        leaderHint
	}
	gossiped := func(h leaderHint) report { return report{incarnation: 2, hint: h} }
	noticed := func(h leaderHint) report { return report{isNotice: true, incarnation: 2, hint: h} }
	for _, tc := range []struct {
		name    string
		reports []report
		want    string // "" for no leader
	}{
		{"notice before gossip", []report{noticed(leads)}, "new"},
		{"late gossip", []report{noticed(leads), gossiped(campaigns)}, "new"},
		{"leader steps down", []report{noticed(leads), gossiped(steppedDown)}, ""},
		{"late notice", []report{gossiped(steppedDown), noticed(leads)}, ""},
		{"leader restarts", []report{noticed(leads), {incarnation: 3}}, ""},
		{"leader restarts from a disk snapshot", []report{noticed(leads), {incarnation: 2, started: time.Unix(1, 0)}}, ""},
		{"notice of an earlier incarnation", []report{{isNotice: true, incarnation: 1, hint: leads}}, "old"},
		{"release without revisions", []report{
			{incarnation: 3, hint: leaderHint{Leader: "old", Term: 2}},
			{incarnation: 3, hint: leaderHint{Leader: "new", Term: 3}},
		}, "new"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			table := newMemberTable("self", map[string]string{})
			table.update(Member{ID: "old", State: Alive}, time.Now())
			for _, r := range append([]report{gossiped(follows)}, tc.reports...) {
				if r.isNotice {
					table.updateHint("new", r.incarnation, r.hint)
				} else {
					m := Member{ID: "new", State: Alive, Incarnation: r.incarnation, Started: r.started, hint: r.hint}
					table.update(m, time.Now())
				}
			}
			if snap, _ := table.watch(); snap.Leader.ID != tc.want {
				t.Errorf("the leader is %q, want %q", snap.Leader.ID, tc.want)
			}
		})
	}
}

// Each node connects to the leader when it learns of it, so they must not all learn at once.
func TestLargeClusterLearnsTheLeaderInBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newTestNetwork(t)
		nodes := virtualNodes(t, network, 3*noticeBatch+2)
		first := waitForLeader(t, time.Minute, nodes...)
		time.Sleep(2 * time.Second)
		outside := slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return n.HasLog() })
		network.Crash(hostOf(first.Addr()))
		for informed, start := 0, time.Now(); informed < len(outside); time.Sleep(noticePause / 2) {
			synctest.Wait()
			before := informed
			informed = 0
			for _, n := range outside {
				if leader, _, ok := n.Leader(); ok && leader.ID != first.nodeID {
					informed++
				}
			}
			if informed-before > noticeBatch {
				t.Fatalf("%d nodes learned the leader at once", informed-before)
			}
			if time.Since(start) > time.Second {
				t.Fatalf("%d of %d nodes know the leader after a second", informed, len(outside))
			}
		}
		second := waitForLeader(t, time.Minute, without(nodes, first)...)
		outside[0].waitFor("the hints of the other voters", time.Minute, func(s Snapshot) bool {
			return !slices.ContainsFunc(s.Members, func(m Member) bool {
				return m.InLog && m.ID != first.nodeID && m.hint.Leader != second.nodeID
			})
		})
	})
}
