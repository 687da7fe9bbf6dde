package sched

import (
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

// AssignmentTracker computes the assignments to send on one node's stream: the full set of attempts when the stream
// starts, and again after each change. It remembers what it has already sent. It is not safe for concurrent use.
type AssignmentTracker struct {
	hello     *link.Hello
	runs      map[fsm.AttemptRef]bool // attempts listed in the hello; the node needs no Work for them
	sentFirst bool
	sent      []link.Assignment       // the set that was sent last
	workSent  map[fsm.AttemptRef]bool // attempts in sent; the node already has their Work
}

// NewAssignmentTracker returns the tracker for a new stream that began with hello.
func NewAssignmentTracker(hello *link.Hello) *AssignmentTracker {
	return &AssignmentTracker{hello: hello, runs: runningRefs(hello)}
}

// Next returns the node's assignments if they differ from the last set sent, and nil otherwise. The first call
// always returns a set. If more is true, the set is incomplete and the caller must call Next again immediately.
func (tr *AssignmentTracker) Next(s *fsm.State) (next *link.Wanted, more bool) {
	set := tr.wanted(s)
	if tr.sentFirst && slices.EqualFunc(set, tr.sent, sameAssignment) {
		return nil, false
	}
	set, more = tr.attachWork(s, set)
	tr.sentFirst, tr.sent, tr.workSent = true, slices.Clone(set), make(map[fsm.AttemptRef]bool, len(set))
	for i := range tr.sent {
		tr.sent[i].Work = nil // Work can be large
		tr.workSent[tr.sent[i].Ref] = true
	}
	return &link.Wanted{Epoch: s.Epoch(), Index: s.Index(), Attempts: set}, more
}

// wanted returns all attempts that the node should be running: the attempts assigned to its current incarnation, and
// the attempts of earlier incarnations that its hello lists.
func (tr *AssignmentTracker) wanted(s *fsm.State) []link.Assignment {
	var out []link.Assignment
	for j := range s.Placed(tr.hello.Node.ID) {
		a, _ := j.Current()
		ref := j.Ref(a)
		if a.Incarnation != tr.hello.Node.Incarnation && !tr.runs[ref] {
			continue
		}
		out = append(out, link.Assignment{Ref: ref, Cancel: j.CanceledBy != "" || a.Moved != "", Decisions: a.Decisions})
	}
	return out
}

// maxWorkPerMessage keeps a message below link.MaxMessage. The jobs of one pipeline file take at most 8 MiB
// (pipeline.MaxEncoded).
const maxWorkPerMessage = 3

// attachWork adds Work to the attempts that are new to the node, at most maxWorkPerMessage at a time. It omits
// further new attempts and sets more. Only attempts that the node has not started may be omitted, because the node
// stops any attempt that is missing from the set.
func (tr *AssignmentTracker) attachWork(s *fsm.State, set []link.Assignment) (batch []link.Assignment, more bool) {
	attached := 0
	for _, a := range set {
		if !tr.runs[a.Ref] && !tr.workSent[a.Ref] {
			if attached == maxWorkPerMessage {
				more = true
				continue
			}
			attached++
			a.Work = Work(s, a.Ref)
		}
		batch = append(batch, a)
	}
	return batch, more
}

// sameAssignment reports whether two assignments are equal, ignoring Work. Decisions are append-only, so comparing
// their number is enough.
func sameAssignment(a, b link.Assignment) bool {
	return a.Ref == b.Ref && a.Cancel == b.Cancel && len(a.Decisions) == len(b.Decisions)
}
