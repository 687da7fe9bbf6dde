package sched

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/refname"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// This file cancels a job that a server has delayed, if a later request has used its concurrency group meanwhile. The job
// could otherwise deploy an older commit last. Later builds usually wait (see group_order.go), but not without a limit,
// and not for every build.

// replaceDelayed returns the commands that cancel the jobs that are about to start and have a replacement.
func replaceDelayed(s *fsm.State, q *queue, place []fsm.AssignJob) (commands []fsm.Command) {
	check := func(j *fsm.Job) {
		if later := replacementOf(s, j); later != 0 {
			commands = append(commands, fsm.Command{CancelJob: &fsm.CancelJob{Job: j.ID, ReplacedBy: later}})
		}
	}

	if q.hasGroups {
		for _, p := range place {
			j, _ := s.Job(p.Job)
			check(j)
		}
	}
	if q.hasGroupTriggers {
		for _, j := range admittedTriggers(s) {
			check(j)
		}
	}
	return commands
}

// replacementOf returns the build that has used the group of j while a server delayed it, or 0.
func replacementOf(s *fsm.State, j *fsm.Job) fsm.BuildID {
	if !isOrderedByGroup(s, j) || s.Version() < stateversion.SafeDefaults {
		return 0
	}
	b, _ := s.Build(j.ID.Build)
	if !chainTo(s, b).hasJob(s, func(b *fsm.Build, j *fsm.Job) bool { return metOutage(s, b, j) }) {
		return 0
	}

	own, needed := requestOf(s, j), neededNames(s, j)
	for other := range s.Builds(0) {
		if other.Commit.Repo != b.Commit.Repo || refname.Series(other.Commit.Ref) != refname.Series(b.Commit.Ref) {
			continue
		}

		for ran := range s.Jobs(other.ID) {
			if !hasGroup(ran) || !hasRun(ran) || !own.precedesJob(s, ran) {
				continue
			}

			mayUndo := ran.Name == j.Name || !isSameCommit(other, b) && !needed[ran.Name]
			if mayUndo && s.SharesGroup(ran, j) && mayReplace(s, other, b) {
				return other.ID
			}
		}
	}
	return 0
}

// neededNames returns the names of the direct and indirect dependencies that have run before j. Their work is not j's.
func neededNames(s *fsm.State, j *fsm.Job) map[string]bool {
	names := make(map[string]bool)
	seen := make(map[uint32]bool)

	for queue := slices.Clone(j.Needs); len(queue) > 0; queue = queue[1:] {
		need, ok := s.Job(fsm.JobID{Build: j.ID.Build, Seq: queue[0]})
		if !ok || seen[queue[0]] {
			continue
		}

		seen[queue[0]] = true
		names[need.Name] = need.Status == fsm.Passed
		queue = append(queue, need.Needs...)
	}
	return names
}

// hasRun reports whether a job has started in its own build, also before a retry has reopened it.
func hasRun(j *fsm.Job) bool {
	started := func(a fsm.Attempt) bool { return !a.StartedAt.IsZero() && a.FailedStart == "" }
	hasTriggered := j.IsTrigger() && (j.Downstream != 0 || len(j.EarlierRuns) > 0)
	return j.Kind == fsm.KindRun && j.TakenFrom == nil && (hasTriggered || slices.ContainsFunc(j.Attempts, started))
}

// metOutage reports whether a server has delayed j. Unlike chain.isDelayed, it does not count a plan's wait for a node.
func metOutage(s *fsm.State, b *fsm.Build, j *fsm.Job) bool {
	if j.Delayed || outageTries(j) > 0 {
		return true
	}
	if planTime(j, s.Now()) <= planStallsAfter || len(j.Attempts) == 0 {
		return false
	}

	branch, _ := pushedBranch(s, b)
	return j.EndedAt.Sub(j.Attempts[0].AssignedAt) > slowStart || queuedDuringOutage(s, branch, j)
}

