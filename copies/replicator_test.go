package copies

import (
	"bytes"
	"errors"
	"io/fs"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/codepr/narwhal/fsm"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestReplicaLagsAtMostOneSecond also checks that another node gets the whole log when the peer dies.
func TestReplicaLagsAtMostOneSecond(t *testing.T) {
	withCluster(t, func(cluster *testCluster) {
		cluster.add("n1", "n2", "n3")
		a := cluster.nodes["n1"].startAttempt(7)
		a.w.Printf("one")
		advance(1100 * time.Millisecond)
		text, first := cluster.replicaOf(a, "n1")
		if text != read(t, a.path) || text == "" {
			t.Fatalf("replica after one second = %q, want the whole log", text)
		}
		for range 3 { // more than one chunk
			a.w.Printf("%s", strings.Repeat(strings.Repeat("long ", 1000)+"\n", 100))
		}
		a.w.Printf("two")
		advance(1100 * time.Millisecond)
		if text, at := cluster.replicaOf(a, "n1"); text != read(t, a.path) || at != first {
			t.Fatalf("replica has %d of %d bytes on %s, want all on %s", len(text), len(read(t, a.path)), at, first)
		}
		cluster.nodes[first].kill()
		advance(2 * time.Second)
		if text, at := cluster.replicaOf(a, "n1"); text != read(t, a.path) || at == first {
			t.Errorf("after the peer died: replica has %d bytes on %q, want the whole log on another node", len(text), at)
		}
	})
}

func TestIdleLogSendsNoMessages(t *testing.T) {
	withCluster(t, func(cluster *testCluster) {
		cluster.add("n1", "n2")
		cluster.nodes["n1"].startAttempt(7).w.Printf("one")
		advance(3 * time.Second)
		before := cluster.messages
		advance(time.Minute)
		if cluster.messages != before {
			t.Errorf("%d messages in an idle minute, want 0", cluster.messages-before)
		}
	})
}

// TestIdleLogKeepsItsReplica covers a running job that has printed nothing for a day.
func TestIdleLogKeepsItsReplica(t *testing.T) {
	withCluster(t, func(cluster *testCluster) {
		cluster.add("n1", "n2")
		a := cluster.nodes["n1"].startAttempt(7)
		a.w.Printf("one")
		advance(3 * time.Second)
		replica, ok := cluster.nodes["n2"].replicas.Find(a.ref.Job, a.ref.N)
		if !ok {
			t.Fatal("no replica")
		}
		longAgo := time.Now().Add(time.Hour - replicaRetention)
		if err := os.Chtimes(replica.Path, longAgo, longAgo); err != nil {
			t.Fatal(err)
		}
		advance(probeInterval + 10*time.Minute)
		if text, _ := cluster.replicaOf(a, "n1"); text != read(t, a.path) {
			t.Errorf("replica = %q, want the whole log", text)
		}
	})
}

// TestFailingPeerIsSkipped checks that the next node gets the replica if the first is alive but returns errors.
func TestFailingPeerIsSkipped(t *testing.T) {
	withCluster(t, func(cluster *testCluster) {
		cluster.add("n1", "n2", "n3", "n4")
		a := cluster.nodes["n1"].startAttempt(7)
		first := fsm.Rank(fsm.LogKey(a.ref.Job, a.ref.N), cluster.nodes["n1"].Alive())[0]
		blocked := cluster.nodes[first].replicas.dir
		if err := errors.Join(os.Remove(blocked), os.WriteFile(blocked, nil, 0o600)); err != nil { // makes every write fail
			t.Fatal(err)
		}
		a.w.Printf("one")
		advance(3 * time.Second)
		if text, at := cluster.replicaOf(a, "n1"); text != read(t, a.path) || at == first {
			t.Errorf("replica = %q on %s, want the whole log on another node", text, at)
		}
	})
}

// TestSlowPeerDoesNotDelayOtherLogs checks that neither a slow peer nor a slow leader delays the replication of
// other logs.
func TestSlowPeerDoesNotDelayOtherLogs(t *testing.T) {
	withCluster(t, func(cluster *testCluster) {
		cluster.add("n1", "n2", "n3")
		n := cluster.nodes["n1"]
		byPeer := map[fsm.NodeID]*attempt{} // by the node with the replica
		for build := fsm.BuildID(1); len(byPeer) < 2; build++ {
			a := n.startAttempt(build)
			byPeer[fsm.Rank(fsm.LogKey(a.ref.Job, 1), n.Alive())[0]] = a
		}
		cluster.locked(func() { cluster.nodes["n2"].delay, cluster.leaderDelay = 9*time.Second, 9*time.Second })
		n.finish(byPeer["n2"])
		cluster.end(byPeer["n2"].ref)
		for range 30 {
			byPeer["n3"].w.Printf("more")
			advance(1100 * time.Millisecond)
			if text, _ := cluster.replicaOf(byPeer["n3"], "n1"); text != read(t, byPeer["n3"].path) {
				t.Fatalf("after one second the replica has %d of %d bytes", len(text), len(read(t, byPeer["n3"].path)))
			}
		}
		advance(time.Minute)
		cluster.checkSealed(byPeer["n2"].ref, 0, "n1", "n2")
	})
}

// TestLostReplicaIsResent checks that a peer that lost its replica receives the whole log again.
func TestLostReplicaIsResent(t *testing.T) {
	withCluster(t, func(cluster *testCluster) {
		cluster.add("n1", "n2")
		a := cluster.nodes["n1"].startAttempt(7)
		a.w.Printf("one")
		advance(2 * time.Second)
		if err := cluster.nodes["n2"].replicas.Drop("n1", a.ref); err != nil {
			t.Fatal(err)
		}
		a.w.Printf("two")
		advance(2 * time.Second)
		if text, _ := cluster.replicaOf(a, "n1"); text != read(t, a.path) {
			t.Errorf("replica = %q, want the whole log", text)
		}
	})
}

// TestEndedLogIsSealedOnTwoNodes covers a small log, a large log, and a log that ended before it was replicated.
func TestEndedLogIsSealedOnTwoNodes(t *testing.T) {
	withCluster(t, func(cluster *testCluster) {
		cluster.add("n1", "n2")
		n := cluster.nodes["n1"]
		small, large, quick := n.startAttempt(1), n.startAttempt(2), n.startAttempt(3)
		small.w.Printf("one\ntwo")
		random := make([]byte, 50)
		for i := range 60_000 { // too large for one chunk, even when compressed
			for k := range random {
				random[k] = byte('!' + (i*7919+k*104729+i*k*31)%90)
			}
			large.w.Printf("%d %s", i, random)
		}
		quick.w.Printf("one")
		n.finish(quick)
		cluster.end(quick.ref)
		advance(2 * time.Second)
		n.finish(small)
		n.finish(large)
		cluster.end(small.ref)
		cluster.end(large.ref)
		advance(2 * time.Second)
		cluster.checkSealed(small.ref, 2, "n1", "n2")
		cluster.checkSealed(large.ref, 60_000, "n1", "n2")
		cluster.checkSealed(quick.ref, 1, "n1", "n2")
		if err := n.replicator.WaitSealed(t.Context()); err != nil {
			t.Error(err)
		}
		if text, _ := cluster.replicaOf(small, "n1"); text != "" {
			t.Error("the replica of a sealed log was not deleted")
		}
		if read(t, small.path) == "" {
			t.Error("the original log was deleted before the grace period ended")
		}
		advance(2 * time.Minute)
		for _, a := range []*attempt{small, large, quick} {
			if _, err := os.Stat(a.path); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("the original log of %s was not deleted: %v", a.ref, err)
			}
		}
	})
}

