package fsm

import "slices"

// OrderBounds lets the scheduler skip its search for plans that must wait. No build after delayed has a first plan that
// has found a server down, and none after follower was started by another build. Deleting a build does not lower a bound,
// so nodes can differ, and Apply must not read them.
func (s *State) OrderBounds() (delayed, follower BuildID) { return s.newestDelayed, s.newestFollower }

func (tx *txn) noteDelayedPlan(j *Job) {
	if j.ID.Seq == 0 && slices.ContainsFunc(j.Attempts, func(a Attempt) bool { return a.FailedStart.Waits() }) {
		tx.newestDelayed = max(tx.newestDelayed, j.ID.Build)
	}
}

func (tx *txn) noteFollower(b *Build) {
	if b.Upstream != nil || b.DispatchedBy != nil || b.Commit.run() != nil {
		tx.newestFollower = max(tx.newestFollower, b.ID)
	}
}
