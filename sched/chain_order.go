package sched

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
)

// This file orders the builds that other builds start, through workflow_run or a trigger job. After an outage, several
// pushes run at once and end in any order. The IDs of the builds that follow them then do not have the order of the
// pushes, on which concurrency groups rely. Such a build waits before its plan, when it holds no group.

// maxEarlierChains limits the builds that are compared with one plan job.
const maxEarlierChains = 64

// slowStart is the time after which a plan delays later chains without another sign of an outage.
const slowStart = time.Minute

// chain lists builds of which each has started the next.
type chain []*fsm.Build

// chainTo returns the chain that ends with b. It omits the builds that are archived.
func chainTo(s *fsm.State, b *fsm.Build) (c chain) {
	for ok := true; ok; b, ok = s.Build(causeOf(b)) {
		c = slices.Insert(c, 0, b)
	}
	return c
}

// causeOf returns the build that has started b, or 0.
func causeOf(b *fsm.Build) fsm.BuildID {
	switch run := followedRun(b); {
	case b.RetryOf != 0:
	case b.Upstream != nil:
		return b.Upstream.Job.Build
	case b.DispatchedBy != nil:
		return b.DispatchedBy.Build
	case run != nil:
		return fsm.BuildID(run.Build)
	}
	return 0
}

// followedRun returns the run whose end has started b, or nil.
func followedRun(b *fsm.Build) *activity.Run {
	if a := b.Commit.Activity; a != nil {
		return a.Run
	}
	return nil
}

func (c chain) last() *fsm.Build { return c[len(c)-1] }

// isDelayed reports whether a job of the chain has met an outage, or may have, or a plan has taken longer than slow.
func (c chain) isDelayed(s *fsm.State, now time.Time, slow time.Duration) bool {
	return c.hasJob(s, func(b *fsm.Build, j *fsm.Job) bool {
		took := planTime(j, now)
		return j.Delayed || outageTries(j) > 0 || took > slow || took > planStallsAfter && waitedForServer(s, b, j)
	})
}

// hasJob searches the chain, and the builds for which its triggers wait. It skips the results that a retry has reused.
func (c chain) hasJob(s *fsm.State, matches func(*fsm.Build, *fsm.Job) bool) bool {
	for _, b := range c {
		for j := range s.Jobs(b.ID) {
			if j.TakenFrom != nil {
				continue
			}
			if matches(b, j) {
				return true
			}

			if !j.IsTrigger() || !j.Spec.Trigger.Wait {
				continue
			}
			if awaited, ok := s.Build(j.Downstream); ok && (chain{awaited}).hasJob(s, matches) {
				return true
			}
		}
	}
	return false
}

// planTime returns how long a first plan has taken, with its wait for a node, but not for other builds of its pull
// request. It is 0 for other jobs.
func planTime(j *fsm.Job, now time.Time) time.Duration {
	switch end := cmp.Or(j.EndedAt, now); {
	case j.ID.Seq != 0 || j.QueuedAt.IsZero():
	case len(j.After) == 0:
		return end.Sub(j.QueuedAt)
	case len(j.Attempts) > 0:
		return end.Sub(j.Attempts[0].AssignedAt)
	}
	return 0
}

// waitedForServer reports whether a server may explain the planTime of a job without a failed attempt.
func waitedForServer(s *fsm.State, b *fsm.Build, j *fsm.Job) bool {
	if causeOf(b) != 0 && (len(j.Attempts) == 0 || j.Attempts[0].AssignedAt.Sub(j.QueuedAt) > planStallsAfter) {
		return true // holdLaterChains may have held it
	}

	branch, _ := pushedBranch(s, b)
	return queuedDuringOutage(s, branch, j)
}

// holdsGroup reports whether a trigger job with a concurrency group waits for a build of the chain. That group has
// ordered it, and an earlier chain may wait for the group.
func (c chain) holdsGroup(s *fsm.State) bool {
	return slices.ContainsFunc(c, func(b *fsm.Build) bool {
		j, ok := waitingTrigger(s, b)
		return ok && hasGroup(j)
	})
}

// waitingTrigger returns the job that waits for the end of b.
func waitingTrigger(s *fsm.State, b *fsm.Build) (j *fsm.Job, ok bool) {
	if b.Upstream == nil {
		return nil, false
	}
	j, ok = s.Job(b.Upstream.Job)
	return j, ok && j.AwaitsDownstream()
}

