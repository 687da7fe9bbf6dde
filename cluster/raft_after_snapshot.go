package cluster

import (
	"errors"
	"sync"

	"github.com/hashicorp/raft"
)

// snapshotTransport lets a follower accept the first entries after its snapshot more than once. A leader repeats them
// if the response was lost, and a new leader may replace them.
//
// Once a follower's log extends past its snapshot, hashicorp/raft v1.7.3 looks for the entry that precedes a request
// only in that log, and rejects the request. The leader then sends the same snapshot again, in a loop.
//
// A follower whose own uncommitted entry has the snapshot's index has the same loop (hashicorp/raft issue 697). It is
// left to end with the leader's next snapshot, which needs a quorum without that follower. Accepting the request would
// keep the uncommitted entries in the middle of the follower's log, and it could replicate them later.
type snapshotTransport struct {
	*raft.NetworkTransport

	requests  chan raft.RPC
	closed    chan struct{}
	closeOnce sync.Once
	forwarder sync.WaitGroup
}

var (
	_ raft.WithClose   = (*snapshotTransport)(nil)
	_ raft.WithPreVote = (*snapshotTransport)(nil)
)

func newSnapshotTransport(t *raft.NetworkTransport) *snapshotTransport {
	return &snapshotTransport{NetworkTransport: t, requests: make(chan raft.RPC), closed: make(chan struct{})}
}

// Consumer implements raft.Transport.
func (t *snapshotTransport) Consumer() <-chan raft.RPC { return t.requests }

// Close implements raft.WithClose. Raft calls it when it shuts down.
func (t *snapshotTransport) Close() error {
	t.closeOnce.Do(func() { close(t.closed) })
	t.forwarder.Wait()
	return t.NetworkTransport.Close()
}

// serve passes requests to r until the transport is closed.
func (t *snapshotTransport) serve(r *raft.Raft, log raft.LogStore) {
	t.forwarder.Go(func() { t.forward(r, log) })
}

// forward turns off the check of the preceding entry for entries that directly follow the snapshot. That is safe,
// because an applied entry is committed, so every later leader has it.
func (t *snapshotTransport) forward(r *raft.Raft, log raft.LogStore) {
	for {
		var rpc raft.RPC
		select {
		case rpc = <-t.NetworkTransport.Consumer():
		case <-t.closed:
			return
		}
		request, ok := rpc.Command.(*raft.AppendEntriesRequest)
		if ok && request.PrevLogEntry <= r.AppliedIndex() && resumesAfter(log, request.PrevLogEntry) {
			request.PrevLogEntry, request.PrevLogTerm = 0, 0
		}
		select {
		case t.requests <- rpc:
		case <-t.closed:
			return
		}
	}
}

// resumesAfter reports whether a log lacks an entry but has the next one.
func resumesAfter(log raft.LogStore, index uint64) bool {
	var entry raft.Log
	return errors.Is(log.GetLog(index, &entry), raft.ErrLogNotFound) && log.GetLog(index+1, &entry) == nil
}
