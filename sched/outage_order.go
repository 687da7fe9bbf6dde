package sched

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/failedstart"
	"github.com/codepr/narwhal/internal/lib/refname"
	"github.com/codepr/narwhal/internal/settings"
)

// This file plans the pushes of a branch in order after an outage. A build enters its concurrency groups when it is
// planned, so an older commit could otherwise deploy last. Every event counts as a push, and waits only for its own kind. A
// pull request counts as a branch, and so do all tags of a repository.

// maxOutageSearch limits the builds that are searched for a push that has met an outage.
const maxOutageSearch = 1000

// branchKey identifies the pushes that wait for each other. An unverified one cannot delay a verified one, nor can an
// unprotected tag or run delay a protected one.
type branchKey struct {
	repo, cloneURL, name  string
	event                 fsm.Event
	pullRequest           int
	unverified, protected bool
	retry                 bool
}

// pushedBranch returns the branch of a build. ok is false for an upload, and for what an outsider has started on a branch.
func pushedBranch(s *fsm.State, b *fsm.Build) (key branchKey, ok bool) {
	c := &b.Commit
	key = branchKey{
		repo: c.Repo, cloneURL: c.CloneURL, name: c.Ref, event: c.Event, pullRequest: c.PullRequest, unverified: c.Unverified,
		retry: b.RetryOf != 0,
	}

	if run := followedRun(b); run != nil {
		key.name, key.protected = run.Ref, run.Protected
	} else if c.Tag() != "" {
		key.protected = s.OnProtectedRef(*c)
	}
	key.name = refname.Series(key.name)

	isOutsider := c.Activity != nil && c.Event != fsm.EventPullRequest && s.Trust(b) == fsm.TrustFork
	return key, c.Bundle == "" && !isOutsider
}

// holdLaterPushes removes the jobs that wait for an earlier push from the queue, and records them in r.behind.
func (r *round) holdLaterPushes() {
	r.behind = make(map[fsm.JobID]fsm.BuildID)
	r.holdLaterChains()
	r.dropHeld() // the other rules go by ID, and must not wait for these

	r.holdLaterPlans()
	r.holdLaterGroupJobs()
	r.dropHeld()
}

func (r *round) dropHeld() {
	if len(r.behind) > 0 {
		r.queue.jobs = slices.DeleteFunc(r.queue.jobs, func(j *fsm.Job) bool { return r.behind[j.ID] != 0 })
	}
}

func (r *round) holdLaterPlans() {
	if !r.queue.hasPlans || !mayFollowOutage(r.sel.state, r.oldestPlan()) {
		return
	}

	s := r.sel.state
	for branch, plans := range r.plansByBranch() {
		first := slices.MinFunc(plans, func(a, b *fsm.Job) int { return cmp.Compare(a.ID.Build, b.ID.Build) })
		if len(plans) == 1 || !queuedDuringOutage(s, branch, first) {
			continue
		}

		for _, j := range plans {
			if j != first && j.Status == fsm.Queued && s.RollbackOf(j) == nil {
				r.holdBehind(j, first.ID.Build, j.QueuedAt)
			}
		}
	}
}

// oldestPlan returns the first build with a plan job that is in the queue or placed.
func (r *round) oldestPlan() fsm.BuildID {
	oldest := r.queue.oldestPlan
	for j := range r.sel.state.AllPlaced() {
		if j.ID.Seq == 0 {
			oldest = min(oldest, j.ID.Build)
		}
	}
	return oldest
}

// mayFollowOutage reports whether queuedDuringOutage can be true for a build, or for a later one.
func mayFollowOutage(s *fsm.State, id fsm.BuildID) bool {
	delayed, _ := s.OrderBounds()
	return delayed != 0 && id <= delayed+maxOutageSearch
}

// holdBehind makes a job wait for an earlier build, unless it has waited long enough. The wait does not begin before since.
func (r *round) holdBehind(j *fsm.Job, earlier fsm.BuildID, since time.Time) {
	limit, _ := settings.For(r.sel.state, j.Repo).Duration(failedstart.WaitSetting)
	end := endOfHold(j, limit)
	if since.Add(limit).After(end) {
		end = since.Add(limit)
	}

	if end.After(r.now) {
		r.behind[j.ID] = earlier
		r.due = earliest(r.due, end)
	}
}

func behindReason(earlier fsm.BuildID) fsm.Reason {
	message := fmt.Sprintf("waiting for the earlier build %d, which was delayed and may deploy", earlier)
	return fsm.Reason{Code: fsm.ReasonBackoff, Message: message}
}

// endOfHold returns when a job tries the server itself, so that the waits of a branch's pushes do not add up.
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
		if branch, ok := pushedBranch(s, b); ok {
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
	if !mayFollowOutage(s, j.ID.Build) {
		return false
	}

	for b := range s.Builds(j.ID.Build + 1) {
		if j.ID.Build-b.ID > maxOutageSearch {
			break
		}
		if other, ok := pushedBranch(s, b); !ok || other != branch {
			continue
		}

		plan, ok := s.Job(fsm.JobID{Build: b.ID})
		if !ok {
			continue
		}

		endedEarlier := plan.Status.Terminal() && plan.EndedAt.Before(j.QueuedAt)
		if endedEarlier && plan.Status == fsm.Passed {
			break
		}
		if !endedEarlier && plan.TakenFrom == nil && outageTries(plan) > 0 {
			return true
		}
	}
	return false
}
