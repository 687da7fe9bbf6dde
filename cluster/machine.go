package cluster

import (
	"fmt"
	"io"
	"runtime/debug"
	"sync"

	"github.com/hashicorp/raft"
)

// Machine is the replicated state machine that the log drives. Apply and
// Snapshot are never called at the same time; what Snapshot returned may run
// while Apply does.
type Machine interface {
	// Apply changes the state by one entry, deterministically. What an entry is
	// refused with belongs into the result. An error means that this node cannot
	// understand the entry: the node stops, and nothing is applied after it.
	Apply(index, term uint64, entry []byte) (any, error)
	// Snapshot captures the state at this point, cheaply; the function it returns
	// writes it.
	Snapshot() func(io.Writer) error
	// Restore replaces the state by a snapshot; on an error it changes nothing.
	Restore(io.Reader) error
}

// otherVersion is the way out where an entry can't be applied: every node that holds the log
// comes to it.
const upgradeAdvice = "run the newest version that any node of the cluster has had; if that does not help, restore a snapshot (narwhal snapshot restore)"

// driver lets Raft drive a Machine.
type raftFSM struct {
	machine Machine
	fatal   chan error // one slot

	mu      sync.Mutex
	failure error
}

func newRaftFSM(m Machine) *raftFSM {
	return &raftFSM{machine: m, fatal: make(chan error, 1)}
}

// breakDown stops the machine for good: an entry must not be skipped.
func (d *raftFSM) fail(err error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.failure == nil {
		d.failure = err
		d.fatal <- err
	}
	return d.failure
}

func (d *raftFSM) err() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.failure
}

// Apply returns the machine's result, or an error once it has broken down. A machine that
// panics has: the process would be started again, and come to the same entry.
func (d *raftFSM) Apply(entry *raft.Log) (response any) {
	if err := d.err(); err != nil {
		return err
	}
	defer func() {
		if reason := recover(); reason != nil {
			response = d.fail(fmt.Errorf("%w: entry %d: %v; %s\n%s", ErrUnreadableEntry, entry.Index, reason, upgradeAdvice, debug.Stack()))
		}
	}()
	result, err := d.machine.Apply(entry.Index, entry.Term, entry.Data)
	if err != nil {
		return d.fail(fmt.Errorf("%w: entry %d: %w; %s", ErrUnreadableEntry, entry.Index, err, upgradeAdvice))
	}
	return applied{result}
}

// applied tells a result, whatever its type, from a breakdown.
type applied struct{ result any }

// Snapshot is refused after a breakdown: Raft would take it for one that holds
// the entries that were not applied.
func (d *raftFSM) Snapshot() (raft.FSMSnapshot, error) {
	if err := d.err(); err != nil {
		return nil, err
	}
	return fsmSnapshot(d.machine.Snapshot()), nil
}

// Restore breaks the machine down, too, where it can't read the snapshot: Raft would try
// an older one, with which entries may be missing.
func (d *raftFSM) Restore(r io.ReadCloser) error {
	if err := d.err(); err != nil {
		return err
	}
	if err := d.machine.Restore(r); err != nil {
		return d.fail(fmt.Errorf("%w: restore snapshot: %w; %s", ErrUnreadableEntry, err, upgradeAdvice))
	}
	return nil
}

// snapshot writes the state as it was at an entry.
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
