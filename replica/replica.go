// Package replica holds this node's copy of the replicated state. It applies Raft log entries with fsm.Apply,
// publishes each new state, wakes the goroutines that wait for one, and proposes commands. The Raft log belongs to
// package cluster, and the meaning of commands to package fsm.
//
// Invariant: a published state never changes, and the index of the state that State returns never decreases, except
// when a snapshot is restored.
//
// Start reading at Replica.
package replica

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/codepr/narwhal/fsm"
)

// Replica holds the latest state. It is safe for concurrent use.
type Replica struct {
	state   atomic.Pointer[fsm.State]
	onApply func(*fsm.State)

	mu      sync.Mutex
	changed chan struct{} // closed and replaced when a state is published
}

// New returns a Replica with an empty state.
func New() *Replica {
	r := &Replica{changed: make(chan struct{})}
	r.state.Store(fsm.New())
	return r
}

// OnApply registers fn to be called with the state after each Raft log entry, in order and before that state is
// published. fn must not block. Call OnApply before the first entry is applied.
func (r *Replica) OnApply(fn func(*fsm.State)) { r.onApply = fn }

// State returns the latest state.
func (r *Replica) State() *fsm.State { return r.state.Load() }

// Watch returns the latest state and a channel that is closed when a newer one is published.
func (r *Replica) Watch() (*fsm.State, <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.state.Load(), r.changed
}

// Wait blocks until the entry at index has been applied, and returns the latest state.
func (r *Replica) Wait(ctx context.Context, index uint64) (*fsm.State, error) {
	for {
		s, changed := r.Watch()
		if s.Index() >= index {
			return s, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return s, fmt.Errorf("wait for index %d, at %d: %w", index, s.Index(), ctx.Err())
		}
	}
}

// Apply applies one Raft log entry and returns its []fsm.Result. An error means that this version cannot read the
// entry, and the node must stop.
func (r *Replica) Apply(index, term uint64, entry []byte) (any, error) {
	commands, err := fsm.DecodeEntry(entry)
	if err != nil {
		return nil, fmt.Errorf("Raft log entry %d: %w", index, err)
	}
	next, results := fsm.Apply(r.State(), index, term, commands)
	if r.onApply != nil {
		r.onApply(next)
	}
	r.publish(next)
	return results, nil
}

func (r *Replica) publish(s *fsm.State) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.state.Store(s)
	close(r.changed)
	r.changed = make(chan struct{})
}
