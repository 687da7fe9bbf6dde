package cluster

import (
	"io"
	"sync"

	"github.com/hashicorp/raft"
)

// snapshotTransport lets a leader repeat the first entries after a snapshot, if the response to them was lost.
//
// Once a follower's log extends past its snapshot, hashicorp/raft v1.7.3 looks for the entry that precedes a request
// only in that log, and rejects the request. The leader then sends the same snapshot again, in a loop.
//
// A follower whose own uncommitted entries reach the snapshot's index has the same loop (hashicorp/raft issue 697). It
// is left to end with the leader's next snapshot, because the follower could otherwise replicate those entries later.
type snapshotTransport struct {
	*raft.NetworkTransport

	mu        sync.Mutex
	followers map[raft.ServerID]followerLog
}

// followerLog describes the log of a follower, as reported to this node in one term.
type followerLog struct {
	term      uint64
	lastIndex uint64
	snapshot  logPosition // the last snapshot that was sent while its log was shorter; zero if there is none
}

type logPosition struct{ index, term uint64 }

var (
	_ raft.WithClose   = (*snapshotTransport)(nil)
	_ raft.WithPreVote = (*snapshotTransport)(nil)
)

func newSnapshotTransport(t *raft.NetworkTransport) *snapshotTransport {
	return &snapshotTransport{NetworkTransport: t, followers: make(map[raft.ServerID]followerLog)}
}

// InstallSnapshot implements raft.Transport.
func (t *snapshotTransport) InstallSnapshot(
	id raft.ServerID, target raft.ServerAddress,
	request *raft.InstallSnapshotRequest, response *raft.InstallSnapshotResponse, data io.Reader,
) error {
	// This is recorded first, because the follower may install a snapshot whose response is lost too.
	t.mu.Lock()
	if f := t.followers[id]; f.term == request.Term && f.lastIndex < request.LastLogIndex {
		f.snapshot = logPosition{request.LastLogIndex, request.LastLogTerm}
		t.followers[id] = f
	}
	t.mu.Unlock()
	return t.NetworkTransport.InstallSnapshot(id, target, request, response, data)
}

// AppendEntries implements raft.Transport. If a follower rejects the entries that directly follow its snapshot, it sends
// them again without the check of the preceding entry. That is safe, because the follower's log was shorter than the
// snapshot, so it has received everything from that entry on from this leader.
func (t *snapshotTransport) AppendEntries(
	id raft.ServerID, target raft.ServerAddress, request *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse,
) error {
	err := t.NetworkTransport.AppendEntries(id, target, request, response)
	if err != nil || response.Term != request.Term {
		return err
	}
	snapshot := t.record(id, response)
	followsSnapshot := snapshot.index > 0 && snapshot == logPosition{request.PrevLogEntry, request.PrevLogTerm}
	if response.Success || !followsSnapshot || response.LastLog <= snapshot.index {
		return nil
	}
	unchecked := *request
	unchecked.PrevLogEntry, unchecked.PrevLogTerm = 0, 0
	return t.NetworkTransport.AppendEntries(id, target, &unchecked, response)
}

// record stores the last index from a follower's response, and returns the follower's snapshot.
func (t *snapshotTransport) record(id raft.ServerID, response *raft.AppendEntriesResponse) logPosition {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.followers[id]
	if f.term != response.Term {
		f = followerLog{term: response.Term}
	}
	f.lastIndex = response.LastLog
	t.followers[id] = f
	return f.snapshot
}