// TestSealWaits checks that registration waits for the attempt's result and for a leader, but needs no second node.
func TestSealWaits(t *testing.T) {
	withCluster(t, func(cluster *testCluster) {
		cluster.add("n1")
		n := cluster.nodes["n1"]
		a := n.startAttempt(1)
		a.w.Printf("one")
		n.finish(a)
		advance(time.Minute)
		if _, ok := cluster.registered(a.ref); ok {
			t.Fatal("registered before the attempt's result was committed")
		}
		cluster.end(a.ref)
		cluster.locked(func() { cluster.noLeader = true })
		advance(time.Minute)
		if _, ok := cluster.registered(a.ref); ok || read(t, a.path) == "" {
			t.Fatal("without a leader, the log was registered or deleted")
		}
		cluster.locked(func() { cluster.noLeader = false })
		advance(2 * time.Second)
		cluster.checkSealed(a.ref, 1, "n1")
	})
}

// TestLogOfADeadNodeIsSealed checks that the node with the replica seals a dead node's log onto two nodes. When the
// owner returns, its complete log replaces that sealed log. The replica is kept until then, for up to a day.
func TestLogOfADeadNodeIsSealed(t *testing.T) {
	withCluster(t, func(cluster *testCluster) {
		cluster.add("n1", "n2", "n3")
		n := cluster.nodes["n1"]
		a := n.startAttempt(1)
		a.w.Printf("one\ntwo")
		advance(2 * time.Second)
		a.w.Printf("three") // not replicated
		n.kill()
		cluster.end(a.ref) // the attempt ends as lost
		advance(50 * time.Second)
		if _, ok := cluster.registered(a.ref); ok {
			t.Error("sealed before the owner had been down long enough")
		}
		advance(time.Minute)
		cluster.checkSealed(a.ref, 2, "n2", "n3")
		advance(2 * time.Minute)
		if text, _ := cluster.replicaOf(a, "n1"); text == "" {
			t.Error("the replica was deleted, although the owner may have lost data")
		}
		n.start()
		n.finish(a)
		advance(15 * time.Second)
		if text, at := cluster.replicaOf(a, "n1"); text != "" {
			t.Errorf("the replica of a sealed log is still on %s", at)
		}
		s, _ := cluster.registered(a.ref)
		if s.Bytes != int64(len(read(t, a.path))) {
			t.Errorf("the registered log has %d bytes, want %d", s.Bytes, len(read(t, a.path)))
		}
	})
}

