package cluster

import (
	"fmt"
	"io"
	"runtime/debug"
	"sync"

	"github.com/hashicorp/raft"
)

// Machine is the replicated state machine. Apply and Snapshot are never called concurrently, but the function
// returned by Snapshot may run concurrently with Apply.
type Machine interface {
	// Apply applies one entry deterministically. The rejection of an entry belongs in the result. An error means
	// that this node cannot interpret the entry: the node stops and applies nothing further.
	Apply(index, term uint64, entry []byte) (any, error)
	// Snapshot cheaply captures the current state and returns a function that writes it.
	Snapshot() func(io.Writer) error
	// Restore replaces the state with a snapshot. On error, the state is unchanged.
	Restore(io.Reader) error
}

// upgradeAdvice is the remedy for an entry that cannot be applied. Every node that stores the Raft log reaches the
// same entry.
const upgradeAdvice = "run the newest version that any node of the cluster has run; " +
	"if that does not help, restore a snapshot (narwhal snapshot restore)"

// raftFSM adapts a Machine to raft.FSM.
type raftFSM struct {
	machine Machine
	fatal   chan error // capacity 1

	mu      sync.Mutex
	failure error
}

func newRaftFSM(m Machine) *raftFSM {
	return &raftFSM{machine: m, fatal: make(chan error, 1)}
}

// fail stops the machine permanently, because an entry must never be skipped. It returns the first failure.
func (f *raftFSM) fail(err error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.failure == nil {
		f.failure = err
		f.fatal <- err
	}
	return f.failure
}

func (f *raftFSM) err() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.failure
}

// Apply returns the machine's result, or an error once the machine has failed. A panic counts as a failure, because
// a restarted process would only reach the same entry again.
func (f *raftFSM) Apply(entry *raft.Log) (response any) {
	if err := f.err(); err != nil {
		return err
	}
	defer func() {
		if reason := recover(); reason != nil {
			response = f.fail(fmt.Errorf("%w: entry %d: %v; %s\n%s", ErrUnreadableEntry, entry.Index, reason,
				upgradeAdvice, debug.Stack()))
		}
	}()
	result, err := f.machine.Apply(entry.Index, entry.Term, entry.Data)
	if err != nil {
		return f.fail(fmt.Errorf("%w: entry %d: %w; %s", ErrUnreadableEntry, entry.Index, err, upgradeAdvice))
	}
	return applied{result}
}

// applied wraps a result, so that a result of type error is not mistaken for a failure.
type applied struct{ result any }

// Snapshot returns an error after a failure. Raft would otherwise assume that the snapshot includes the entries that
// were not applied.
func (f *raftFSM) Snapshot() (raft.FSMSnapshot, error) {
	if err := f.err(); err != nil {
		return nil, err
	}
	return fsmSnapshot(f.machine.Snapshot()), nil
}

// Restore fails the machine if the snapshot is unreadable. Raft would otherwise fall back to an older snapshot, and
// entries could be missing.
func (f *raftFSM) Restore(r io.ReadCloser) error {
	if err := f.err(); err != nil {
		return err
	}
	if err := f.machine.Restore(r); err != nil {
		return f.fail(fmt.Errorf("%w: restore snapshot: %w; %s", ErrUnreadableEntry, err, upgradeAdvice))
	}
	return nil
}

// fsmSnapshot writes the state as of one entry.
type fsmSnapshot func(io.Writer) error

// Persist implements raft.FSMSnapshot.
func (s fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	if err := s(sink); err != nil {
		_ = sink.Cancel()
		return fmt.Errorf("write snapshot: %w", err)
	}
	return sink.Close()
}

// Release implements raft.FSMSnapshot.
func (fsmSnapshot) Release() {}
