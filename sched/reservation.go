package sched

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

// reregisterInterval is the delay before the leader tries again to store a node's reservation. The proposer drops the
// reservation from the command while an outdated node is online.
const reregisterInterval = 30 * time.Second

// admits reports whether n's reservation, if any, allows a job.
func admits(s *fsm.State, n *fsm.Node, j *fsm.Job) bool {
	_, refusal := s.Reservation(n, j)
	return refusal == ""
}

// awaitsReservation reports whether the node has asked for a reservation that the state does not have yet.
func (p Presence) awaitsReservation(n *fsm.Node) bool { return p.Reserved && len(n.ReservedFor) == 0 }

// reservationOf returns the entry of its node's reservation that admits a placed job, or "".
func reservationOf(s *fsm.State, j *fsm.Job) (pattern string) {
	a, _ := j.Current()
	if n, ok := s.Node(a.Node); ok {
		pattern, _ = s.Reservation(n, j)
	}
	return pattern
}

// confirmReservation stores the node's reservation as soon as the state version allows it, and then tells the node.
// It returns early, without an error, if ctx is done.
func (s *session) confirmReservation(ctx context.Context) error {
	for ctx.Err() == nil {
		state, newer := s.d.cfg.States.Watch()
		var retry <-chan time.Time
		if state.SupportsReservations() {
			if err := s.propose(ctx, RegisterNode(state, s.hello)); err != nil {
				return fmt.Errorf("store the reservation of node %s: %w", s.node.ID, err)
			}
			state, _ = s.d.cfg.States.Watch()
			if n, ok := state.Node(s.node.ID); ok && slices.Equal(n.ReservedFor, s.node.ReservedFor) {
				s.queue(ctx, &link.Down{Reserved: true})
				return nil
			}
			newer, retry = nil, time.After(reregisterInterval)
		}
		select {
		case <-newer:
		case <-retry:
		case <-ctx.Done():
		}
	}
	return nil
}
