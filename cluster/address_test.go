package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
)

// TestRaftDialVerifiesNodeID dials one node at another node's address, as can happen after DHCP reassigns addresses.
// The response must not count for the intended node.
func TestRaftDialVerifiesNodeID(t *testing.T) {
	a, b, c := threeNodes(t)
	addr, err := addressProvider{a.members, &a.raft}.ServerAddr(raft.ServerID(b.nodeID))
	if want := b.nodeID + "@" + b.Addr().String(); err != nil || string(addr) != want {
		t.Fatalf("address of b = %q, want %q: %v", addr, want, err)
	}
	preVote := func(node string) error {
		target := raft.ServerAddress(node + "@" + b.Addr().String())
		request := raft.RequestPreVoteRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax,
			ID: []byte(a.nodeID), Addr: []byte(target)}}
		return a.raftTransport.RequestPreVote("unknown node", target, &request, &raft.RequestPreVoteResponse{}) // an unknown ID makes Raft use the given address
	}
	if err := preVote(b.nodeID); err != nil {
		t.Errorf("pre-vote request to b: %v", err)
	}
	if err := preVote(c.nodeID); err == nil || !strings.Contains(err.Error(), b.nodeID) {
		t.Errorf("request for c at b's address = %v, want an error naming b", err)
	}
	if _, err := a.raftTransport.AppendEntriesPipeline("unknown node", raft.ServerAddress(b.Addr().String())); err == nil {
		t.Error("dialed an address without a node ID")
	}
}

// TestJoinListIncludesSelf joins with a host list that includes the joining node.
func TestJoinListIncludesSelf(t *testing.T) {
	a := start(t, loopbackConfig(t, "a"))
	cfg := loopbackConfig(t, "b", a)
	port := freePort(t)
	cfg.Bind = port
	cfg.Join = []string{port, a.Addr().String()}
	b := start(t, cfg)
	b.waitFor("the leader", waitTimeout, func(s Snapshot) bool { return s.HasLeader && s.Leader.ID == a.nodeID })
}

// TestPartialSnapshotsAreDeleted checks the cleanup at startup. Raft never deletes partial snapshots, and each can
// be as large as the state.
func TestPartialSnapshotsAreDeleted(t *testing.T) {
	a := start(t, loopbackConfig(t, "a"))
	a.waitFor("a leader", waitTimeout, func(s Snapshot) bool { return s.HasLeader })
	if err := a.stop(); err != nil {
		t.Fatal(err)
	}
	partial := filepath.Join(a.cfg.DataDir, raftDir, "snapshots", "2-7-1797792179115"+partialSuffix)
	if err := os.MkdirAll(partial, 0o700); err != nil {
		t.Fatal(err)
	}
	start(t, a.cfg)
	if _, err := os.Stat(partial); !os.IsNotExist(err) {
		t.Errorf("partial snapshot still exists: %v", err)
	}
}

func TestDataDirectoryIsNotAPattern(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "node[1]")
	partial := filepath.Join(dir, "snapshots", "2-7-1797792179115"+partialSuffix)
	if err := os.MkdirAll(partial, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := removePartialSnapshots(dir); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(partial); !os.IsNotExist(err) {
		t.Errorf("partial snapshot still exists: %v", err)
	}
}