// A worker sends its log to another node if the first one fails. That node may also have the first one's replica, which
// must neither end the log nor replace it.
func TestLogMovesToTheNodeWithItsReplica(t *testing.T) {
	for _, delay := range []time.Duration{0, 3 * time.Minute} { // before and after the replica was adopted
		withCluster(t, func(cluster *testCluster) {
			cluster.add("n1", "n2", "n3")
			first := cluster.nodes["n1"]
			old := first.startAttempt(1)
			old.w.Printf("one")
			advance(2 * time.Second)
			_, holder := cluster.replicaOf(old, "n1")
			first.kill()
			advance(delay)
			second := cluster.nodes[holder]
			a := second.startAttempt(1)
			a.w.Printf("one")
			advance(3 * time.Minute)
			a.w.Printf("two")
			second.finish(a)
			cluster.end(a.ref)
			advance(15 * time.Second)
			cluster.checkSealed(a.ref, 2, "n2", "n3")
		})
	}
}

// TestReturningOwnerCancelsTakeover has an owner that is down for a while, writes more, and then dies. The final
// sealed log must include the later output.
func TestReturningOwnerCancelsTakeover(t *testing.T) {
	withCluster(t, func(cluster *testCluster) {
		cluster.add("n1", "n2", "n3")
		n := cluster.nodes["n1"]
		a := n.startAttempt(1)
		a.w.Printf("one")
		advance(2 * time.Second)
		n.setDown(true)
		advance(3 * time.Minute)
		n.setDown(false)
		a.w.Printf("two")
		advance(5 * time.Second)
		n.kill()
		cluster.end(a.ref)
		advance(2 * time.Minute)
		cluster.checkSealed(a.ref, 2, "n2", "n3")
	})
}

// A removed node never returns, so its logs must not wait with one copy.
func TestLogOfARemovedNodeIsSealedWithoutDelay(t *testing.T) {
	withCluster(t, func(cluster *testCluster) {
		cluster.add("n1", "n2", "n3")
		n := cluster.nodes["n1"]
		a := n.startAttempt(1)
		a.w.Printf("one")
		advance(2 * time.Second)
		n.kill()
		n.removed.Store(true)
		cluster.end(a.ref)
		advance(20 * time.Second)
		cluster.checkSealed(a.ref, 1, "n2", "n3")
	})
}

