package fsm

// This file keeps the commit of an older run from replacing that of a newer one. An environment does that only for its own
// jobs, but a build that returns to its run's commit gives that commit to all jobs, also to one that publishes an image.

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// refuseOlderRun cancels the plan job j if the last build with the jobs of its plan has followed the run of a later push.
// It reports whether it did. The build then has the commit sha, so that no retry gets the head.
func (tx *txn) refuseOlderRun(j *Job, a *Attempt, o Outcome, sha string) bool {
	b := tx.buildOf(j)
	last := tx.lastFollowerWith(b.Commit, o.Plan)
	if last == nil || tx.rollbackOf(j) != nil || !isOlderRun(b.Commit.run(), last.Commit.run()) {
		return false
	}

	const format = "the run's commit %.10s is older than %.10s, which build %d follows with the same jobs; " +
		"to roll back, run `narwhal retry %d --rollback`"
	message := fmt.Sprintf(format, b.Commit.run().SHA, last.Commit.run().SHA, last.ID, b.ID)

	end := o.discarded(CauseReplaced, notDeployed+message)
	tx.recordEnd(j, a, &end)
	tx.changeCommit(b, sha)
	tx.endJob(j, end)
	return true
}

// isOlderRun reports whether two runs are of one ref, and the commit of the first was pushed earlier. Each may be nil.
func isOlderRun(own, other *activity.Run) bool {
	if own == nil || other == nil || own.Ref != other.Ref || own.SHA == other.SHA {
		return false
	}
	return own.PushedAt != 0 && own.PushedAt < other.PushedAt
}

// lastFollowerWith returns the newest build that has the jobs of a plan for c, and follows a passed run like that of c. It
// returns nil if there is none since the push of that run.
func (tx *txn) lastFollowerWith(c Commit, plan *pipeline.Pipeline) *Build {
	own := c.run()
	if own.PushedAt == 0 {
		return nil
	}

	it := tx.builds.Root().ReverseIterator()
	for _, b, ok := it.Previous(); ok && b.ID > BuildID(own.PushedAt); _, b, ok = it.Previous() {
		run := b.Commit.run()
		if run == nil || b.Jobs == 1 || b.Commit.Repo != c.Repo || run.Conclusion != activity.Success {
			continue
		}

		isLikeOwn := run.Ref == own.Ref && run.Protected == own.Protected && slices.Equal(run.Chain, own.Chain)
		if isLikeOwn && tx.hasJobsOf(b, plan) {
			return b
		}
	}
	return nil
}

// hasJobsOf reports whether b has run, or may still run, each job of a plan that may publish a service. A job that
// depends on outputs counts only once they are known, because they may select another service.
func (tx *txn) hasJobsOf(b *Build, plan *pipeline.Pipeline) bool {
	names := make(map[string]bool)
	for _, j := range collect(&tx.jobs, b.ID.key()) {
		isDecided := j.Kind == KindRun && j.Spec.Deferred == nil && j.Spec.Generate == nil
		if isDecided && j.Status != Skipped && j.Status != Canceled {
			names[j.Name] = true
		}
	}

	for i := range plan.Jobs {
		if j := (&Job{Spec: &plan.Jobs[i]}); j.mayPublish() && !names[j.Spec.Name] {
			return false
		}
	}
	return true
}

// mayPublish reports whether j runs after a success, and is not just a report or clean-up that also follows a failure.
func (j *Job) mayPublish() bool {
	afterSuccess := j.Spec.When.On != pipeline.OnFailure
	afterFailure := j.Spec.When.On != pipeline.OnSuccess
	if w := j.workflow(); w != nil {
		afterSuccess = runsAfterSuccess(w)
		afterFailure = w.RunsIf&jobspec.Failed != 0
	}
	return j.Spec.Skip == "" && afterSuccess && (!afterFailure || j.mayDeploy())
}

// retriesRefusal reports whether b retries a build that follows a passed run, and was canceled before it had jobs.
func (tx *txn) retriesRefusal(b *Build) bool {
	retried, ok := tx.builds.Get(b.RetryOf.key())
	return ok && retried.Jobs == 1 && retried.Status == Canceled && b.Commit.run().Conclusion == activity.Success
}
