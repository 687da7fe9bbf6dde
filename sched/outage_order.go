package sched

import (
	"cmp"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/failedstart"
	"github.com/codepr/narwhal/internal/settings"
)

// This file plans the pushes of a branch in order after an outage. A build enters its concurrency groups when it is
// planned, so an older commit could otherwise deploy last. All tags of a repository count as one branch.

// maxOutageSearch limits the builds that are searched for a push that has met an outage.
const maxOutageSearch = 1000

// branchKey identifies the pushes that wait for each other. An unverified one cannot delay a verified one.
type branchKey struct {
	repo, cloneURL, name string
	unverified           bool
}

// pushedBranch returns the branch of a build. ok is false unless a push has started the build.
func pushedBranch(b *fsm.Build) (key branchKey, ok bool) {
	c := &b.Commit
	isPush := c.Event == fsm.EventPush || c.Event == fsm.EventTag
	return branchKey{c.Repo, c.CloneURL, c.Branch(), c.Unverified}, isPush && b.RetryOf == 0
}

// holdLaterPushes removes the plan jobs that wait for an earlier push from the queue, and records them in r.behind.
func (r *round) holdLaterPushes() {
	if !r.queue.hasPlans {
		return
	}

	s := r.sel.state
	r.behind = make(map[fsm.JobID]fsm.BuildID)
	for branch, plans := range r.plansByBranch() {
		first := slices.MinFunc(plans, func(a, b *fsm.Job) int { return cmp.Compare(a.ID.Build, b.ID.Build) })
		if len(plans) == 1 || !queuedDuringOutage(s, branch, first) {
			continue
		}

		limit, _ := settings.For(s, branch.repo).Duration(failedstart.WaitSetting)
		for _, j := range plans {
			if end := endOfHold(j, limit); j != first && j.Status == fsm.Queued && end.After(r.now) {
				r.behind[j.ID] = first.ID.Build
				r.due = earliest(r.due, end)
			}
		}
	}

	r.queue.jobs = slices.DeleteFunc(r.queue.jobs, func(j *fsm.Job) bool { return r.behind[j.ID] != 0 })
}

// endOfHold returns when a plan job tries the server itself, so that the waits of a branch's pushes do not add up.
func endOfHold(j *fsm.Job, limit time.Duration) time.Time {
	if !j.WaitsUntil.IsZero() {
		return j.WaitsUntil
	}
	return waitingSince(j).Add(limit)
}

// plansByBranch returns the first plan jobs of pushes that are in the queue or placed.
func (r *round) plansByBranch() map[branchKey][]*fsm.Job {
	s := r.sel.state
	plans := make(map[branchKey][]*fsm.Job)
	add := func(j *fsm.Job) {
		if j.ID.Seq != 0 {
			return
		}

		b, _ := s.Build(j.ID.Build)
		if branch, ok := pushedBranch(b); ok {
			plans[branch] = append(plans[branch], j)
		}
	}

	for _, j := range r.queue.jobs {
		add(j)
	}
	for j := range s.AllPlaced() {
		add(j)
	}
	return plans
}

// queuedDuringOutage reports whether a plan job has found a server down, or was queued behind one that has.
func queuedDuringOutage(s *fsm.State, branch branchKey, j *fsm.Job) bool {
	for b := range s.Builds(j.ID.Build + 1) {
		if j.ID.Build-b.ID > maxOutageSearch {
			break
		}
		if other, ok := pushedBranch(b); !ok || other != branch {
			continue
		}

		plan, ok := s.Job(fsm.JobID{Build: b.ID})
		if !ok {
			continue
		}
		if plan.Status == fsm.Passed && plan.EndedAt.Before(j.QueuedAt) {
			break
		}
		if slices.ContainsFunc(plan.Attempts, func(a fsm.Attempt) bool { return a.FailedStart.Waits() }) {
			return true
		}
	}
	return false
}
