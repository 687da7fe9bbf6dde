package sched

import (
	"time"

	"github.com/codepr/narwhal/fsm"
)

// Evictions moves jobs off drained nodes at their deadline. The deadline is stored in the state as a wall-clock
// time, so that it survives a change of leader. Each leader converts it to its monotonic clock when it first sees
// it. A later step of the wall clock therefore has no effect, but a clock that was already wrong shifts the deadline
// by its error.
//
// Evictions takes the time as an argument. It is not safe for concurrent use.
type Evictions struct {
	deadlines map[fsm.NodeID]drainDeadline
}

type drainDeadline struct {
	wall time.Time // the deadline in the state
	due  time.Time // the same deadline on this leader's monotonic clock
}

// NewEvictions returns an Evictions that knows no deadlines yet.
func NewEvictions() *Evictions { return &Evictions{} }

// Due returns the attempts that are still on a node whose deadline has passed, and the next deadline, or zero if
// there is none. wall is the current wall-clock time and now the monotonic time.
func (e *Evictions) Due(s *fsm.State, wall, now time.Time) (move []fsm.MoveAttempt, next time.Time) {
	deadlines := make(map[fsm.NodeID]drainDeadline)
	for n := range s.Nodes() {
		if !n.Drained || n.DrainUntil.IsZero() {
			continue
		}
		known, ok := e.deadlines[n.ID]
		if !ok || !known.wall.Equal(n.DrainUntil) {
			known = drainDeadline{wall: n.DrainUntil, due: now.Add(n.DrainUntil.Sub(wall))}
		}
		deadlines[n.ID] = known
		switch {
		case n.Placed == 0:
		case known.due.After(now):
			next = earliest(next, known.due)
		default:
			move = append(move, attemptsToMove(s, n.ID)...)
		}
	}
	e.deadlines = deadlines
	return move, next
}

func attemptsToMove(s *fsm.State, id fsm.NodeID) (move []fsm.MoveAttempt) {
	for j := range s.Placed(id) {
		if a, _ := j.Current(); a.Moved == "" && j.CanceledBy == "" {
			move = append(move, fsm.MoveAttempt{Ref: j.Ref(a)})
		}
	}
	return move
}
