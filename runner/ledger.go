package runner

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

// record is one ledger record. Exactly one field is set.
type record struct {
	Accepted *acceptedRecord `cbor:"1,keyasint,omitempty"`
	Started  *fsm.AttemptRef `cbor:"2,keyasint,omitempty"` // its process was started
	Ended    *endedRecord    `cbor:"3,keyasint,omitempty"`
	Closed   *closedRecord   `cbor:"4,keyasint,omitempty"`
}

type acceptedRecord struct {
	Ref  fsm.AttemptRef `cbor:"1,keyasint"`
	Work link.Work      `cbor:"2,keyasint"`
	Boot string         `cbor:"3,keyasint,omitempty"` // Config.Boot when the attempt was accepted
	// FenceGrace is Config.FenceGrace when the attempt was accepted. It is 0 in the records of earlier releases.
	FenceGrace time.Duration `cbor:"4,keyasint,omitempty"`
}

type endedRecord struct {
	Ref     fsm.AttemptRef `cbor:"1,keyasint"`
	Outcome fsm.Outcome    `cbor:"2,keyasint"`
}

// closedRecord closes an attempt. The ledger then remembers only that the attempt existed, so that it is never
// started again.
type closedRecord struct {
	Ref fsm.AttemptRef `cbor:"1,keyasint"`
	// Dropped means that the attempt was superseded and no leader accepted its outcome.
	Dropped bool `cbor:"2,keyasint,omitempty"`
}

// ledgerEntry is an attempt that is not closed.
type ledgerEntry struct {
	Ref     fsm.AttemptRef
	Work    link.Work
	Boot    string
	Started bool
	Outcome *fsm.Outcome // nil until it has ended

	FenceGrace time.Duration
}

// maxClosed is the number of closed attempts to remember; the oldest are forgotten first. A stale assignment is at
// most seconds old, so this leaves hours of margin.
const maxClosed = 4096

// ledgerState is the result of applying the ledger's records. It keeps attempts in the order in which they were
// accepted.
type ledgerState struct {
	open   map[fsm.AttemptRef]*ledgerEntry
	order  []fsm.AttemptRef // keys of open; may include closed attempts until the next compaction
	closed []closedRecord
}

func newLedgerState() *ledgerState { return &ledgerState{open: map[fsm.AttemptRef]*ledgerEntry{}} }

// apply is idempotent, so replaying a record that a compaction already included has no effect.
func (s *ledgerState) apply(r record) {
	switch {
	case r.Accepted != nil:
		if s.open[r.Accepted.Ref] == nil {
			s.open[r.Accepted.Ref] = &ledgerEntry{
				Ref: r.Accepted.Ref, Work: r.Accepted.Work, Boot: r.Accepted.Boot, FenceGrace: r.Accepted.FenceGrace,
			}
			s.order = append(s.order, r.Accepted.Ref)
		}
	case r.Started != nil:
		if e := s.open[*r.Started]; e != nil {
			e.Started = true
		}
	case r.Ended != nil:
		if e := s.open[r.Ended.Ref]; e != nil && e.Outcome == nil {
			e.Outcome = &r.Ended.Outcome
		}
	case r.Closed != nil:
		delete(s.open, r.Closed.Ref)
		s.closed = append(s.closed, *r.Closed)
		if len(s.closed) >= 2*maxClosed {
			s.closed = slices.Clone(s.closed[len(s.closed)-maxClosed:])
		}
	}
}

// entries lists the open attempts, oldest first.
func (s *ledgerState) entries() []ledgerEntry {
	out := make([]ledgerEntry, 0, len(s.open))
	s.order = slices.DeleteFunc(s.order, func(ref fsm.AttemptRef) bool {
		e := s.open[ref]
		if e != nil {
			out = append(out, *e)
		}
		return e == nil
	})
	return out
}

// records returns the shortest list of records that reproduces the state.
func (s *ledgerState) records() []record {
	var out []record
	for _, c := range s.closed[max(0, len(s.closed)-maxClosed):] {
		out = append(out, record{Closed: &c})
	}
	for _, e := range s.entries() {
		out = append(out, record{Accepted: &acceptedRecord{
			Ref: e.Ref, Work: e.Work, Boot: e.Boot, FenceGrace: e.FenceGrace,
		}})
		if e.Started {
			out = append(out, record{Started: &e.Ref})
		}
		if e.Outcome != nil {
			out = append(out, record{Ended: &endedRecord{Ref: e.Ref, Outcome: *e.Outcome}})
		}
	}
	return out
}

