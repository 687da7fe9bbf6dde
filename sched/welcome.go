package sched

import (
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

// Announce is what a hello has to say to the log: nothing where the state knows
// the node as it is.
func RegisterNode(s *fsm.State, hello *link.Hello) []fsm.Command {
	old, ok := s.Node(hello.Node.ID)
	if ok && old.SameOffer(&hello.Node) {
		return nil
	}
	return []fsm.Command{{UpsertNode: &fsm.UpsertNode{Node: hello.Node}}}
}

// Forgotten lists the attempts that an earlier start of the node was given and
// that this one knows nothing of. A node writes an attempt to its disk before it
// begins it, so what is not there never began. It is asked once the hello has
// been announced: from then on nothing is given to the earlier start.
func UnstartedAttempts(s *fsm.State, hello *link.Hello) []fsm.Command {
	running := runningRefs(hello)
	var out []fsm.Command
	for j := range s.Placed(hello.Node.ID) {
		a, _ := j.Current()
		ref := j.Ref(a)
		if a.Incarnation == hello.Node.Incarnation || running[ref] {
			continue
		}
		out = append(out, fsm.Command{LoseAttempt: &fsm.LoseAttempt{
			Ref: ref, NeverStarted: true, Message: "its node was restarted before it began",
		}})
	}
	return out
}

func runningRefs(hello *link.Hello) map[fsm.AttemptRef]bool {
	m := make(map[fsm.AttemptRef]bool, len(hello.Runs))
	for _, r := range hello.Runs {
		m[r] = true
	}
	return m
}
