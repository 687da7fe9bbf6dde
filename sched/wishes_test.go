package sched

import (
	"strconv"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

// given is a node that was given an attempt of each of n builds; before is the state that only
// knows the node.
func given(t *testing.T, n int) (l *onlyLog, h link.Hello, before *fsm.State) {
	t.Helper()
	l, h = newOnlyLog(), hello("n1", 1)
	l.enter(t, Announce(l.state, &h)...)
	before = l.state
	for i := range n {
		if err := l.push(t.Context(), fsm.Commit{Repo: "acme/api", SHA: strconv.Itoa(i)}); err != nil {
			t.Fatal(err)
		}
		l.enter(t, fsm.Command{AssignJob: &fsm.AssignJob{Job: fsm.JobID{Build: fsm.BuildID(i + 1)}, N: 1, Node: "n1", Incarnation: 1}})
	}
	return l, h, before
}

// enter has the log take commands, none of which may be refused.
func (l *onlyLog) enter(t *testing.T, commands ...fsm.Command) {
	t.Helper()
	results, err := l.ProposeAll(t.Context(), commands)
	if err != nil || results[0].Err != nil {
		t.Fatal(err, results[0].Err)
	}
}

// What was to follow, and is gone before it did, is not waited for: the session would ask
// for it on and on.
func TestNothingMoreToSay(t *testing.T) {
	l, h, _ := given(t, worksAtATime+1)
	w := NewWishes(&h)
	if news, more := w.News(l.state); news == nil || len(news.Attempts) != worksAtATime || !more {
		t.Fatalf("it is told %+v, more to follow: %v", news, more)
	}
	last, _ := l.state.Job(fsm.JobID{Build: worksAtATime + 1})
	a, _ := last.Current()
	l.enter(t, fsm.Command{LoseAttempt: &fsm.LoseAttempt{Ref: last.Ref(a), NeverStarted: true}})
	if news, more := w.News(l.state); news != nil || more {
		t.Errorf("it is told %+v, more to follow: %v", news, more)
	}
}

// A leader whose state is behind, as after it was frozen, does not know yet what the node has
// begun under another. Once it does, nothing of that may be missing in a set: the node would end it.
func TestWhatRunsIsNeverLeftOut(t *testing.T) {
	const runs = worksAtATime + 2
	l, h, behind := given(t, runs)
	for j := range l.state.Placed("n1") {
		a, _ := j.Current()
		h.Runs = append(h.Runs, j.Ref(a))
	}
	w := NewWishes(&h)
	if news, _ := w.News(behind); news == nil || len(news.Attempts) != 0 {
		t.Fatalf("by the old state it is told %+v", news)
	}
	if news, more := w.News(l.state); news == nil || len(news.Attempts) != runs || more {
		t.Errorf("it runs %d attempts, and is told %+v, more to follow: %v", runs, news, more)
	}
}
