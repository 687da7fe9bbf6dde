package sched

import (
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/link"
)

// RegisterNode returns the commands that record a node's hello in the state. It returns none if the state is already
// up to date.
func RegisterNode(s *fsm.State, hello *link.Hello) []fsm.Command {
	old, ok := s.Node(hello.Node.ID)
	if ok && old.SameRegistration(&hello.Node) {
		return nil
	}
	return []fsm.Command{{UpsertNode: &fsm.UpsertNode{Node: hello.Node}}}
}

// storesPublicRead reports whether the state version has fsm.Node.PublicRead.
func storesPublicRead(s *fsm.State) bool { return s.Version() >= stateversion.SafeDefaults }

// UnstartedAttempts returns commands that requeue the attempts that were assigned to an earlier incarnation of the
// node and are missing from its hello. A node persists an attempt before it starts it, so a missing attempt never
// started. Call it only after the commands of RegisterNode have been applied, because until then the earlier
// incarnation can still get new attempts.
//
// The same applies to attempts of an earlier epoch. The node may have finished them in entries that a restore or a
// recovery has lost, and must not get them again.
func UnstartedAttempts(s *fsm.State, hello *link.Hello) []fsm.Command {
	running := runningRefs(hello)
	var out []fsm.Command
	for j := range s.Placed(hello.Node.ID) {
		a, _ := j.Current()
		ref := j.Ref(a)
		if a.Incarnation == hello.Node.Incarnation && a.Token.Epoch == s.Epoch() || running[ref] {
			continue
		}
		message := "its node restarted before it started"
		if a.Status != fsm.Assigned { // another copy of its data directory has reported the start
			message = "its node restarted, and has no record of it"
		}
		if a.Token.Epoch < s.Epoch() {
			message = "the cluster was restored or recovered, and its node no longer runs it"
		}
		out = append(out, fsm.Command{LoseAttempt: &fsm.LoseAttempt{Ref: ref, NeverStarted: true, Message: message}})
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