// ledger persists the node's attempts in one append-only file. Concurrent appends share an fsync. After a disk error
// every later call returns that error, because the file's contents are unknown.
type ledger struct {
	enc cbor.EncMode

	mu    sync.Mutex // guards state and next
	state *ledgerState
	next  *batch

	fileMu sync.Mutex // held while writing; guards file
	file   ledgerFile
}

// batch collects the records that are written with one fsync.
type batch struct {
	buf  []byte
	done bool // done and err are guarded by ledger.fileMu
	err  error
}

// openLedger opens or creates the ledger at path. truncated is the size of the torn write that it removed from the
// end.
func openLedger(path string) (l *ledger, truncated int64, err error) {
	enc, err := cbor.EncOptions{Time: cbor.TimeRFC3339Nano}.EncMode()
	if err != nil {
		return nil, 0, fmt.Errorf("set up cbor: %w", err)
	}
	l = &ledger{enc: enc, state: newLedgerState(), next: &batch{}}
	truncated, err = l.file.open(path, func(payload []byte) error {
		var r record
		if err := cbor.Unmarshal(payload, &r); err != nil {
			return err
		}
		l.state.apply(r)
		return nil
	})
	if err != nil {
		return nil, 0, fmt.Errorf("open ledger %s: %w", path, err)
	}
	if l.file.size > compactAt {
		if err := l.compact(); err != nil && !errors.Is(err, syscall.ENOSPC) {
			return nil, 0, err
		}
	}
	return l, truncated, nil
}

// append writes records and returns when they are durable.
func (l *ledger) append(records ...record) error {
	b, err := l.enqueue(records)
	if err != nil {
		return err
	}
	return l.flush(b)
}

// appendLazy queues records for the next append. Use it only for records that may safely be lost in a crash.
func (l *ledger) appendLazy(records ...record) error {
	_, err := l.enqueue(records)
	return err
}

func (l *ledger) enqueue(records []record) (*batch, error) {
	frames := make([]byte, 0, 512)
	for _, r := range records {
		payload, err := l.enc.Marshal(r)
		if err != nil {
			return nil, fmt.Errorf("encode ledger record: %w", err)
		}
		frames = appendFrame(frames, payload)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range records {
		l.state.apply(r)
	}
	l.next.buf = append(l.next.buf, frames...)
	return l.next, nil
}

// flush writes b unless another caller already has. Callers that block here during one fsync share the next one.
func (l *ledger) flush(b *batch) error {
	l.fileMu.Lock()
	defer l.fileMu.Unlock()
	if b.done {
		return b.err
	}
	oversized := l.file.size > l.file.compacted*8+compactAt
	if oversized {
		b.err = l.compact() // includes the records of b
	} else {
		l.mu.Lock()
		l.next = &batch{}
		l.mu.Unlock()
	}
	if !oversized || errors.Is(b.err, syscall.ENOSPC) { // the old file has preallocated space
		b.err = l.file.write(b.buf)
	}
	b.done = true
	return b.err
}

// compact replaces the file with one that holds only the current state. The caller holds fileMu or has exclusive
// access.
func (l *ledger) compact() error {
	l.mu.Lock()
	l.next = &batch{}
	records := l.state.records()
	l.mu.Unlock()
	var frames []byte
	for _, r := range records {
		payload, err := l.enc.Marshal(r)
		if err != nil {
			return fmt.Errorf("encode ledger record: %w", err)
		}
		frames = appendFrame(frames, payload)
	}
	return l.file.replace(frames)
}

// close flushes the queued records and closes the file.
func (l *ledger) close() error {
	l.mu.Lock()
	b := l.next
	l.mu.Unlock()
	err := l.flush(b)
	l.fileMu.Lock()
	defer l.fileMu.Unlock()
	if cerr := l.file.close(); err == nil {
		err = cerr
	}
	return err
}
