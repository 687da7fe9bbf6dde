package sched

// This file selects the changes that the path filters of a push see. A plan records in each job the changed paths that
// its filters matched. The next push gets those of the jobs that have not passed, so only the latest plan of a ref is
// needed, however long a job has been failing. Pushes after that plan are covered by comparing with an earlier commit.

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

const (
	// Limits on the pushes since the latest plan, and on those that each need a comparison. Beyond them, all files count
	// as changed.
	maxUnplanned  = 100
	maxOtherBases = 20
	// maxRetrySearch is how many of the newest builds are searched for the retries of a push.
	maxRetrySearch = 1000
)

// addChanges sets the commits that a plan job compares its commit with, and the pending changes of its jobs.
func addChanges(w *link.Work, s *fsm.State, b *fsm.Build, plan *fsm.Job) {
	if b.Commit.Event != fsm.EventPush {
		return
	}
	addEarlierPushes(w, s, originalOf(s, b), plan)
	if plan.IsFollowUp() && plan.Placeholder.Of != "" { // it may have got the changes of another job with the same Of
		addPending(w, plan)
	}
	if b.RetryOf != 0 { // it runs the same jobs, even if an earlier push has passed in the meantime
		for _, j := range plannedBy(jobsOf(s, b.RetryOf), planNameOf(plan)) {
			addPending(w, j)
		}
	}
}

// originalOf returns the oldest build in the state that b is or retries.
func originalOf(s *fsm.State, b *fsm.Build) *fsm.Build {
	if old, ok := s.Build(b.RetryOf); ok {
		return originalOf(s, old)
	}
	return b
}

// addEarlierPushes goes back to the latest push in which the plan job has passed.
func addEarlierPushes(w *link.Work, s *fsm.State, b *fsm.Build, plan *fsm.Job) {
	for n := 0; n < maxUnplanned && len(w.OtherBases) <= maxOtherBases; n++ {
		w.Commit.Before = beforeGap(s, b)
		previous, ok := pushOf(s, b, w.Commit.Before)
		if !ok {
			// Only the first plan is sure to find the previous push in the state.
			if mayBeArchived := (n > 0 || plan.IsFollowUp()) && len(s.Manifest().Segments) > 0; !mayBeArchived {
				return
			}
			break
		}
		if pending, known := pendingJobs(s, previous, planNameOf(plan)); known {
			for _, j := range pending {
				addPending(w, j)
			}
			return
		}
		if mayHaveRun(s, previous) {
			w.OtherBases = append(w.OtherBases, previous.Commit.SHA)
		}
		b = previous
	}
	w.Commit.Before, w.OtherBases = "", nil
}

// mayHaveRun reports whether jobs of a build have started or may still start. Its changes then count even if a later
// push has reverted them, because they may have been deployed.
func mayHaveRun(s *fsm.State, b *fsm.Build) bool {
	return !b.Status.Terminal() || slices.ContainsFunc(jobsOf(s, b.ID)[1:], func(j *fsm.Job) bool { return !j.QueuedAt.IsZero() })
}

// beforeGap returns the SHA that the ref had before b's push. If the webhooks of earlier pushes were missed (a gap),
// it returns the SHA of the last push before the gap, because the missed pushes are not built.
func beforeGap(s *fsm.State, b *fsm.Build) string {
	if b.OutOfOrder && b.Commit.Before != "" {
		if previous, ok := s.PreviousPush(b); ok && previous.Commit.SHA != b.Commit.SHA {
			return previous.Commit.SHA
		}
	}
	return b.Commit.Before
}

// pushOf returns the build of the push that moved b's ref to sha before b. A forced push may have done so again later.
func pushOf(s *fsm.State, b *fsm.Build, sha string) (*fsm.Build, bool) {
	if previous, ok := s.PreviousPush(b); ok && previous.Commit.SHA == sha {
		return previous, true
	}
	c := b.Commit
	c.SHA = sha
	push, ok := s.BuildByKey(c.Key())
	return push, ok && push.ID < b.ID
}

// addPending adds the changes of an earlier job to those that the plan's job of the same name sees.
func addPending(w *link.Work, j *fsm.Job) {
	spec := specOf(j)
	if !hasChanges(j) {
		return
	}
	if w.Pending == nil {
		w.Pending = make(map[string]pipeline.Changes)
	}
	name := spec.Name
	if spec.GeneratedBy != "" {
		name = strings.TrimPrefix(name, spec.GeneratedBy+"/")
	}
	old := w.Pending[name]
	w.Pending[name] = pipeline.Changes{Paths: slices.Concat(old.Paths, spec.Changes.Paths), All: old.All || spec.Changes.All}
}
