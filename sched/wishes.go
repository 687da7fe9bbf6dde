package sched

import (
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

// Wishes is what one stream's node is told to run: the full set of attempts when the
// stream begins, and again with each change. It remembers what the node knows by now. It
// is not for concurrent use.
type AssignmentTracker struct {
	hello     *link.Hello
	runs      map[fsm.AttemptRef]bool // what the node said that it runs; it never needs the Work of these
	sentFirst bool
	sent      []link.Assignment       // the set that the node was sent last
	workSent  map[fsm.AttemptRef]bool // attempts of that set: it has their Work
}

// NewWishes are those for a node that said hello, and has been told nothing yet.
func NewAssignmentTracker(hello *link.Hello) *AssignmentTracker {
	return &AssignmentTracker{hello: hello, runs: runningRefs(hello)}
}

// News is the set where it is another than the node was sent last, and nil where it is not; the
// stream's first one is sent in any case. more says that the set is not whole: News is to
// be asked again at once.
func (w *AssignmentTracker) Next(s *fsm.State) (next *link.Wanted, more bool) {
	set := w.wanted(s)
	if w.sentFirst && slices.EqualFunc(set, w.sent, sameAssignment) {
		return nil, false
	}
	set, more = w.attachWork(s, set)
	w.sentFirst, w.sent, w.workSent = true, slices.Clone(set), make(map[fsm.AttemptRef]bool, len(set))
	for i := range w.sent {
		w.sent[i].Work = nil // it may be large
		w.workSent[w.sent[i].Ref] = true
	}
	return &link.Wanted{Epoch: s.Epoch(), Index: s.Index(), Attempts: set}, more
}

// wanted is the full set of attempts that the node should be running: those that
// were given to this start of it, and those of earlier starts that it kept.
func (w *AssignmentTracker) wanted(s *fsm.State) []link.Assignment {
	var out []link.Assignment
	for j := range s.Placed(w.hello.Node.ID) {
		a, _ := j.Current()
		ref := j.Ref(a)
		if a.Incarnation != w.hello.Node.Incarnation && !w.runs[ref] {
			continue
		}
		out = append(out, link.Assignment{Ref: ref, Cancel: j.CanceledBy != "" || a.Moved != "", Decisions: a.Decisions})
	}
	return out
}

// worksAtATime bounds a message: the jobs of a file come to 8 MiB at most (pipeline.MaxWritten),
// a message to link.MaxMessage.
const maxWorkPerMessage = 3

// describe says what each attempt of a set is that the node does not know yet, a few at a time.
// Of those that are left out the node has begun nothing, or it would end them; more says that
// they are to follow.
func (w *AssignmentTracker) attachWork(s *fsm.State, set []link.Assignment) (batch []link.Assignment, more bool) {
	works := 0
	for _, a := range set {
		if !w.runs[a.Ref] && !w.workSent[a.Ref] {
			if works == maxWorkPerMessage {
				more = true
				continue
			}
			works++
			a.Work = Work(s, a.Ref)
		}
		batch = append(batch, a)
	}
	return batch, more
}

// sameWish compares what is wanted of two attempts. Decisions are only ever added.
func sameAssignment(a, b link.Assignment) bool {
	return a.Ref == b.Ref && a.Cancel == b.Cancel && len(a.Decisions) == len(b.Decisions)
}
