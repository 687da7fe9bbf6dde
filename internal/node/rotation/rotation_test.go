package rotation

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
)

func TestRotationKeepsTheLeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 4)
		term := c.leader().Stats().Term
		for range 2 {
			old := c.leader().Identity()
			c.startRotation("")
			c.wantKeys(c.awaitEnd(fsm.RotationFinished).Fingerprint)
			id := c.leader().Identity()
			for name, key := range map[string][2][]byte{
				"CA key": {old.CAKey, id.CAKey}, "node key": {old.Key, id.Key}, "gossip key": {old.GossipKey, id.GossipKey},
				"join secret": {old.JoinSecret, id.JoinSecret}, "API secret": {old.APISecret, id.APISecret},
			} {
				if bytes.Equal(key[0], key[1]) {
					t.Errorf("the %s is unchanged", name)
				}
				wantAbsent(t, filepath.Join(c.leader().cfg.DataDir, "raft"), name, key[1])
			}
		}
		if got := c.leader().Stats().Term; got != term {
			t.Errorf("the term changed from %d to %d", term, got)
		}
	})
}

func wantAbsent(t *testing.T, dir, name string, key []byte) {
	t.Helper()
	must(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		if bytes.Contains(data, key) {
			t.Errorf("%s contains the new %s", path, name)
		}
		return err
	}))
}

// The leader crashes at each event, and returns after another node has taken over.
func TestLeaderCrash(t *testing.T) {
	t.Parallel()
	for _, event := range []string{
		"before distributing", "after distributing", "during distributing", "before activating", "after activating",
		"during activating", "before reencrypting", "after reencrypting", "before retiring", "after retiring",
		"during retiring", "before finished",
	} {
		t.Run(event, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := newTestCluster(t, 3)
				c.startRotation(event)
				crashed := <-c.paused
				crashed.crash()
				c.leader()
				must(t, crashed.start())
				r := c.awaitEnd(fsm.RotationFinished)
				c.wantKeys(r.Fingerprint)
				if len(r.Missed) > 0 {
					t.Errorf("%v must rejoin", r.Missed)
				}
			})
		})
	}
}

// All nodes crash while only the leader has performed a step.
func TestClusterCrash(t *testing.T) {
	t.Parallel()
	for _, event := range []string{"during distributing", "during activating", "during retiring"} {
		t.Run(event, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := newTestCluster(t, 3)
				c.startRotation(event)
				<-c.paused
				c.network.Partition(func(string, string) bool { return true })
				for _, n := range c.nodes {
					n.stop()
				}
				c.network.Partition(nil)
				for _, n := range c.nodes {
					must(t, n.start())
				}
				c.wantKeys(c.awaitEnd(fsm.RotationFinished).Fingerprint)
			})
		})
	}
}

func TestNodeThatStoredTheKeysCatchesUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.startRotation("after activating")
		crashed := <-c.paused
		crashed.crash()
		r := c.awaitEnd(fsm.RotationFinished)
		must(t, crashed.start())
		c.wantKeys(r.Fingerprint)
	})
}

func TestNodeThatMissedTheRotationRejoins(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ voter, planned bool }{
		"voter that was offline at the start":  {voter: true, planned: true},
		"non-voter that fails after the start": {},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := newTestCluster(t, 4)
				n := c.follower(test.voter)
				before := n.Identity().NodeID
				n.crash()
				if test.planned {
					c.startRotation("", n)
				} else {
					c.startRotation("")
				}
				r := c.awaitEnd(fsm.RotationFinished)
				if len(r.Missed) != 1 || string(r.Missed[0].ID) != before {
					t.Fatalf("nodes that must rejoin: %v, want %s", r.Missed, before)
				}
				must(t, n.start())
				if err := <-n.exited; !errors.Is(err, cluster.ErrKeysRotated) {
					t.Fatalf("a node with the old keys stopped with %v", err)
				}
				n.stop()

				n.cfg.Join, n.cfg.Token = nil, c.leader().Token()
				must(t, n.start())
				c.wantKeys(r.Fingerprint)
				if got := n.Identity().NodeID; got != before {
					t.Errorf("the node rejoined as %s, want %s", got, before)
				}
				await(t, "the rejoin to be recorded", func() bool { return len(c.rotation().Missed) == 0 })
			})
		})
	}
}

func TestJoinTokens(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		old := c.leader().Token()
		c.startRotation("")
		r := c.awaitEnd(fsm.RotationFinished)

		n := c.newNode()
		n.cfg.Join, n.cfg.Token = []string{c.leader().ip}, old
		if err := n.start(); !errors.Is(err, cluster.ErrTokenRefused) {
			t.Fatalf("join with the old token: %v", err)
		}
		n.cfg.Token = c.leader().Token()
		must(t, n.start())
		c.nodes = append(c.nodes, n)

		for _, member := range []*testNode{c.follower(true), n} { // a service file may still have the old token
			member.stop()
			member.cfg.Token = old
			must(t, member.start())
		}
		c.wantKeys(r.Fingerprint)
	})
}

