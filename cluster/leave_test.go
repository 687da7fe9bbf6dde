package cluster

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestVirtualLeaderLearnsThatNonVoterLeft drops the gossip packets for the leader while a non-voter leaves. If the
// leader saw that node as dead, it would keep it in the state and delay the repair of its files.
func TestVirtualLeaderLearnsThatNonVoterLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newTestNetwork(t)
		nodes := virtualNodes(t, network, 2)
		leader, leaver := nodes[0], nodes[1]
		waitForLeader(t, time.Minute, nodes...)
		network.mu.Lock()
		delete(network.packets, leader.Addr().String())
		network.mu.Unlock()

		if err := leaver.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := leaver.stop(); err != nil {
			t.Fatal(err)
		}
		leader.waitFor("the non-voter to have left", time.Minute, func(Snapshot) bool {
			m, _ := leader.members.member(leaver.nodeID)
			return m.State == Left
		})
	})
}
