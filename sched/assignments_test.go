package sched

import (
	"strconv"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

// nodeWithAttempts returns a log in which one node has an attempt of each of n builds. before is the state with only
// the node.
func nodeWithAttempts(t *testing.T, n int) (l *fakeLog, h link.Hello, before *fsm.State) {
	t.Helper()
	l, h = newFakeLog(), hello("n1", 1)
	l.mustPropose(t, RegisterNode(l.state, &h)...)
	before = l.state
	for i := range n {
		if err := l.push(t.Context(), fsm.Commit{Repo: "acme/api", SHA: strconv.Itoa(i)}); err != nil {
			t.Fatal(err)
		}
		l.mustPropose(t, fsm.Command{AssignJob: &fsm.AssignJob{Job: fsm.JobID{Build: fsm.BuildID(i + 1)}, N: 1,
			Node: "n1", Incarnation: 1}})
	}
	return l, h, before
}

// mustPropose applies commands and fails the test if the first is rejected.
func (l *fakeLog) mustPropose(t *testing.T, commands ...fsm.Command) {
	t.Helper()
	results, err := l.ProposeAll(t.Context(), commands)
	if err != nil || results[0].Err != nil {
		t.Fatal(err, results[0].Err)
	}
}

// If a deferred attempt ends before it is sent, Next must stop reporting more. Otherwise the session would spin.
func TestMoreIsClearedWhenDeferredAttemptEnds(t *testing.T) {
	l, h, _ := nodeWithAttempts(t, maxWorkPerMessage+1)
	tracker := NewAssignmentTracker(&h)
	if next, more := tracker.Next(l.state); next == nil || len(next.Attempts) != maxWorkPerMessage || !more {
		t.Fatalf("got %+v, more = %v", next, more)
	}
	last, _ := l.state.Job(fsm.JobID{Build: maxWorkPerMessage + 1})
	a, _ := last.Current()
	l.mustPropose(t, fsm.Command{LoseAttempt: &fsm.LoseAttempt{Ref: last.Ref(a), NeverStarted: true}})
	if next, more := tracker.Next(l.state); next != nil || more {
		t.Errorf("got %+v, more = %v", next, more)
	}
}

// A leader with a stale state, for example after a pause, does not know the attempts that the node started under
// another leader. Once the leader has caught up, its next set must include all of them, because the node stops any
// attempt that is missing.
func TestRunningAttemptsAreNeverOmitted(t *testing.T) {
	const runs = maxWorkPerMessage + 2
	l, h, stale := nodeWithAttempts(t, runs)
	for j := range l.state.Placed("n1") {
		a, _ := j.Current()
		h.Runs = append(h.Runs, j.Ref(a))
	}
	tracker := NewAssignmentTracker(&h)
	if next, _ := tracker.Next(stale); next == nil || len(next.Attempts) != 0 {
		t.Fatalf("with the stale state: got %+v", next)
	}
	if next, more := tracker.Next(l.state); next == nil || len(next.Attempts) != runs || more {
		t.Errorf("the node runs %d attempts: got %+v, more = %v", runs, next, more)
	}
}