// TestPeerRegistersSealOfDeadOwner has the owner die between sending the sealed log and registering it.
func TestPeerRegistersSealOfDeadOwner(t *testing.T) {
	withCluster(t, func(cluster *testCluster) {
		cluster.add("n1", "n2", "n3")
		n := cluster.nodes["n1"]
		a := n.startAttempt(1)
		a.w.Printf("one")
		n.finish(a) // no result yet, so the seal is not registered
		advance(2 * time.Second)
		n.kill()
		cluster.end(a.ref)
		advance(2 * time.Minute)
		s, ok := cluster.registered(a.ref)
		if !ok {
			t.Fatal("the seal was not registered")
		}
		if s.Log.Holders[0] != "n1" || len(s.Log.Holders) != 2 {
			t.Fatalf("held by %v", s.Log.Holders)
		}
		cluster.checkSealed(a.ref, 1, "n1", s.Log.Holders[1])
	})
}

// A node that leaves cannot wait for Config.Orphaned, and may have the only copy of a dead node's log.
func TestAdoptOrphansSealsAtOnce(t *testing.T) {
	withCluster(t, func(cluster *testCluster) {
		cluster.add("n1", "n2", "n3")
		a := cluster.nodes["n1"].startAttempt(1)
		a.w.Printf("one\ntwo")
		advance(2 * time.Second)
		cluster.nodes["n1"].kill()
		cluster.end(a.ref)
		_, holder := cluster.replicaOf(a, "n1")
		cluster.nodes[holder].replicator.AdoptOrphans()
		advance(3 * time.Second)
		cluster.checkSealed(a.ref, 2, "n2", "n3")
	})
}

// TestReplicationResumesAfterRestart checks that a restarted sender continues from the peer's replica size.
func TestReplicationResumesAfterRestart(t *testing.T) {
	withCluster(t, func(cluster *testCluster) {
		cluster.add("n1", "n2")
		n := cluster.nodes["n1"]
		a := n.startAttempt(1)
		a.w.Printf("one")
		advance(2 * time.Second)
		n.kill()
		advance(10 * time.Second)
		a.w.Printf("two")
		n.start()
		n.replicator.Watch(a.ref, a.path)
		advance(2 * time.Second)
		if text, _ := cluster.replicaOf(a, "n1"); text != read(t, a.path) {
			t.Errorf("replica = %q, want the whole log", text)
		}
	})
}

// TestAlone checks that Config.Alone disables replication.
func TestAlone(t *testing.T) {
	withCluster(t, func(cluster *testCluster) {
		cluster.add("n1", "n2")
		n := cluster.nodes["n1"]
		n.replicator.cfg.Alone = true
		a := n.startAttempt(1)
		a.w.Printf("one")
		advance(2 * time.Second)
		n.finish(a)
		cluster.end(a.ref)
		advance(2 * time.Second)
		cluster.checkSealed(a.ref, 1, "n1")
		if text, _ := cluster.replicaOf(a, "n1"); text != "" || cluster.messages > 0 {
			t.Errorf("replica = %q after %d messages, want neither", text, cluster.messages)
		}
	})
}

