package fsm

// This file keeps the commit of an older run from replacing that of a newer one. An environment does that only for its own
// jobs, but a build that returns to its run's commit gives that commit to all jobs, also to one that publishes an image.

import (
	"fmt"
	"iter"
	"slices"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// refuseOlderRun cancels the plan job j if a build of newer work has all jobs of its plan, and reports whether it did.
func (tx *txn) refuseOlderRun(j *Job, a *Attempt, o Outcome, jobs []*Job) bool {
	b := tx.buildOf(j)
	newer := tx.newerFollower(j, jobs, func(*Build) bool { return true })
	if newer != nil {
		tx.refusePlan(j, a, o.discarded(CauseReplaced, b.olderRunMessage(newer, fmt.Sprint(b.ID))))
	}
	return newer != nil
}

// refuseRepeatedJobs cancels each newly queued job of a late build if a build of newer work has it, and all jobs that
// depend on it. The late build still runs because it has other jobs, which may deploy another service. A build is also
// late if a later one has started the job first. If the newer build lacks a dependent, only a job that can publish is refused.
func (tx *txn) refuseRepeatedJobs() {
	for ; len(tx.afterRuns) > 0; tx.afterRuns = tx.afterRuns[1:] {
		j, ok := tx.jobs.Get(tx.afterRuns[0].key())
		if !ok || j.Status != Queued || j.Environment() != "" || !j.mayPublish() {
			continue
		}

		b := tx.buildOf(j)
		isAhead := func(other *Build) bool {
			return other.ID < b.ID || other.ID > b.ID && tx.runsOrHasPassed(other, j.Name)
		}
		newer := tx.newerFollower(j, []*Job{j}, isAhead)
		if newer == nil || !tx.ordersAllJobs(b) {
			continue
		}

		if withAll := tx.newerFollower(j, tx.withDependents(j), isAhead); withAll != nil {
			tx.endJob(new(*j), refusedOutcome(b.olderRunMessage(withAll, j.ID.String())))
		} else if tx.mayPublish(j) { // a cancellation would be green, although no build runs the dependents
			message := b.olderRunMessage(newer, j.ID.String()) + ". That is safe if the job publishes nothing"
			tx.endJob(new(*j), Outcome{Status: Errored, Cause: CauseDenied, Message: message})
		}
	}
}

func (tx *txn) runsOrHasPassed(b *Build, job string) bool {
	return slices.ContainsFunc(collect(&tx.jobs, b.ID.key()), func(j *Job) bool {
		return j.Name == job && (j.Status.Placed() || j.Status == Passed)
	})
}

// olderRunMessage explains why newer keeps b, or a job of it, from running. id is that of b or of the job.
func (b *Build) olderRunMessage(newer *Build, id string) string {
	own, other := b.Commit.run(), newer.Commit.run()
	cause := fmt.Sprintf("the run's commit %.10s is older than %.10s, which build %d follows", own.SHA, other.SHA, newer.ID)
	if !isOlderRun(own, other) {
		cause = fmt.Sprintf("build %d is a later rollback to %.10s", newer.ID, other.SHA)
	}
	return fmt.Sprintf("%s%s with the same jobs; to deploy this commit anyway, run `narwhal retry %s --rollback`",
		notDeployed, cause, id)
}

// ordersAllJobs reports whether b follows a run and may deploy. A retry counts only if its original has left the head for
// the run's commit or was late: both replace an attempt of the plan job. Any other retry is like that of a push.
func (tx *txn) ordersAllJobs(b *Build) bool {
	if b.RetryOf == 0 {
		return len(tx.jobsOfDeployingRuns(b, collect(&tx.jobs, b.ID.key())[1:])) > 0
	}

	plan, ok := tx.jobs.Get(JobID{Build: originOf(tx.builds.Get, b)}.key())
	return ok && slices.ContainsFunc(plan.Attempts, func(a Attempt) bool { return a.Cause == CauseReplaced })
}

// withDependents returns j and the jobs that depend on it, also through others.
func (tx *txn) withDependents(j *Job) []*Job {
	rest := collect(&tx.jobs, j.ID.Build.key())
	found := []*Job{j}
	for i := 0; i < len(found); i++ {
		rest = slices.DeleteFunc(rest, func(other *Job) bool {
			depends := slices.Contains(other.Needs, found[i].ID.Seq)
			if depends {
				found = append(found, other.declared())
			}
			return depends
		})
	}
	return found
}

// isOlderRun reports whether two runs are of one ref, and the commit of the first was pushed earlier. Each may be nil.
func isOlderRun(own, other *activity.Run) bool {
	if own == nil || other == nil || own.Ref != other.Ref || own.SHA == other.SHA {
		return false
	}
	return own.PushedAt != 0 && own.PushedAt < other.PushedAt
}

// newerFollower returns a selected build that has the given jobs, and whose work j must not replace, or nil. As in an
// environment, that is a rollback that was requested after j began, or a later push that j's rollback does not cover.
func (tx *txn) newerFollower(j *Job, jobs []*Job, selected func(*Build) bool) *Build {
	b, rollback := tx.buildOf(j), tx.rollbackOf(j)
	own := b.Commit.run()
	if own.SHA != b.Commit.SHA && !tx.followsTestOfRef(b) { // b has the head, whatever the run has tested
		return nil
	}

	for other := range tx.followersLike(b) {
		if !selected(other) || !tx.hasJobs(other, jobs) {
			continue
		}

		run := other.Commit.run()
		isCovered := rollback != nil && other.began().precedes(rollback.At)
		if isOlderRun(own, run) && !isCovered {
			return other
		}

		if theirs := other.ownRollback(); theirs != nil {
			if run.SHA != own.SHA && tx.beginningOf(j).precedes(theirs.At) {
				return other
			}
			break // it has replaced the earlier builds
		}
	}
	return nil
}

// ownRollback returns the rollback that all jobs of b belong to, or nil.
func (b *Build) ownRollback() *Rollback {
	if b.Rollback == nil && b.Source != nil {
		return b.Source.Rollback
	}
	return b.Rollback
}

// followersLike yields the builds that have jobs and follow a passed run like that of b, the newest first. It stops at the
// push of b's run.
func (tx *txn) followersLike(b *Build) iter.Seq[*Build] {
	own := b.Commit.run()
	return func(yield func(*Build) bool) {
		if own.PushedAt == 0 || own.Conclusion != activity.Success {
			return
		}

		it := tx.builds.Root().ReverseIterator()
		for _, other, ok := it.Previous(); ok && other.ID > BuildID(own.PushedAt); _, other, ok = it.Previous() {
			run := other.Commit.run()
			if run == nil || other.Jobs == 1 || other.Commit.Repo != b.Commit.Repo {
				continue
			}

			isLike := run.Ref == own.Ref && run.Protected == own.Protected && slices.Equal(run.Chain, own.Chain)
			if isLike && run.Conclusion == activity.Success && !yield(other) {
				return
			}
		}
	}
}

// hasJobs reports whether b has run, or may still run, each of the jobs that may publish a service. A job that depends on
// outputs counts only once they are known, because they may select another service.
func (tx *txn) hasJobs(b *Build, jobs []*Job) bool {
	names := make(map[string]bool)
	for _, j := range collect(&tx.jobs, b.ID.key()) {
		isDecided := j.Kind == KindRun && j.Spec.Deferred == nil && j.Spec.Generate == nil
		isOutsideRollback := j.TakenFrom != nil && b.Rollback != nil
		if isDecided && !isOutsideRollback && j.Status != Skipped && j.Status != Canceled {
			names[j.Name] = true
		}
	}

	return !slices.ContainsFunc(jobs, func(j *Job) bool { return j.mayPublish() && !names[j.Spec.Name] })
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
