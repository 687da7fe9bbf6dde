package copies

import (
	"bytes"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// sync calls Sync for all of a log, and returns how long it took.
func (n *testNode) sync(a *attempt) (time.Duration, error) {
	start := time.Now()
	err := n.replicator.Sync(n.cluster.t.Context(), a.ref, a.path, a.w.Size())
	return time.Since(start), err
}

// ranked returns the other nodes in the order in which n tries them.
func (n *testNode) ranked(a *attempt) (list []*testNode) {
	for _, id := range fsm.Rank(fsm.LogKey(a.ref.Job, a.ref.N), n.Alive()) {
		list = append(list, n.cluster.nodes[id])
	}
	return list
}

// damageReplica changes the node's replica of a log, as a power loss would.
func (n *testNode) damageReplica(a *attempt, damage func([]byte) []byte) {
	t := n.cluster.t
	t.Helper()
	replica, ok := n.replicas.Find(a.ref.Job, a.ref.N)
	if !ok {
		t.Fatalf("%s has no replica", n.id)
	}
	if err := os.WriteFile(replica.Path, damage([]byte(read(t, replica.Path))), 0o600); err != nil {
		t.Fatal(err)
	}
}

func zeroWordTwo(log []byte) []byte { return bytes.Replace(log, []byte("two"), make([]byte, 3), 1) }

func TestSync(t *testing.T) {
	const never = time.Hour
	for name, tt := range map[string]struct {
		// fault is injected when the first peer has the start of the log.
		fault    func(a *attempt, peers []*testNode)
		took     time.Duration
		messages int
		oneCopy  bool
	}{
		"no fault":    {fault: func(*attempt, []*testNode) {}, messages: 1},
		"old release": {fault: func(_ *attempt, p []*testNode) { p[0].oldRelease = true }, messages: 1},
		"long end": {messages: 3, fault: func(a *attempt, _ []*testNode) {
			a.w.Printf("%s", strings.Repeat(strings.Repeat("x", 1023)+"\n", 2*maxBatch>>10))
		}},
		"peer fails": {fault: func(_ *attempt, p []*testNode) { p[0].setResponding(false) }, messages: 2},
		"peer hangs": {fault: func(_ *attempt, p []*testNode) { p[0].delay = never }, took: nextPeerAfter, messages: 2},
		"all are slow": {took: 2 * time.Second, messages: 2, fault: func(_ *attempt, p []*testNode) {
			p[0].delay, p[1].delay = 2*time.Second, 2*time.Second
		}},
		"replica has a hole": {messages: 2, fault: func(a *attempt, p []*testNode) { p[0].damageReplica(a, zeroWordTwo) }},
		"replica is shorter": {messages: 2, fault: func(a *attempt, p []*testNode) {
			p[0].damageReplica(a, func(log []byte) []byte { return log[:5] })
		}},
		"replica is longer": {messages: 2, fault: func(a *attempt, p []*testNode) {
			p[0].damageReplica(a, func(log []byte) []byte { return bytes.Repeat(log, 9) })
		}},
		"old release with a shorter replica": {messages: 2, fault: func(a *attempt, p []*testNode) {
			p[0].oldRelease = true
			p[0].damageReplica(a, func(log []byte) []byte { return log[:5] })
		}},
		"all fail": {oneCopy: true, fault: func(_ *attempt, p []*testNode) {
			p[0].setResponding(false)
			p[1].setResponding(false)
		}},
		"all hang":     {oneCopy: true, took: syncTimeout, fault: func(_ *attempt, p []*testNode) { p[0].delay, p[1].delay = never, never }},
		"all are down": {oneCopy: true, fault: func(_ *attempt, p []*testNode) { p[0].kill(); p[1].kill() }},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, func(cluster *testCluster) {
				cluster.add("n1", "n2", "n3")
				n := cluster.nodes["n1"]
				a := n.startAttempt(1)
				a.w.Printf("one\ntwo")
				advance(gossipWarmUp)
				n.stop() // only Sync sends from here on
				tt.fault(a, n.ranked(a))
				a.w.Printf("three")
				cluster.messages = 0
				took, err := n.sync(a)
				if (err != nil) != tt.oneCopy || took != tt.took {
					t.Fatalf("Sync returned %v after %s; want one copy: %t, after %s", err, took, tt.oneCopy, tt.took)
				}
				if tt.oneCopy {
					return
				}
				if text, _ := cluster.replicaOf(a, "n1"); text != read(t, a.path) || cluster.messages != tt.messages {
					t.Errorf("the replica is %.200q after %d messages; want the log after %d", text, cluster.messages, tt.messages)
				}
			})
		})
	}
}