// mayReplace reports whether other, a build of the same branch, deploys something other than b, and is trusted to cancel it.
func mayReplace(s *fsm.State, other, b *fsm.Build) bool {
	if other.Commit.Bundle != b.Commit.Bundle {
		return false
	}
	if b.Commit.Event == fsm.EventPullRequest && other.Commit.CloneURL != b.Commit.CloneURL {
		return false // each forge has its own numbers
	}

	if isSameWork(other, b) && isSameWork(chainTo(s, other)[0], chainTo(s, b)[0]) {
		return false
	}

	hasNewerFiles := other.ID > b.ID && other.Commit.SHA != b.Commit.SHA && followedRun(b) == nil && followedRun(other) == nil
	if firstCommitOf(other).branch != firstCommitOf(b).branch && !hasNewerFiles {
		return false
	}

	key, ok := deployedBranch(s, other)
	own, _ := deployedBranch(s, b)
	level := s.Trust(other)
	return ok && (own.unverified || !key.unverified) && (level == fsm.TrustProtected || level == s.Trust(b))
}

// isSameWork reports whether the order of two builds cannot matter.
func isSameWork(a, b *fsm.Build) bool {
	sameActivity := a.Commit.Activity == nil && b.Commit.Activity == nil || a.Commit.Key() == b.Commit.Key()
	return sameActivity && isSameCommit(a, b) && maps.Equal(a.Inputs, b.Inputs)
}

func isSameCommit(a, b *fsm.Build) bool {
	return a.Commit.SHA == b.Commit.SHA && a.Commit.Ref == b.Commit.Ref && firstCommitOf(a) == firstCommitOf(b)
}

// originalEvent returns the first build that has led to b, through chains and retries.
func originalEvent(s *fsm.State, b *fsm.Build) fsm.BuildID {
	id := cmp.Or(b.RetryOf, causeOf(b))
	if earlier, ok := s.Build(id); ok {
		return originalEvent(s, earlier)
	}
	return cmp.Or(id, b.ID)
}

// firstCommit is the commit of the first build in a chain.
type firstCommit struct {
	branch branchKey
	sha    string
}

func firstCommitOf(b *fsm.Build) firstCommit {
	if source := b.Source; source != nil {
		return firstCommit{branchKey{repo: source.Repo, name: refname.Series(source.Ref)}, source.SHA}
	}
	return firstCommit{branchKey{repo: b.Commit.Repo, name: refname.Series(b.Commit.Ref)}, b.Commit.SHA}
}

// request is the last event, approval or retry that has led to a job.
type request struct {
	build fsm.BuildID // the first of the job's chain
	event fsm.BuildID // the originalEvent of that build
	audit uint64      // the Job.Requested of an approval or of a retry within a build, or 0
	at    time.Time
}

func requestOf(s *fsm.State, j *fsm.Job) request {
	b, _ := s.Build(j.ID.Build)
	c := chainTo(s, b)
	r := request{build: c[0].ID, event: originalEvent(s, b), audit: s.LastRequest(j), at: c[0].CreatedAt}
	if b.Source != nil { // the first build may be archived
		r.build = cmp.Or(b.Source.Began.Build, r.build)
	}
	if r.audit == 0 {
		return r
	}

	// One retry reopens a job and its dependents. The first of them was queued at once.
	var first time.Time
	for _, b := range c {
		for other := range s.Jobs(b.ID) {
			if other.Requested == r.audit {
				first = earliest(first, other.QueuedAt)
			}
		}
	}

	r.at = cmp.Or(first, r.at)
	return r
}

// precedesJob reports whether j has run for a later rollback, or for a later request of a later event.
func (r request) precedesJob(s *fsm.State, j *fsm.Job) bool {
	rollback := s.RollbackOf(j)
	if j.Rollback != nil && j.StartedAt.IsZero() {
		rollback = s.RollbackOf(&fsm.Job{ID: j.ID, Parent: j.Parent}) // it has run only before its own
	}
	if rollback != nil && r.build < rollback.At.Build && r.audit < rollback.At.Audit {
		return true
	}
	if j.ID.Build <= r.build {
		return false
	}

	other := requestOf(s, j)
	return r.precedes(other) && (r.event <= other.event || rollback != nil)
}

// precedes reports whether other is a later request, in a later build. An approval or a retry in an older build must not
// cancel the head's job. Times decide only if the requests share no counter.
func (r request) precedes(other request) bool {
	switch {
	case r.build >= other.build:
		return false
	case r.audit == 0:
		return true
	case other.audit != 0:
		return r.audit < other.audit
	}
	return r.at.Before(other.at)
}
