package cluster

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// nodeWithProtocol returns the NodeInfo of a node that supports the protocols from oldest to protocol.
func nodeWithProtocol(name string, protocol, oldest uint32) NodeInfo {
	return NodeInfo{Name: name, Version: "v" + name, Protocol: protocol, Oldest: oldest}
}

// TestJoinChecksProtocolVersion checks that nodes that are too old or too new are rejected with an explanation, and
// that compatible nodes can join.
func TestJoinChecksProtocolVersion(t *testing.T) {
	cfg := loopbackConfig(t, "a")
	cfg.Offer = nodeWithProtocol("a", 3, 2)
	a := start(t, cfg)
	for _, c := range []struct {
		offer NodeInfo
		want  string
	}{
		{nodeWithProtocol("old", 1, 0), "this node uses protocol 1 (narwhal vold), but a requires at least 2 (narwhal va); " +
			"start this node with a newer narwhal"},
		{NodeInfo{Name: "oldest"}, "this node uses protocol 0"},
		{nodeWithProtocol("new", 5, 4), "a uses protocol 3 (narwhal va), but this node requires at least 4 (narwhal vnew); " +
			"upgrade the cluster to an intermediate version first"},
	} {
		cfg := loopbackConfig(t, c.offer.Name, a)
		cfg.Offer = c.offer
		n := open(t, cfg)
		err := n.Join(t.Context())
		if !errors.Is(err, ErrProtocol) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: Join = %v, want %q", c.offer.Name, err, c.want)
		}
		n.Close()
	}
	// These two versions are incompatible with each other, so each joins its own cluster.
	for _, offer := range []NodeInfo{nodeWithProtocol("before", 2, 1), nodeWithProtocol("after", 4, 3)} {
		cfg := loopbackConfig(t, "of "+offer.Name)
		cfg.Offer = nodeWithProtocol("a", 3, 2)
		a := start(t, cfg)
		cfg = loopbackConfig(t, offer.Name, a)
		cfg.Offer = offer
		n := start(t, cfg)
		a.waitFor(offer.Name+" to be alive", time.Minute, func(s Snapshot) bool {
			for _, m := range s.Members {
				if m.ID == n.nodeID && m.State == Alive && m.Offer.Protocol == offer.Protocol && m.Offer.Oldest == offer.Oldest {
					return true
				}
			}
			return false
		})
	}
}

// TestVirtualIncompatibleUpgrade restarts a node with an incompatible version. It must stop with an explanation
// while the others keep running.
func TestVirtualIncompatibleUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newTestNetwork(t)
		nodes := virtualNodes(t, network, 3)
		leader := waitForLeader(t, time.Minute, nodes...)
		n := without(nodes, leader)[0]
		if err := n.stop(); err != nil {
			t.Fatal(err)
		}
		cfg := n.cfg
		cfg.Offer = nodeWithProtocol("far", 9, 8)
		again := start(t, cfg)
		var err error
		select {
		case err = <-again.done:
		case <-time.After(time.Hour):
			t.Fatal("incompatible node is still running")
		}
		if !errors.Is(err, ErrProtocol) || !strings.Contains(err.Error(), "upgrade the cluster to an intermediate version first") {
			t.Errorf("Run = %v, want ErrProtocol with upgrade advice", err)
		}
		again.done <- nil
		leader.mustApply("one")
		time.Sleep(time.Minute)
		leader.mustApply("two")
		if got := terms(nodes); len(got) != 1 {
			t.Errorf("leader terms = %v, want exactly one", got)
		}
	})
}
