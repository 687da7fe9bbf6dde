package sched

import (
	"cmp"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// queue holds the queued jobs that may start now, the oldest build's first.
type queue struct {
	jobs              []*fsm.Job
	hasPlans, hasRuns bool
	smallest          pipeline.Resources // the lowest request for each resource among the jobs that are not plan jobs

	// These spare a round further passes over a long queue.
	oldestPlan       fsm.BuildID
	hasGroups        bool
	hasGroupTriggers bool // among all queued jobs
	hasOutages       bool
}

// readQueue also returns the time at which the next retry becomes due. Within a concurrency group, the oldest jobs get
// the slots.
func readQueue(sel *selector, now time.Time) (q queue, due time.Time) {
	// Short loops are faster here than one long loop, because their cache misses overlap.
	all := slices.AppendSeq(make([]*fsm.Job, 0, sel.state.QueuedCount()), sel.state.Queued())
	q.hasGroupTriggers = slices.ContainsFunc(all, func(j *fsm.Job) bool { return hasGroup(j) && j.IsTrigger() })
	q.jobs = all[:0]

	var groups groupSlots
	for _, j := range all {
		if inBackoff(j, now) {
			due = earliest(due, j.NotBefore)
		} else if groups.admit(sel, j) && !j.IsTrigger() { // a trigger job takes a slot, but no node; see Triggers
			q.add(j)
		}
	}
	return q, due
}

func (q *queue) add(j *fsm.Job) {
	q.jobs = append(q.jobs, j)
	q.hasGroups = q.hasGroups || hasGroup(j)
	q.hasOutages = q.hasOutages || !j.WaitsUntil.IsZero()

	switch r, low := j.Request(), &q.smallest; {
	case j.Kind == fsm.KindPlan:
		if !q.hasPlans {
			q.hasPlans, q.oldestPlan = true, j.ID.Build
		}
	case !q.hasRuns:
		q.hasRuns, *low = true, r
	default:
		low.CPU, low.Memory, low.Disk = min(low.CPU, r.CPU), min(low.Memory, r.Memory), min(low.Disk, r.Disk)
	}
}

// placementOrder sorts the jobs of a queue by priority, then round-robin across repositories, then by age. The jobs
// that a repository already runs count against it in the round-robin.
func placementOrder(s *fsm.State, jobs []*fsm.Job) []*fsm.Job {
	perRepo := make(map[string]*int)
	nextTurn := func(repo string) int {
		turn := perRepo[repo]
		if turn == nil {
			turn = new(int)
			perRepo[repo] = turn
		}
		*turn++
		return *turn
	}
	for j := range s.AllPlaced() {
		nextTurn(j.Repo)
	}

	type rank struct{ priority, turn, position int }
	ranks := make([]rank, len(jobs))
	for i, j := range jobs {
		ranks[i] = rank{j.Priority, nextTurn(j.Repo), i}
	}
	slices.SortFunc(ranks, func(a, b rank) int {
		switch {
		case a.priority != b.priority:
			return cmp.Compare(b.priority, a.priority)
		case a.turn != b.turn:
			return a.turn - b.turn
		}
		return a.position - b.position
	})
	sorted := make([]*fsm.Job, len(jobs))
	for i, r := range ranks {
		sorted[i] = jobs[r.position]
	}
	return sorted
}

// maxClockSkew is how far the leader's clock may be behind the state's time because of normal skew between leaders.
// A larger difference means that a clock was set back. Delays stored in the state are then ignored, because they
// would last until the clock has caught up.
const maxClockSkew = time.Minute

// inBackoff reports whether the job is still waiting for its retry delay.
func inBackoff(j *fsm.Job, now time.Time) bool {
	if j.NotBefore.IsZero() || !j.NotBefore.After(now) {
		return false
	}
	last, _ := j.Current() // the delay counts from the end of this attempt
	return last.EndedAt.Sub(now) < maxClockSkew
}

// waitingSince returns when the job began to wait for its next attempt.
func waitingSince(j *fsm.Job) time.Time {
	since := j.QueuedAt
	if len(j.Attempts) > 0 { // Current is slow for a long queue, because it returns a copy
		a, _ := j.Current()
		since = latest(since, a.EndedAt)
	}
	if !j.NotBefore.IsZero() && j.NotBefore.After(since) {
		since = j.NotBefore
	}
	return since
}
