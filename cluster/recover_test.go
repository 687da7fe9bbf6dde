package cluster

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// TestVirtualRecoveredTwice recovers two surviving nodes independently. Their logs then differ, so they must not
// merge into one cluster.
func TestVirtualRecoveredTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := virtualNodes(t, newTestNetwork(t), 3)
		waitForLeader(t, time.Minute, nodes...).mustApply("all")
		for _, n := range nodes {
			n.waitFor("the entry", time.Minute, func(Snapshot) bool { return len(n.journal.all()) == 1 })
		}
		for _, n := range nodes {
			if err := n.stop(); err != nil {
				t.Fatal(err)
			}
		}
		recovered := func(n *node) *node {
			if _, err := Recover(n.cfg, &journal{}, testLog(t)); err != nil {
				t.Fatal(err)
			}
			n = start(t, n.cfg)
			waitForLeader(t, time.Minute, n).mustApply("of " + n.cfg.Offer.Name)
			return n
		}
		early := recovered(nodes[0])
		if err := early.stop(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		late := recovered(nodes[1])
		early = start(t, early.cfg)
		select {
		case err := <-early.done:
			if !errors.Is(err, ErrSuperseded) {
				t.Errorf("node recovered first: Run = %v, want ErrSuperseded", err)
			}
			early.done <- nil
		case <-time.After(time.Hour):
			t.Fatal("the independently recovered nodes did not reject each other")
		}
		late.mustApply("on")
		if got := late.journal.all(); !slices.Equal(got, []string{"all", "of 10.0.0.2", "on"}) {
			t.Errorf("node recovered last has unexpected entries %q", got)
		}
	})
}

// TestVirtualRecoverStandby loses the voter of a cluster that has grown or shrunk to two nodes.
func TestVirtualRecoverStandby(t *testing.T) {
	for name, size := range map[string]int{"grown": 2, "shrunk": 3} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes := virtualNodes(t, newTestNetwork(t), size)
				for _, n := range nodes[2:] {
					if err := errors.Join(n.Leave(t.Context()), n.stop()); err != nil {
						t.Fatal(err)
					}
				}

				voter := waitForLeader(t, time.Minute, nodes[:2]...)
				standby := without(nodes, voter)[0]
				voter.waitForVoters(1, time.Minute)
				voter.mustApply("before")
				standby.waitFor("the entry", 5*time.Second, func(Snapshot) bool {
					return standby.HasLog() && len(standby.journal.all()) == 1
				})
				if err := errors.Join(voter.stop(), standby.stop()); err != nil {
					t.Fatal(err)
				}

				if _, err := Recover(standby.cfg, &journal{}, testLog(t)); err != nil {
					t.Fatal(err)
				}
				recovered := start(t, standby.cfg)
				waitForLeader(t, time.Minute, recovered).mustApply("after")
				if got := recovered.journal.all(); !slices.Equal(got, []string{"before", "after"}) {
					t.Errorf("the recovered node has the entries %q", got)
				}
			})
		})
	}
}
