package sched

import (
	"time"

	"github.com/codepr/narwhal/fsm"
)

// Evictions empties drained nodes in time. A drain's deadline stands in the state, by the
// calendar, so that it outlives leaders; what is left of it when this leader first sees it
// is measured on its monotonic clock. So a clock that steps while a node leads moves nothing,
// and one that was wrong before moves jobs early or late by as much.
//
// It is pure: the times are arguments. It is not for concurrent use.
type Evictions struct {
	deadlines map[fsm.NodeID]drainDeadline
}

type drainDeadline struct {
	wall time.Time // what the state says, by the calendar
	due  time.Time // the same, by this leader's monotonic clock
}

// NewEvictions has seen nothing yet.
func NewEvictions() *Evictions { return &Evictions{} }

// Due lists the attempts that still lie on a node that was to be empty by now, and when
// the next node is to be; zero where none is. wall is what the calendar says now.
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
