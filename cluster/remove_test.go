package cluster

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// waitForExit returns the error with which a node stops by itself.
func (n *node) waitForExit() error {
	n.t.Helper()
	select {
	case err := <-n.done:
		n.done <- nil
		return err
	case <-time.After(time.Minute):
		n.t.Fatalf("node %s is still running", n.cfg.Offer.Name)
		return nil
	}
}

// TestVirtualRemovedVoter removes a dead voter. A spare must take its vote at once, all nodes must learn of the
// removal, and the voter must stop when it returns.
func TestVirtualRemovedVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := virtualNodes(t, newTestNetwork(t), 4)
		leader := waitForLeader(t, time.Minute, nodes...)
		dead := nodes[slices.IndexFunc(nodes, func(n *node) bool {
			return n != leader && slices.Contains(leader.voters(), n.nodeID)
		})]
		if err := dead.stop(); err != nil {
			t.Fatal(err)
		}
		leader.MarkRemoved([]string{dead.nodeID})
		leader.waitFor("the spare to become a voter", leader.cfg.DeadVoterAfter/2, func(Snapshot) bool {
			voters := leader.voters()
			return len(voters) == 3 && !slices.Contains(voters, dead.nodeID)
		})
		for _, n := range without(nodes, dead) {
			n.waitFor("the removal", 5*time.Minute, func(Snapshot) bool {
				m, _ := n.members.member(dead.nodeID)
				return m.State == Left
			})
		}
		if err := start(t, dead.cfg).waitForExit(); !errors.Is(err, ErrLeft) {
			t.Errorf("the removed node stopped with %v, want ErrLeft", err)
		}
		if m, _ := leader.members.member(dead.nodeID); m.State != Left {
			t.Errorf("the removed node is %s after its return", m.State)
		}
		cfg := dead.cfg
		cfg.Join, cfg.Token = []string{hostOf(leader.Addr())}, leader.Token()
		again := start(t, cfg)
		leader.waitFor("the host to rejoin as a new node", time.Minute, func(Snapshot) bool {
			m, _ := leader.members.member(again.nodeID)
			return m.State == Alive
		})
	})
}
