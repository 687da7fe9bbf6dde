package mask

import (
	"slices"
	"sync"
	"sync/atomic"
)

// Set holds the values to mask. A nil Set masks nothing, and so does the zero value until Add is called. A Set is safe
// for concurrent use.
type Set struct {
	current atomic.Pointer[automaton]
	stale   atomic.Bool // current lacks a value

	mu     sync.Mutex
	values []string
}

// New returns a Set for all forms of the values, or nil if there is nothing to mask.
func New(values []string) *Set {
	s := new(Set)
	s.Add(values...)
	if s.automaton() == nil {
		return nil
	}
	return s
}

// Add masks further values from now on, also in the Streams that exist.
func (s *Set) Add(values ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, value := range values {
		if !slices.Contains(s.values, value) {
			s.values = append(s.values, value)
			s.stale.Store(true)
		}
	}
}

// automaton returns the automaton of all values, or nil. It builds one on demand, so that a series of calls to Add
// builds it once.
func (s *Set) automaton() *automaton {
	if s == nil {
		return nil
	}
	if s.stale.Load() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.stale.Load() {
			s.current.Store(newAutomaton(s.values))
			s.stale.Store(false)
		}
	}
	return s.current.Load()
}