// TestReplicaStore checks that Append ignores duplicate data and data that would leave a gap.
func TestReplicaStore(t *testing.T) {
	s, err := OpenReplicaStore(filepath.Join(t.TempDir(), "node[1]")) // not a pattern
	if err != nil {
		t.Fatal(err)
	}
	ref := fsm.AttemptRef{Job: fsm.JobID{Build: 4, Seq: 2}, N: 3, Token: fsm.Token{Epoch: 1, Index: 99}}
	for _, tt := range []struct {
		offset int64
		data   string
		size   int64
	}{{0, "", 0}, {5, "gap", 0}, {0, "abc", 3}, {0, "abc", 3}, {1, "bcde", 5}, {9, "x", 5}, {5, "f", 6}, {-1, "zz", 6}} {
		if size, err := s.Append("n1", ref, tt.offset, []byte(tt.data)); err != nil || size != tt.size {
			t.Errorf("%q at %d: %d bytes, want %d: %v", tt.data, tt.offset, size, tt.size, err)
		}
	}
	replica, ok := s.Find(ref.Job, ref.N)
	if !ok || replica.Ref != ref || replica.Owner != "n1" || read(t, replica.Path) != "abcdef" {
		t.Errorf("found %+v", replica)
	}
	restored := fsm.AttemptRef{Job: ref.Job, N: ref.N, Token: fsm.Token{Epoch: 2, Index: 7}} // the restored cluster reuses the job ID
	if _, err := s.Append("n1", restored, 0, []byte("new")); err != nil {
		t.Fatal(err)
	}
	if replica, ok := s.Find(ref.Job, ref.N); !ok || replica.Ref != restored {
		t.Errorf("found %+v, want the replica of the restored cluster", replica)
	}
	if _, ok := s.Find(fsm.JobID{Build: 4, Seq: 2}, 30); ok {
		t.Error("found the replica of another attempt")
	}
	if err := os.WriteFile(filepath.Join(s.dir, "rubbish"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if list, err := s.List(); err != nil || len(list) != 2 {
		t.Errorf("listed %v: %v", list, err)
	}
}

// TestInvalidRequests covers malformed bodies and invalid node IDs, which would become part of a path.
func TestInvalidRequests(t *testing.T) {
	withCluster(t, func(cluster *testCluster) {
		cluster.add("n1")
		chunk := []Chunk{{Ref: fsm.AttemptRef{Job: fsm.JobID{Build: 1}, N: 1}, Data: []byte("x")}}
		for _, owner := range []fsm.NodeID{"", "../x", "a/b", "a-b", "a b"} {
			if _, err := cluster.nodes["n1"].replicator.Receive(t.Context(), owner, chunk); err == nil {
				t.Errorf("accepted a log from invalid node ID %q", owner)
			}
		}
		for name, body := range map[string][]byte{"rubbish": []byte("rubbish"), "too long": make([]byte, maxMessage+1)} {
			w := httptest.NewRecorder()
			cluster.nodes["n1"].replicator.ServeHTTP(w, httptest.NewRequest("POST", "/", bytes.NewReader(body)))
			if w.Code != 400 {
				t.Errorf("%s: status %d, want 400", name, w.Code)
			}
		}
	})
}

// TestSealWithWrongDigest checks that a sealed log is rejected if its data is missing or does not match its digest.
func TestSealWithWrongDigest(t *testing.T) {
	withCluster(t, func(cluster *testCluster) {
		cluster.add("n1")
		n := cluster.nodes["n1"]
		ref := fsm.AttemptRef{Job: fsm.JobID{Build: 1}, N: 1}
		for name, seal := range map[string]*Seal{
			"others":  {Log: fsm.Blob{Digest: strings.Repeat("0", 64)}, Packed: []byte("x")},
			"missing": {Log: fsm.Blob{Digest: strings.Repeat("1", 64)}},
		} {
			if _, err := n.replicator.Receive(t.Context(), "n2", []Chunk{{Ref: ref, Seal: seal}}); err == nil {
				t.Errorf("%s: seal was accepted", name)
			}
		}
		if list, err := n.sealed.List(); err != nil || len(list) != 0 {
			t.Errorf("stored blobs = %v, %v; want none", list, err)
		}
	})
}

// TestReplicaStopsAtLimit covers a job that extends its log file past the limit.
func TestReplicaStopsAtLimit(t *testing.T) {
	withCluster(t, func(cluster *testCluster) {
		cluster.add("n1", "n2")
		n := cluster.nodes["n1"]
		n.replicator.cfg.Limit = 3 * maxData / 2
		a := n.startAttempt(7)
		if err := os.Truncate(a.path, 10*maxData); err != nil {
			t.Fatal(err)
		}
		advance(3 * time.Second)
		if text, at := cluster.replicaOf(a, "n1"); len(text) != 3*maxData/2 {
			t.Errorf("replica on %q has %d bytes, want the limit", at, len(text))
		}
	})
}

func TestAppendAfterTheDirectoryIsDeleted(t *testing.T) {
	s, err := OpenReplicaStore(t.TempDir())
	if err == nil {
		err = os.Remove(s.dir)
	}
	if err != nil {
		t.Fatal(err)
	}

	if size, err := s.Append("n1", fsm.AttemptRef{N: 1}, 0, []byte("abc")); err != nil || size != 3 {
		t.Errorf("the replica has %d bytes: %v", size, err)
	}
}
