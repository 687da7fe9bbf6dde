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
const otherVersion = "run the newest version that any node of the cluster has had; if that does not help, restore a snapshot (narwhal snapshot restore)"

// driver lets Raft drive a Machine.
type driver struct {
	machine Machine
	fatal   chan error // one slot

	mu     sync.Mutex
	broken error
}

func newDriver(m Machine) *driver {
	return &driver{machine: m, fatal: make(chan error, 1)}
}

// breakDown stops the machine for good: an entry must not be skipped.
func (d *driver) breakDown(err error) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.broken == nil {
		d.broken = err
		d.fatal <- err
	}
	return d.broken
}

func (d *driver) err() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.broken
}

// Apply returns the machine's result, or an error once it has broken down. A machine that
// panics has: the process would be started again, and come to the same entry.
func (d *driver) Apply(entry *raft.Log) (answer any) {
	if err := d.err(); err != nil {
		return err
	}
	defer func() {
		if reason := recover(); reason != nil {
			answer = d.breakDown(fmt.Errorf("%w: entry %d: %v; %s\n%s", ErrMachine, entry.Index, reason, otherVersion, debug.Stack()))
		}
	}()
	result, err := d.machine.Apply(entry.Index, entry.Term, entry.Data)
	if err != nil {
		return d.breakDown(fmt.Errorf("%w: entry %d: %w; %s", ErrMachine, entry.Index, err, otherVersion))
	}
	return applied{result}
}

// applied tells a result, whatever its type, from a breakdown.
type applied struct{ result any }

// Snapshot is refused after a breakdown: Raft would take it for one that holds
// the entries that were not applied.
func (d *driver) Snapshot() (raft.FSMSnapshot, error) {
	if err := d.err(); err != nil {
		return nil, err
	}
	return snapshot(d.machine.Snapshot()), nil
}

// Restore breaks the machine down, too, where it can't read the snapshot: Raft would try
// an older one, with which entries may be missing.
func (d *driver) Restore(r io.ReadCloser) error {
	if err := d.err(); err != nil {
		return err
	}
	if err := d.machine.Restore(r); err != nil {
		return d.breakDown(fmt.Errorf("%w: restore snapshot: %w; %s", ErrMachine, err, otherVersion))
	}
	return nil
}

// snapshot writes the state as it was at an entry.
type snapshot func(io.Writer) error

// Persist implements raft.FSMSnapshot.
func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if err := s(sink); err != nil {
		_ = sink.Cancel()
		return fmt.Errorf("write snapshot: %w", err)
	}
	return sink.Close()
}

// Release implements raft.FSMSnapshot.
func (snapshot) Release() {}
