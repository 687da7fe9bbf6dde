package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
)

// TestAnotherNodeAtTheAddress asks one node where another was, as after the router has given
// their addresses out anew: what it says must not count for that one.
func TestAnotherNodeAtTheAddress(t *testing.T) {
	a, b, c := threeNodes(t)
	addr, err := roster{a.board, &a.raft}.ServerAddr(raft.ServerID(b.nodeID))
	if want := b.nodeID + "@" + b.Addr().String(); err != nil || string(addr) != want {
		t.Fatalf("b is at %q, want %q: %v", addr, want, err)
	}
	ask := func(node string) error {
		at := raft.ServerAddress(node + "@" + b.Addr().String())
		request := raft.RequestPreVoteRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(a.nodeID), Addr: []byte(at)}}
		return a.trans.RequestPreVote("nobody that is known", at, &request, &raft.RequestPreVoteResponse{}) // so that it goes to this address
	}
	if err := ask(b.nodeID); err != nil {
		t.Errorf("ask b: %v", err)
	}
	if err := ask(c.nodeID); err == nil || !strings.Contains(err.Error(), b.nodeID) {
		t.Errorf("b has answered for c: %v", err)
	}
	if _, err := a.trans.AppendEntriesPipeline("nobody that is known", raft.ServerAddress(b.Addr().String())); err == nil {
		t.Error("an address without a node is dialed")
	}
}

// TestOneListForAllHosts joins by a list that has the newcomer, too.
func TestOneListForAllHosts(t *testing.T) {
	a := start(t, real(t, "a"))
	cfg := real(t, "b", a)
	port := freePort(t)
	cfg.Bind = port
	cfg.Join = []string{port, a.Addr().String()}
	b := start(t, cfg)
	b.until("the leader", soon, func(s Snapshot) bool { return s.HasLeader && s.Leader.ID == a.nodeID })
}

// TestTornSnapshotsGo: Raft leaves them lying, and each has the size of the state.
func TestTornSnapshotsGo(t *testing.T) {
	a := start(t, real(t, "a"))
	a.until("a leader", soon, func(s Snapshot) bool { return s.HasLeader })
	if err := a.stop(); err != nil {
		t.Fatal(err)
	}
	torn := filepath.Join(a.cfg.DataDir, raftDir, "snapshots", "2-7-1797792179115"+tornSuffix)
	if err := os.MkdirAll(torn, 0o700); err != nil {
		t.Fatal(err)
	}
	start(t, a.cfg)
	if _, err := os.Stat(torn); !os.IsNotExist(err) {
		t.Errorf("it is there: %v", err)
	}
}
