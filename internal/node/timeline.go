package main

import (
	"sync/atomic"

	"github.com/codepr/narwhal/fsm"
)

// turns tells what happens to builds to whom it concerns, once in the whole cluster: an
// entry of the log counts at the node that led in its term, whoever applies it and how
// often. What a leader committed just before it died may so be counted by nobody.
type turns struct {
	term atomic.Uint64
	each []func(*fsm.State, *fsm.Build, fsm.Moment) // must not block
}

// lead says in which term this node leads. It is never taken back: what others commit of
// this term after it are this node's commands.
func (t *turns) lead(term uint64) { t.term.Store(term) }

// seen takes each state that a log entry has made, in their order.
func (t *turns) seen(s *fsm.State) {
	term := t.term.Load()
	for b, m := range s.Turns() {
		if m.Term != term {
			return // the whole entry is another's
		}
		for _, tell := range t.each {
			tell(s, b, m)
		}
	}
}
