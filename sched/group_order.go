package sched

import (
	"cmp"
	"slices"

	"github.com/codepr/narwhal/fsm"
)

// This file keeps a slow or failed server from changing the order in which the pushes of a branch use a concurrency
// group. A job waits only for a build that has a placed job or one that may start, so two builds never wait for each
// other. A workflow's job waits with its claim, which fsm.Apply then passes to the earlier build.

// maxEarlierPushes limits the builds that are compared with one job. Each of them waits for those before it.
const maxEarlierPushes = 8

// holdLaterGroupJobs holds the jobs that would use their group before an earlier push.
func (r *round) holdLaterGroupJobs() {
	s := r.sel.state
	var delayed map[branchKey][]fsm.BuildID

	for _, j := range r.queue.jobs {
		if !keepsPushOrder(j) {
			continue
		}

		b, _ := s.Build(j.ID.Build)
		branch, ok := pushedBranch(b)
		if !ok {
			continue
		}

		if delayed == nil {
			delayed = r.delayedPushes()
		}

		n, _ := slices.BinarySearch(delayed[branch], b.ID)
		for _, id := range delayed[branch][max(0, n-maxEarlierPushes):n] {
			if mayNeedGroup(s, id, j) {
				r.holdBehind(j, id)
				break
			}
		}
	}
}

// keepsPushOrder reports whether only its group orders a job. An environment refuses an older commit by itself, and users
// choose the order of approvals.
func keepsPushOrder(j *fsm.Job) bool {
	return j.Kind == fsm.KindRun && hasGroup(j) && j.Environment() == "" && j.ApprovedBy == ""
}

// delayedPushes returns the delayed builds that have a job in the queue or on a node, oldest first.
func (r *round) delayedPushes() map[branchKey][]fsm.BuildID {
	s := r.sel.state
	var ids []fsm.BuildID
	for _, j := range r.queue.jobs {
		ids = append(ids, j.ID.Build)
	}
	for j := range s.AllPlaced() {
		ids = append(ids, j.ID.Build)
	}
	slices.Sort(ids)

	delayed := make(map[branchKey][]fsm.BuildID)
	for _, id := range slices.Compact(ids) {
		b, _ := s.Build(id)
		if branch, ok := pushedBranch(b); ok && isDelayed(s, id) {
			delayed[branch] = append(delayed[branch], id)
		}
	}
	return delayed
}

// isDelayed reports whether a build is not planned yet, was planned late, or has met an outage.
func isDelayed(s *fsm.State, id fsm.BuildID) bool {
	for j := range s.Jobs(id) {
		isLatePlan := j.ID.Seq == 0 && (!j.Status.Terminal() || j.EndedAt.Sub(j.QueuedAt) > planStallsAfter)
		if isLatePlan || outageTries(j) > 0 {
			return true
		}
	}
	return false
}

// mayNeedGroup reports whether a build may still queue a job in a group of j.
func mayNeedGroup(s *fsm.State, id fsm.BuildID, j *fsm.Job) bool {
	earlier, _ := s.Build(id)
	later, _ := s.Build(j.ID.Build)

	for other := range s.Jobs(id) {
		switch {
		case other.Status.Terminal():
		case other.ID.Seq == 0: // neither its groups nor its trust level are known yet
			return true
		case s.Trust(earlier) != s.Trust(later):
			return false
		case isPlaceholderOf(other, j):
			return true
		case other.Status == fsm.Blocked && s.SharesGroup(other, j):
			return true
		}
	}
	return false
}

// isPlaceholderOf reports whether a follow-up plan will replace other with a job like j.
func isPlaceholderOf(other, j *fsm.Job) bool {
	spec := cmp.Or(other.Placeholder, other.Spec)
	return spec != nil && spec.Deferred != nil && (spec.Name == j.Name || spec.Name == j.Spec.Of)
}
