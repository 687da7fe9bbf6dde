package fsm

import (
	"fmt"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// rerunSource returns the build whose jobs c reuses, or an error if that build cannot be re-run. The build is nil if c
// reuses no jobs.
func (tx *txn) rerunSource(c *AddBuild) (*Build, error) {
	if c.FromStep != 0 && c.RetryJob == 0 {
		return nil, fmt.Errorf("%w: a retry from a step requires a job", ErrInvalid)
	}
	if !c.Failed && c.RetryJob == 0 {
		return nil, nil
	}
	old, ok := tx.builds.Get(c.RetryOf.key())
	switch {
	case !ok:
		return nil, ErrUnknownBuild
	case c.RetryJob != 0:
		err := tx.checkJobRetry(old, c.RetryJob)
		if err == nil && c.FromStep != 0 {
			err = tx.checkRetryFromStep(old, c.RetryJob, c.FromStep)
		}
		return old, err
	case !old.Status.Terminal() && !tx.canReopen(old):
		return nil, ErrUnfinished
	case old.Status == Passed:
		return nil, ErrNoneFailed
	}
	return old, nil
}

// reuseJobs copies the jobs of the ended build old into the new build b. Reused jobs keep their results. The others
// wait for their dependencies, as they do after planning. It returns false if the plan job of old did not pass.
func (tx *txn) reuseJobs(b, old *Build) bool {
	if plan, ok := tx.jobs.Get(JobID{Build: old.ID}.key()); !ok || plan.Status != Passed {
		return false
	}
	reuse := tx.reusePolicy(b, old)
	var reused, open []*Job
	kept, seqs := tx.inheritedJobs(old, reuse)
	for _, src := range kept {
		if reuse(src) {
			reused = append(reused, src)
		} else {
			open = append(open, src)
		}
	}
	next := *b
	next.Jobs, next.Open = uint32(len(kept)), uint32(len(open))
	next.Warnings, next.Merge = old.Warnings, old.Merge
	tx.putBuild(&next)
	tx.recordBuild(&next, TimelinePlanned)
	for _, src := range reused { // first, because open jobs may depend on them
		tx.reuseJob(src.renumbered(b.ID, seqs), src.ID)
	}
	for _, src := range open {
		fromStep := 0
		if src.ID.Seq == b.RetryJob {
			fromStep = b.FromStep
		}
		earlier := tx.inheritedFailure(src)
		src = src.declared().renumbered(b.ID, seqs)
		tx.addJob(&next, &Job{
			ID: src.ID, Parent: src.Parent, Name: src.Name, Kind: src.Kind, Repo: src.Repo,
			Spec: src.Spec, Needs: src.Needs, Priority: src.Priority, Durations: src.Durations,
			FromStep: fromStep, Checkpoints: checkpointsBefore(src.Checkpoints, fromStep), EarlierRuns: earlier,
		})
	}
	tx.skipAfterMatrices(b.ID)
	tx.enterGroups(b.ID)
	tx.dirtyBuilds = append(tx.dirtyBuilds, b.ID)
	return true
}

// inheritedFailure returns the earlier runs of the job that retries src in a new build. A failure counts until the job
// runs again, so that a retry that only awaits approval does not show a pass.
func (tx *txn) inheritedFailure(src *Job) []earlierRun {
	last := src.lastRun()
	if tx.version < stateversion.Outcomes || !last.hasFailed() {
		return nil
	}
	return []earlierRun{{Status: last.Status, Cause: last.Cause, Message: last.Message}}
}

// retriedJobs returns by name the jobs of the build whose plan b has reused, if there is one.
func (tx *txn) retriedJobs(b *Build) map[string]*Job {
	if plan, _ := tx.jobs.Get(JobID{Build: b.ID}.key()); plan.TakenFrom == nil {
		return nil
	}
	jobs := make(map[string]*Job)
	each(tx.jobs.Root(), b.RetryOf.key(), func(j *Job) {
		if j.Kind == KindRun && j.Spec.Deferred == nil {
			jobs[j.Name] = j
		}
	})
	return jobs
}

// reusePolicy returns a function that reports whether b reuses a job of old.
func (tx *txn) reusePolicy(b, old *Build) func(*Job) bool {
	if b.RetryJob != 0 {
		rerun := tx.jobsToRerun(old, b.RetryJob)
		return func(j *Job) bool { return !rerun[j.ID.Seq] }
	}
	memo := make(map[uint32]bool)
	return func(j *Job) bool {
		return tx.reusable(j, memo) && j.Status != Skipped // a skipped job is evaluated and skipped again
	}
}

// reuseJob stores j, a copy of the ended job src. It emits no event, because the job did not run again.
func (tx *txn) reuseJob(j *Job, src JobID) {
	if j.TakenFrom == nil {
		j.TakenFrom = &src
	}
	tx.putJob(j)
	tx.recordJob(j, TimelineReused)
}

// reusable reports whether a job's result stays valid when the failed jobs are re-run: the job and all its
// dependencies passed or were skipped. A job that ran because another failed is not reusable, and neither is a job
// whose artifacts have expired. memo caches the results by Seq.
func (tx *txn) reusable(j *Job, memo map[uint32]bool) bool {
	if reuse, ok := memo[j.ID.Seq]; ok {
		return reuse
	}
	reuse := (j.CountsAsPassed() || j.Status == Skipped) && !tx.artifactsExpired(j) && !tx.generatedInvalidFile(j) &&
		j.RunCanceled == nil
	for _, seq := range j.Needs {
		need, ok := tx.jobs.Get(JobID{Build: j.ID.Build, Seq: seq}.key())
		reuse = reuse && ok && tx.reusable(need, memo)
	}
	memo[j.ID.Seq] = reuse
	return reuse
}

func (tx *txn) artifactsExpired(j *Job) bool {
	a, _ := j.Current()
	return a.Artifacts != nil && !a.Artifacts.ExpireAt.IsZero() && !a.Artifacts.ExpireAt.After(tx.now)
}
