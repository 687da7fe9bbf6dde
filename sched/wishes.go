package sched

import (
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

// Wishes is what one stream's node is told to run: the full set of attempts when the
// stream begins, and again with each change. It remembers what the node knows by now. It
// is not for concurrent use.
type Wishes struct {
	hello  *link.Hello
	runs   map[fsm.AttemptRef]bool // what the node said that it runs; it never needs the Work of these
	begun  bool
	sent   []link.Assignment       // the set that the node was sent last
	worked map[fsm.AttemptRef]bool // attempts of that set: it has their Work
}

// NewWishes are those for a node that said hello, and has been told nothing yet.
func NewWishes(hello *link.Hello) *Wishes {
	return &Wishes{hello: hello, runs: refs(hello)}
}

// News is the set where it is another than the node was sent last, and nil where it is not; the
// stream's first one is sent in any case. more says that the set is not whole: News is to
// be asked again at once.
func (w *Wishes) News(s *fsm.State) (news *link.Wanted, more bool) {
	set := w.wanted(s)
	if w.begun && slices.EqualFunc(set, w.sent, sameWish) {
		return nil, false
	}
	set, more = w.describe(s, set)
	w.begun, w.sent, w.worked = true, slices.Clone(set), make(map[fsm.AttemptRef]bool, len(set))
	for i := range w.sent {
		w.sent[i].Work = nil // it may be large
		w.worked[w.sent[i].Ref] = true
	}
	return &link.Wanted{Epoch: s.Epoch(), Index: s.Index(), Attempts: set}, more
}

// wanted is the full set of attempts that the node should be running: those that
// were given to this start of it, and those of earlier starts that it kept.
func (w *Wishes) wanted(s *fsm.State) []link.Assignment {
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
const worksAtATime = 3

// describe says what each attempt of a set is that the node does not know yet, a few at a time.
// Of those that are left out the node has begun nothing, or it would end them; more says that
// they are to follow.
func (w *Wishes) describe(s *fsm.State, set []link.Assignment) (few []link.Assignment, more bool) {
	works := 0
	for _, a := range set {
		if !w.runs[a.Ref] && !w.worked[a.Ref] {
			if works == worksAtATime {
				more = true
				continue
			}
			works++
			a.Work = Work(s, a.Ref)
		}
		few = append(few, a)
	}
	return few, more
}

// sameWish compares what is wanted of two attempts. Decisions are only ever added.
func sameWish(a, b link.Assignment) bool {
	return a.Ref == b.Ref && a.Cancel == b.Cancel && len(a.Decisions) == len(b.Decisions)
}
