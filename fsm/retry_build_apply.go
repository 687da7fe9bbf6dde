package fsm

import (
	"fmt"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// reusesJobs reports whether c retries only a part of a build.
func (c *AddBuild) reusesJobs() bool { return c.Failed || c.RetryJob != 0 || c.RetryRun != "" }

// rerunSource returns the build whose jobs c reuses, or an error if that build cannot be re-run. The build is nil if c
// reuses no jobs.
func (tx *txn) rerunSource(c *AddBuild) (*Build, error) {
	if c.FromStep != 0 && c.RetryJob == 0 {
		return nil, fmt.Errorf("%w: a retry from a step requires a job", ErrInvalid)
	}
	if !c.reusesJobs() {
		return nil, nil
	}
	old, ok := tx.builds.Get(c.RetryOf.key())
	switch {
	case !ok:
		return nil, ErrUnknownBuild
	case c.RetryRun != "":
		return old, tx.checkRunRetry(old, c)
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
	case old.Replans && old.Jobs == 1: // a new plan would run the jobs that have passed
		return nil, fmt.Errorf("%w: build %d has no jobs; repeat the retry of build %d", ErrInvalid, old.ID, old.RetryOf)
	}
	return old, nil
}

// reuseJobs gives the new build b the plan and the results of the ended build old. It returns false if b needs a plan
// job: that of old did not pass, or has caused the error of a job.
func (tx *txn) reuseJobs(b, old *Build) bool {
	plan, ok := tx.jobs.Get(JobID{Build: old.ID}.key())
	if !ok || plan.Status != Passed {
		return false
	}

	next := *b
	next.Merge = old.Merge
	if len(old.Runs) == 0 { // all jobs must have the same run_id
		next.Numbering = nil
	}
	if len(tx.staleJobs(b, old)) > 0 {
		next.Replans = true
		tx.putBuild(&next)
		return false
	}

	next.Open = 0
	next.Warnings = old.Warnings
	reuse := tx.reusePolicy(b, old)
	tx.copyJobs(&next, tx.inheritedJobs(old, reuse), reuse)
	tx.enterGroups(b.ID)
	tx.dirtyBuilds = append(tx.dirtyBuilds, b.ID)
	return true
}

// copyJobs stores the retry b with jobs of the retried build, which start with its plan job. Reused jobs keep their
// results. The others wait for their dependencies, as they do after planning.
func (tx *txn) copyJobs(b *Build, jobs []*Job, reuse func(*Job) bool) {
	var reused, open []*Job
	seqs := make(map[uint32]uint32, len(jobs))
	for i, src := range jobs {
		seqs[src.ID.Seq] = uint32(i)
		switch {
		case i == 0 && b.Replans:
		case reuse(src):
			reused = append(reused, src)
		default:
			open = append(open, src)
		}
	}

	b.Jobs = uint32(len(jobs))
	b.Open += uint32(len(open))
	tx.inheritRuns(b, open)
	tx.putBuild(b)
	tx.recordBuild(b, TimelinePlanned)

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
		tx.addJob(b, &Job{
			ID: src.ID, Parent: src.Parent, Name: src.Name, Kind: src.Kind, Repo: src.Repo,
			Spec: src.Spec, Needs: src.Needs, Priority: src.Priority, Durations: src.Durations, HeldPromotion: src.HeldPromotion,
			FromStep: fromStep, Checkpoints: checkpointsBefore(src.Checkpoints, fromStep), EarlierRuns: earlier,
		})
	}
	tx.skipAfterMatrices(b.ID)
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
	if plan, _ := tx.jobs.Get(JobID{Build: b.ID}.key()); plan.TakenFrom == nil && !b.Replans {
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
	if b.RetryRun != "" {
		rerun := tx.jobsToRerun(old, tx.retriedJobsOfRun(old.ID, b.RetryRun, b.RetryRunFailed)...)
		return func(j *Job) bool { return !rerun[j.ID.Seq] }
	}
	if b.RetryJob != 0 {
		rerun := tx.jobsToRerun(old, b.RetryJob)
		return func(j *Job) bool { return !rerun[j.ID.Seq] }
	}

	jobs := collect(&tx.jobs, old.ID.key())
	memo, rerun := make(map[uint32]bool), make(map[uint32]bool)
	for _, j := range jobs {
		rerun[j.ID.Seq] = !tx.reusable(j, memo)
	}
	tx.addExpiredNeeds(jobs, rerun)

	return func(j *Job) bool {
		return !rerun[j.ID.Seq] && j.Status != Skipped // a skipped job is evaluated and skipped again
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
// dependencies passed or were skipped. A job that ran because another failed is not reusable. Before state version
// 12, neither is a job whose artifacts have expired. memo caches the results by Seq.
func (tx *txn) reusable(j *Job, memo map[uint32]bool) bool {
	if reuse, ok := memo[j.ID.Seq]; ok {
		return reuse
	}

	hasExpired := tx.version < stateversion.SafeDefaults && tx.artifactsExpired(j)
	reuse := (j.CountsAsPassed() || j.Status == Skipped) && !hasExpired && !tx.generatedInvalidFile(j) && j.RunCanceled == nil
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
