package node

import (
	"sync/atomic"

	"github.com/codepr/narwhal/fsm"
)

// eventFanout passes the timeline events of builds to metrics and tracing.
//
// Every node applies each Raft log entry, and may replay it after a restart. To count an event once in the whole cluster,
// only the node that was leader in the entry's term reports it. An event is not counted if its leader dies between
// committing and applying the entry.
type eventFanout struct {
	term        atomic.Uint64 // the last term in which this node was the leader
	subscribers []func(*fsm.State, *fsm.Build, fsm.TimelineEvent)
}

// subscribe adds a subscriber, which must not block. Call it before the node starts.
func (f *eventFanout) subscribe(subscriber func(*fsm.State, *fsm.Build, fsm.TimelineEvent)) {
	f.subscribers = append(f.subscribers, subscriber)
}

// setTerm records that this node is the leader in term. It is not reset when leadership ends, because a later leader can
// still commit entries of that term, and this node must report them.
func (f *eventFanout) setTerm(term uint64) { f.term.Store(term) }

// applied is called with the new state after each Raft log entry, in order.
func (f *eventFanout) applied(s *fsm.State) {
	term := f.term.Load()
	for b, event := range s.LastEntryEvents() {
		if event.Term != term {
			return // all events of an entry have the same term
		}
		for _, subscriber := range f.subscribers {
			subscriber(s, b, event)
		}
	}
}