// A request can seal a value before the keys change, and propose it after the rotation.
func TestLateValueIsReencrypted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		late := setSecret("LATE", c.seal("acme/api", "LATE"))
		c.startRotation("")
		r := c.awaitEnd(fsm.RotationFinished)
		c.propose(late)
		c.wantKeys(r.Fingerprint)
	})
}

func TestRotationWithoutQuorumIsAbandoned(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		id := c.leader().Identity()
		c.propose(fsm.Command{StartKeyRotation: &fsm.StartKeyRotation{
			ID: "alone", Nodes: []fsm.RotationNode{{ID: fsm.NodeID(id.NodeID)}},
		}})
		c.awaitEnd(fsm.RotationAbandoned)
		c.wantKeys(id.CurrentKeys().Fingerprint())
	})
}

func TestNodeThatCannotStoreTheKeys(t *testing.T) {
	t.Parallel()
	for _, phase := range []fsm.RotationPhase{fsm.RotationDistributing, fsm.RotationActivating, fsm.RotationRetiring} {
		for _, role := range []string{"leader", "non-voter"} {
			t.Run(string(phase)+" on a "+role, func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) { rotateWithFullDisk(t, phase, role == "leader") })
			})
		}
	}
}

func rotateWithFullDisk(t *testing.T, phase fsm.RotationPhase, onLeader bool) {
	c := newTestCluster(t, 2)
	full, old := c.leader(), c.leader().Identity()
	if !onLeader {
		full = c.follower(false)
	}
	full.fullIn.Store(&phase)
	c.startRotation("")
	await(t, "a reason", func() bool { return c.rotation().Reason != "" })
	if r := c.rotation(); !strings.Contains(r.Reason, full.ip) || !strings.Contains(r.Reason, syscall.ENOSPC.Error()) {
		t.Errorf("the reason lacks the node or the cause: %s", r.Reason)
	}
	if phase == fsm.RotationDistributing {
		c.awaitEnd(fsm.RotationAbandoned)
		c.wantKeys(old.CurrentKeys().Fingerprint())
		full.fullIn.Store(nil)
		c.startRotation("")
	} else {
		if r := c.rotation(); r.Phase != phase {
			t.Errorf("the rotation is paused in the phase %s", r.Phase)
		}
		full.fullIn.Store(nil)
	}
	r := c.awaitEnd(fsm.RotationFinished)
	if r.Reason != "" || len(r.Missed) > 0 {
		t.Errorf("the rotation finished as %+v", r)
	}
	c.wantKeys(r.Fingerprint)
}

// backup returns what `narwhal snapshot save` would store.
func (n *testNode) backup() cluster.SavedState {
	state := n.replica.State()
	keys, err := cluster.ReadKeys(n.cfg.DataDir)
	must(n.c.t, err)
	return cluster.SavedState{Keys: keys, Index: state.Index(), Term: state.LastTerm(), State: func(w io.Writer) error {
		_, err := state.WriteTo(w)
		return err
	}}
}

func TestBackupFromBeforeTheRotation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		n := c.nodes[0]
		old, backup := n.Identity(), n.backup()
		c.startRotation("")
		r := c.awaitEnd(fsm.RotationFinished)
		restore := func(wantFingerprint string) {
			n.stop()
			_, err := cluster.Restore(n.cfg, backup, slog.New(slog.DiscardHandler))
			must(t, errors.Join(err, n.start()))
			c.wantKeys(wantFingerprint)
		}
		restore(r.Fingerprint) // a member keeps its newer keys
		n.cfg.DataDir = t.TempDir()
		restore(old.CurrentKeys().Fingerprint())
	})
}

// After an old backup is restored on a new host, a rotation gives the members with newer keys a token to rejoin with.
func TestRejoinAfterRestoreOfOldKeys(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 2)
		restored, member := c.nodes[0], c.nodes[1]
		backup := restored.backup()
		c.startRotation("")
		c.awaitEnd(fsm.RotationFinished)
		member.crash()
		restored.crash()
		restored.cfg.DataDir = t.TempDir()
		_, err := cluster.Restore(restored.cfg, backup, slog.New(slog.DiscardHandler))
		must(t, errors.Join(err, restored.start()))
		c.startRotation("", member)
		r := c.awaitEnd(fsm.RotationFinished)
		member.cfg.Token = restored.Token()
		must(t, member.start())
		c.wantKeys(r.Fingerprint)
	})
}

func TestBackupFromDuringTheRotation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		c.startRotation("after reencrypting")
		n := <-c.paused
		backup := n.backup()
		n.stop()
		n.cfg.DataDir = t.TempDir()
		_, err := cluster.Restore(n.cfg, backup, slog.New(slog.DiscardHandler))
		must(t, errors.Join(err, n.start()))
		c.wantKeys(c.awaitEnd(fsm.RotationFinished).Fingerprint)
	})
}
