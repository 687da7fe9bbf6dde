package cluster

import (
	"bytes"
	"io"
	"log/slog"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// scriptedLeader sends a leader's requests to a real Raft follower.
type scriptedLeader struct {
	t         *testing.T
	transport raft.Transport
	follower  raft.ServerAddress
	log       *raft.InmemStore // the follower's
}

// emptyMachine is a raft.FSM without state.
type emptyMachine struct{ raft.FSM }

func (emptyMachine) Restore(r io.ReadCloser) error { return r.Close() }

func newScriptedLeader(t *testing.T) *scriptedLeader {
	t.Helper()
	logger := newRaftLogger(slog.New(slog.DiscardHandler))
	listen := func() *raft.NetworkTransport {
		transport, err := raft.NewTCPTransportWithLogger("127.0.0.1:0", nil, 1, time.Minute, logger)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = transport.Close(); transport.CloseStreams() })
		return transport
	}
	conf, store, transport := raft.DefaultConfig(), raft.NewInmemStore(), newSnapshotTransport(listen())
	conf.LocalID, conf.Logger = "follower", logger
	follower, err := raft.NewRaft(conf, emptyMachine{}, store, store, raft.NewInmemSnapshotStore(), transport)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = follower.Shutdown().Error() })
	transport.serve(follower, store)
	return &scriptedLeader{t, listen(), transport.LocalAddr(), store}
}

var leaderHeader = raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("leader"), Addr: []byte("leader")}

func (l *scriptedLeader) sendSnapshot(index, term uint64) {
	l.t.Helper()
	request := raft.InstallSnapshotRequest{
		RPCHeader: leaderHeader, SnapshotVersion: raft.SnapshotVersionMax, Term: term, LastLogIndex: index,
		LastLogTerm: term, Configuration: raft.EncodeConfiguration(raft.Configuration{}),
	}
	var response raft.InstallSnapshotResponse
	err := l.transport.InstallSnapshot("follower", l.follower, &request, &response, &bytes.Buffer{})
	if err != nil || !response.Success {
		l.t.Fatalf("send the snapshot: %+v, %v", response, err)
	}
}

// sendEntries sends the entries first to last of a term, and checks whether the follower accepts them.
func (l *scriptedLeader) sendEntries(term, first, last uint64, accepted bool) {
	l.t.Helper()
	l.sendEntriesAfter(term, term, first, last, accepted)
}

// sendEntriesAfter is sendEntries for entries that follow one of previousTerm.
func (l *scriptedLeader) sendEntriesAfter(previousTerm, term, first, last uint64, accepted bool) {
	l.t.Helper()
	request := raft.AppendEntriesRequest{
		RPCHeader: leaderHeader, Term: term, PrevLogEntry: first - 1, PrevLogTerm: previousTerm,
	}
	for index := first; index <= last; index++ {
		request.Entries = append(request.Entries, &raft.Log{Index: index, Term: term, Type: raft.LogNoop})
	}
	var response raft.AppendEntriesResponse
	if err := l.transport.AppendEntries("follower", l.follower, &request, &response); err != nil {
		l.t.Fatal(err)
	}
	if response.Success != accepted {
		l.t.Fatalf("entries %d to %d of term %d: accepted is %t", first, last, term, response.Success)
	}
}

func (l *scriptedLeader) wantLast(index, term uint64) {
	l.t.Helper()
	var entry raft.Log
	last, _ := l.log.LastIndex()
	if err := l.log.GetLog(last, &entry); err != nil || last != index || entry.Term != term {
		l.t.Errorf("the last entry is %d of term %d, error %v; want %d of term %d", last, entry.Term, err, index, term)
	}
}

func TestEntriesAfterASnapshot(t *testing.T) {
	t.Run("are accepted again if the response was lost", func(t *testing.T) {
		l := newScriptedLeader(t)
		l.sendEntries(2, 14, 14, false)
		l.sendSnapshot(10, 2)
		l.sendEntries(2, 11, 12, true)
		l.sendEntries(2, 11, 13, true)
		l.wantLast(13, 2)
		l.sendEntries(2, 15, 15, false)
	})
	t.Run("are replaced by a new leader", func(t *testing.T) {
		l := newScriptedLeader(t)
		l.sendSnapshot(10, 2)
		l.sendEntries(2, 11, 13, true)
		l.sendEntries(3, 13, 14, false)
		l.sendEntriesAfter(2, 3, 11, 12, true)
		l.wantLast(12, 3)
		l.sendEntries(2, 11, 14, false)
		l.wantLast(12, 3)
	})
	t.Run("are rejected without the snapshot", func(t *testing.T) {
		l := newScriptedLeader(t)
		if err := l.log.StoreLog(&raft.Log{Index: 11, Term: 1}); err != nil {
			t.Fatal(err)
		}
		l.sendEntries(2, 11, 12, false)
	})
	t.Run("are not appended to uncommitted entries of an earlier term", func(t *testing.T) {
		l := newScriptedLeader(t)
		l.sendEntries(1, 1, 20, true)
		l.sendEntries(2, 14, 14, false)
		l.sendSnapshot(10, 2)
		l.sendEntries(2, 11, 12, false)
		l.wantLast(20, 1)
	})
}