// openChain is a chain whose last build has not ended.
type openChain struct {
	chain
	delayed func() bool
}

// holdLaterChains holds the plans of the builds that would overtake those of an earlier push.
func (r *round) holdLaterChains() {
	s := r.sel.state
	_, follower := s.OrderBounds()
	if r.queue.oldestPlan == 0 || r.queue.oldestPlan > follower {
		return
	}

	hasCause := func(j *fsm.Job) bool {
		if j.ID.Seq != 0 {
			return false
		}
		b, _ := s.Build(j.ID.Build)
		return causeOf(b) != 0
	}
	if !slices.ContainsFunc(r.queue.jobs, hasCause) {
		return
	}

	for _, chains := range r.openChains() {
		for n, c := range chains {
			plan, _ := s.Job(fsm.JobID{Build: c.last().ID})
			if len(c.chain) == 1 || plan.Status != fsm.Queued || c.holdsGroup(s) || s.RollbackOf(plan) != nil {
				continue
			}

			for _, earlier := range chains[max(0, n-maxEarlierChains):n] {
				if r.behind[plan.ID] == 0 && r.wouldOvertake(c.chain, earlier) {
					// These builds run one after another, so each may use the whole wait.
					other, _ := s.Job(fsm.JobID{Build: earlier.last().ID})
					r.holdBehind(plan, other.ID.Build, cmp.Or(other.EndedAt, r.now))
				}
			}
		}
	}
}

// openChains returns the chains by the branch of their first builds, in the order of those.
func (r *round) openChains() map[branchKey][]openChain {
	s := r.sel.state
	ids := r.activeBuilds()
	for j := range s.Queued() {
		if hasGroup(j) && r.sel.fitsSomeNode(j) {
			ids = append(ids, j.ID.Build)
		}
	}
	slices.Sort(ids)

	all := make(map[branchKey][]openChain)
	for _, id := range slices.Compact(ids) {
		b, _ := s.Build(id)
		c := chainTo(s, b)
		if branch, ok := deployedBranch(s, c[0]); ok {
			delayed := sync.OnceValue(func() bool { return c.isDelayed(s, r.now, slowStart) })
			all[branch] = append(all[branch], openChain{c, delayed})
		}
	}

	for _, chains := range all {
		slices.SortStableFunc(chains, func(a, b openChain) int { return cmp.Compare(a.chain[0].ID, b.chain[0].ID) })
	}
	return all
}

// wouldOvertake reports whether the last build of c must wait, because an earlier chain has yet to start a build like it,
// or has started that with a higher ID.
func (r *round) wouldOvertake(c chain, earlier openChain) bool {
	s := r.sel.state
	other, n := earlier.last(), len(earlier.chain)
	if earlier.chain[0].ID == c[0].ID || n > len(c) || other.Commit.Repo != c[n-1].Commit.Repo {
		return false
	}
	if first := earlier.chain[0]; first.Jobs > 1 && s.Trust(first) != s.Trust(c[0]) {
		return false
	}

	isHeld := r.behind[fsm.JobID{Build: other.ID}] != 0
	if n == len(c) {
		return isHeld || other.ID > c.last().ID && earlier.delayed()
	}

	return isHeld || mayStartLike(s, other, c[n]) && earlier.delayed()
}

// mayStartLike reports whether an unfinished job of b may lead to a build like next.
func mayStartLike(s *fsm.State, b, next *fsm.Build) bool {
	run := followedRun(next)
	leadsToNext := func(j *fsm.Job) bool {
		switch {
		case j.Kind == fsm.KindPlan:
			return true
		case run == nil:
			return j.Spec.Generate.AllowsTriggers() || j.IsTrigger() && j.Downstream == 0 && j.Spec.Trigger.Repo == next.Commit.Repo
		case j.Spec.Workflow != nil:
			return j.Spec.Workflow.File == run.Path
		}
		return run.Path == "" && (j.Spec.Pipeline == "" || j.Spec.Pipeline == next.Commit.Activity.Subject())
	}

	for j := range s.Jobs(b.ID) {
		if !j.Status.Terminal() && j.Status != fsm.Held && leadsToNext(j) {
			return true
		}
	}
	return false
}
