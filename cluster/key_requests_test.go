package cluster

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestRetiredKeysAreRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := virtualNodes(t, newTestNetwork(t), 2)
		kept, removed := nodes[0], nodes[1]
		removed.waitFor("both members", time.Minute, func(s Snapshot) bool { return len(s.Members) == 2 })
		listener := kept.Listener("test")
		open, err := removed.DialNode(t.Context(), kept.nodeID, "test")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := listener.Accept(); err != nil {
			t.Fatal(err)
		}
		keys, err := NewKeySet(kept.Identity().ClusterID)
		if err != nil {
			t.Fatal(err)
		}
		step := func(step KeyStep, index uint64) error {
			return kept.SendKeyRequest(t.Context(), kept.nodeID, "", KeyRequest{
				Step: step, Fence: KeyFence{Index: index}, Fingerprint: keys.Fingerprint(), Keys: keys,
			})
		}
		if step(ActivateKeys, 1) == nil {
			t.Error("the node activated keys that it does not have")
		}
		for i, s := range []KeyStep{StoreKeys, ActivateKeys, RetireKeys} {
			if _, err := removed.fetchStats(t.Context(), kept.nodeID); (err == nil) != (s != RetireKeys) {
				t.Errorf("before %s: connection with the old CA: %v", s, err)
			}
			if err := step(s, uint64(i+1)); err != nil {
				t.Fatal(err)
			}
		}
		if step(StoreKeys, 1) == nil {
			t.Error("the node accepted the request of a former leader")
		}

		_ = open.SetDeadline(time.Now().Add(time.Second))
		if _, err := open.Read(make([]byte, 1)); err != io.EOF { //nolint:errorlint // Read returns it unwrapped
			t.Errorf("read from a connection with the old certificate: %v, want EOF", err)
		}
		if ring := kept.gossip.keyring.GetKeys(); len(ring) != 1 || !bytes.Equal(ring[0], keys.GossipKey) {
			t.Errorf("gossip accepts %d keys, want only the new one", len(ring))
		}
		// The new CA is public, so a client with an old certificate can trust it. The server must reject the client.
		old := removed.Identity()
		old.NextKeys = &KeySet{CACert: keys.CACert}
		creds, err := newCredentials(&old)
		if err != nil {
			t.Fatal(err)
		}
		removed.mux.setCredentials(creds)
		if _, err := removed.fetchStats(t.Context(), kept.nodeID); err == nil {
			t.Error("the node accepted a certificate of the old CA")
		}
		kept.waitFor("the old gossip key to fail", time.Minute, func(Snapshot) bool { return kept.members.alone() })
	})
}

func TestNoJoinDuringKeyRotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := newTestNetwork(t)
		first := virtualNodes(t, network, 1)[0]
		keys, err := NewKeySet(first.Identity().ClusterID)
		if err == nil {
			err = first.applyKeyRequest(KeyRequest{Step: StoreKeys, Keys: keys})
		}
		if err != nil {
			t.Fatal(err)
		}
		cfg := virtualConfig(t, network, "10.0.0.2", first)
		j, err := newJoiner(cfg, DefaultPort, testLog(t))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := j.request(t.Context(), cfg.Join[0]); err == nil || len(j.id.CAKey) > 0 {
			t.Errorf("a node joined with the old token during a rotation: %v", err)
		}
	})
}

// A node that is restored from an unrelated backup of its cluster must still start with its earlier join token.
func TestFormerCAIsKnown(t *testing.T) {
	former, err := NewKeySet("cluster")
	if err != nil {
		t.Fatal(err)
	}
	saved, err := NewKeySet("cluster")
	if err != nil {
		t.Fatal(err)
	}
	id := &Identity{NodeID: newNodeID(), ClusterID: "cluster"}
	if err := id.setKeys(former); err != nil {
		t.Fatal(err)
	}
	if err := id.adoptBackupKeys(Keys{CACert: saved.CACert, CAKey: saved.CAKey}); err != nil {
		t.Fatal(err)
	}
	if !id.knowsCA(former.Fingerprint()) || len(id.AcceptedKeys()) != 1 || !bytes.Equal(id.CACert, saved.CACert) {
		t.Error("want the node to know its former CA, and to accept only that of the backup")
	}
}
