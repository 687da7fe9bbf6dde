package sched

import (
	"context"
	"fmt"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

// admits reports whether n's reservation, if any, allows a job.
func admits(s *fsm.State, n *fsm.Node, j *fsm.Job) bool {
	_, refusal := s.Reservation(n, j)
	return refusal == ""
}

// awaitsReservation reports whether the node has asked for a reservation that the state does not have yet.
func (p Presence) awaitsReservation(n *fsm.Node) bool { return p.Reserved && len(n.ReservedFor) == 0 }

// confirmReservation stores the node's reservation as soon as the state version allows it, and then tells the node.
// It returns early, without an error, if ctx is done.
func (s *session) confirmReservation(ctx context.Context) error {
	stored, err := s.registerWhen(ctx, (*fsm.State).SupportsReservations)
	if stored {
		s.queue(ctx, &link.Down{Reserved: true})
	}
	return err
}

// registerWhen waits until the state is supported, and then registers the node again. It returns false and no error if
// ctx is done first.
func (s *session) registerWhen(ctx context.Context, supported func(*fsm.State) bool) (bool, error) {
	for {
		state, newer := s.d.cfg.States.Watch()
		if supported(state) {
			if err := s.propose(ctx, RegisterNode(state, s.hello)); err != nil {
				return false, fmt.Errorf("register node %s again: %w", s.node.ID, err)
			}
			return true, nil
		}
		select {
		case <-newer:
		case <-ctx.Done():
			return false, nil
		}
	}
}
