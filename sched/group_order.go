package sched

import (
	"cmp"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// This file keeps a slow or failed server from changing the order in which the pushes of a branch use a concurrency
// group. A job waits only for a build that has a placed job or one that may start, so two builds never wait for each
// other. A workflow's job waits with its claim, which fsm.Apply then passes to the earlier build.

// maxEarlierPushes limits the builds that are compared with one job. Each of them waits for those before it.
const maxEarlierPushes = 8

// delayedPush is a build that is not planned yet, or whose chain is delayed.
type delayedPush struct {
	id        fsm.BuildID
	chain     chain
	unplanned bool // neither its groups nor its trust level are known
	level     fsm.TrustLevel
	coming    []*fsm.Job // the jobs that may still enter a group, or add one that does
}

// deployedBranch is pushedBranch for all events and retries of a ref together. A request counts as verified if its commit
// was pushed or found there, because its sender then has not chosen the files that are planned.
func deployedBranch(s *fsm.State, b *fsm.Build) (key branchKey, ok bool) {
	key, ok = pushedBranch(s, b)
	key.retry = false
	key.unverified = key.unverified && b.Verification != fsm.Verified
	if key.event == fsm.EventPullRequest || followedRun(b) != nil {
		return key, ok
	}

	key.event, key.pullRequest = fsm.EventPush, 0
	if b.Commit.Tag() != "" {
		key.event = fsm.EventTag
	}
	if key.unverified {
		push, found := s.BuildByKey(fsm.Commit{Repo: key.repo, SHA: b.Commit.SHA, Event: key.event, Ref: b.Commit.Ref}.Key())
		key.unverified = !found || push.Commit.Unverified
	}
	return key, ok
}

// holdLaterGroupJobs holds the jobs that would use their group before an earlier push.
func (r *round) holdLaterGroupJobs() {
	if !r.queue.hasGroups {
		return
	}

	s := r.sel.state
	var delayed map[branchKey][]delayedPush

	for _, j := range r.queue.jobs {
		if !isOrderedByGroup(s, j) || isOrderedByUser(s, j) {
			continue
		}
		if delayed == nil {
			delayed = r.delayedPushes()
		}

		b, _ := s.Build(j.ID.Build)
		branch, ok := deployedBranch(s, b)
		pushes := delayed[branch]
		n, _ := slices.BinarySearchFunc(pushes, b.ID, func(p delayedPush, id fsm.BuildID) int { return cmp.Compare(p.id, id) })
		if !ok || n == 0 {
			continue
		}

		level, own := s.Trust(b), chainTo(s, b)
		precedes := func(other *fsm.Job) bool { return addsJobLike(other, j) || s.SharesGroup(other, j) }
		for _, p := range pushes[max(0, n-maxEarlierPushes):n] {
			if len(p.chain) > 1 && p.chain[0].ID > own[0].ID {
				continue // it follows a later push
			}
			if p.unplanned || p.level == level && slices.ContainsFunc(p.coming, precedes) {
				r.holdBehind(j, p.id, j.QueuedAt)
				break
			}
		}
	}
}

// isOrderedByGroup reports whether only its group orders a job. An environment can refuse an older commit by itself.
func isOrderedByGroup(s *fsm.State, j *fsm.Job) bool {
	if c, ok := j.Group(); ok && c.Limit > 1 {
		return false
	}
	if j.Kind != fsm.KindRun || !hasGroup(j) {
		return false
	}

	env, ok := s.Environment(j.Repo, j.Environment())
	return !ok || !env.RequireRollback
}

// isOrderedByUser reports whether a user has approved a job, or started it as a rollback.
func isOrderedByUser(s *fsm.State, j *fsm.Job) bool {
	return j.ApprovedBy != "" || s.RollbackOf(j) != nil
}

// delayedPushes returns the active builds that are delayed, oldest first.
func (r *round) delayedPushes() map[branchKey][]delayedPush {
	s := r.sel.state
	delayed := make(map[branchKey][]delayedPush)

	for _, id := range r.activeBuilds() {
		b, _ := s.Build(id)
		branch, ok := deployedBranch(s, b)
		if !ok {
			continue
		}

		p := delayedPush{id: id, chain: chainTo(s, b)}
		for j := range s.Jobs(id) {
			switch {
			case j.ID.Seq == 0:
				p.unplanned = !j.Status.Terminal()
			case mayEnterGroup(j, r.now):
				p.coming = append(p.coming, j)
			}
		}

		if p.unplanned || len(p.coming) > 0 && p.chain.isDelayed(s, r.now, planStallsAfter) {
			p.level = s.Trust(b)
			delayed[branch] = append(delayed[branch], p)
		}
	}
	return delayed
}

// activeBuilds returns the sorted IDs of the builds that have a job which is placed, or will start without a further group.
// A build that waits for one of those through a trigger is active too.
func (r *round) activeBuilds() (ids []fsm.BuildID) {
	s := r.sel.state
	for _, j := range r.queue.jobs {
		if j.Kind == fsm.KindPlan || r.sel.fitsSomeNode(j) {
			ids = append(ids, j.ID.Build)
		}
	}
	for j := range s.Queued() {
		if inBackoff(j, r.now) || j.IsTrigger() && !hasGroup(j) {
			ids = append(ids, j.ID.Build)
		}
	}
	for j := range s.AllPlaced() {
		ids = append(ids, j.ID.Build)
	}

	ids = slices.Compact(ids)
	for i := 0; i < len(ids); i++ {
		b, _ := s.Build(ids[i])
		if j, ok := waitingTrigger(s, b); ok {
			ids = append(ids, j.ID.Build)
		}
	}

	slices.Sort(ids)
	return slices.Compact(ids)
}

func mayEnterGroup(j *fsm.Job, now time.Time) bool {
	spec := cmp.Or(j.Placeholder, j.Spec)
	if spec == nil || j.Status.Terminal() {
		return false
	}

	addsJobs := spec.Deferred != nil || spec.Generate != nil
	return addsJobs || hasGroup(j) && (j.Status == fsm.Blocked || inBackoff(j, now))
}

// addsJobLike reports whether other leads to a follow-up plan like the one that has added j to its build.
func addsJobLike(other, j *fsm.Job) bool {
	spec := cmp.Or(other.Placeholder, other.Spec)
	if spec.Generate != nil || spec.Deferred != nil && spec.Deferred.File != "" {
		return j.Spec.GeneratedBy != ""
	}
	return spec.Deferred != nil && (spec.Name == j.Name || spec.Name == j.Spec.Of)
}