// A periodic send to a node that hangs holds the log's entry. Sync must not wait for it, and the replica that it
// creates must be deleted after sealing.
func TestSyncWhileAPeriodicSendHangs(t *testing.T) {
	withCluster(t, func(cluster *testCluster) {
		cluster.add("n1", "n2", "n3")
		n := cluster.nodes["n1"]
		a := n.startAttempt(1)
		first := n.ranked(a)[0]
		cluster.locked(func() { first.delay = 8 * time.Second })
		a.w.Printf("one")
		advance(2 * time.Second)
		if took, err := n.sync(a); err != nil || took != nextPeerAfter {
			t.Fatalf("Sync returned %v after %s", err, took)
		}
		n.finish(a)
		cluster.end(a.ref)
		advance(time.Minute)
		if _, at := cluster.replicaOf(a, "n1"); at != "" {
			t.Errorf("the replica of a sealed log is still on %s", at)
		}
	})
}

func TestSyncNeedsNoSecondNode(t *testing.T) {
	for name, configure := range map[string]func(*Config){
		"replication is off": func(c *Config) { c.Alone = true },
		"single node":        func(c *Config) { c.HasPeers = func() bool { return false } },
	} {
		withCluster(t, func(cluster *testCluster) {
			cluster.add("n1")
			n := cluster.nodes["n1"]
			n.stop()
			configure(&n.replicator.cfg)
			a := n.startAttempt(1)
			a.w.Printf("one")
			if took, err := n.sync(a); err != nil || took != 0 {
				t.Errorf("%s: Sync returned %v after %s", name, err, took)
			}
		})
	}
}

// A job can end just after a restart, before gossip knows the other nodes.
func TestSyncWaitsForGossipAfterAStart(t *testing.T) {
	withCluster(t, func(cluster *testCluster) {
		cluster.add("n1", "n2")
		n, other := cluster.nodes["n1"], cluster.nodes["n2"]
		other.setDown(true)
		time.AfterFunc(300*time.Millisecond, func() { other.setDown(false) })
		a := n.startAttempt(1)
		a.w.Printf("one")
		if _, err := n.sync(a); err != nil {
			t.Error(err)
		}
	})
}

func TestSyncKeepsTheReplicaOfATornLog(t *testing.T) {
	withCluster(t, func(cluster *testCluster) {
		cluster.add("n1", "n2")
		n := cluster.nodes["n1"]
		a := n.startAttempt(1)
		a.w.Printf("one\ntwo")
		advance(2 * time.Second)
		whole := read(t, a.path)
		n.kill()
		if err := os.Truncate(a.path, 0); err != nil {
			t.Fatal(err)
		}
		n.start()
		n.replicator.Torn(a.path)
		a.w.Printf("errored")
		if _, err := n.sync(a); err == nil {
			t.Error("Sync reported a second copy")
		}
		if text, _ := cluster.replicaOf(a, "n1"); text != whole {
			t.Errorf("the replica is %q, want %q", text, whole)
		}
	})
}

// The node dies when its job has ended. The node with the replica checks it before it seals it.
func TestAdoptedReplicaIsChecked(t *testing.T) {
	const notice = "32 bytes are missing here: the host crashed before they were written to disk or replicated"
	for name, tt := range map[string]struct {
		output     string
		hole, seal bool
		want       []string
		missing    int64
	}{
		"whole":                 {output: "one\ntwo\nsix", want: []string{"one", "two", "six"}},
		"the job printed zeros": {output: "one\x00\ntwo", want: []string{"one\x00", "two"}},
		"hole":                  {output: "one\ntwo\nsix", hole: true, want: []string{"one", notice, "six"}, missing: 32},
		"zeros and a hole":      {output: "on\x00\ntwo", hole: true, want: []string{notice, notice}, missing: 64},
		"hole and a whole seal": {output: "one\ntwo", hole: true, seal: true, want: []string{"one", "two"}},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, func(cluster *testCluster) {
				cluster.add("n1", "n2", "n3")
				n := cluster.nodes["n1"]
				a := n.startAttempt(1)
				peer := n.ranked(a)[0]
				a.w.Printf("%s", tt.output)
				if _, err := n.sync(a); err != nil {
					t.Fatal(err)
				}
				if tt.seal { // sent, but not registered
					n.finish(a)
					advance(3 * time.Second)
				}
				n.kill()
				if tt.hole {
					peer.damageReplica(a, zeroWordTwo)
				}
				cluster.end(a.ref)
				advance(2 * time.Minute)
				s, ok := cluster.registered(a.ref)
				if !ok {
					t.Fatal("the log was not sealed")
				}
				if got := cluster.sealedLines(peer.id, s.Log); !slices.Equal(got, tt.want) || s.Bytes != a.w.Size()-tt.missing {
					t.Errorf("sealed %q as %d of %d bytes; want %q, with %d missing", got, s.Bytes, a.w.Size(), tt.want, tt.missing)
				}
			})
		})
	}
}
