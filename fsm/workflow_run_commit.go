package fsm

// This file keeps a build after workflow_run from shipping an untested commit. As on GitHub, such a build is of the
// default branch's head. If a later push has moved the head and has not passed, the build gets the commit that it would
// have had before that push.

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/lib/skipmarker"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// passedRun describes the runs that have led to a build and have passed on its ref.
type passedRun struct {
	last     *activity.Run // the run that the build follows
	first    *activity.Run // the start of the chain; later pushes are judged by its workflow
	created  []string      // the commits that the jobs of the chain have created
	rollback bool
}

// leaveUntestedHead is like followHead for a build whose commit has not passed the workflow that the build follows.
func (tx *txn) leaveUntestedHead(j *Job, a *Attempt, o Outcome) bool {
	b := tx.buildOf(j)
	hasReadCommit := o.Plan != nil || o.NoPipeline || o.Cause == CauseConfig
	if b.Commit.run() == nil || !hasReadCommit || j.CanceledBy != "" || !tx.mayChangeCommit(b) {
		return false
	}

	run, ok := tx.passedRunBefore(b)
	if !ok {
		return false
	}

	head := b.Commit
	if o.Text != nil {
		head.Message = o.Text.Message
		head.Author = o.Text.Author
	}
	sha := tx.newestTested(&head, run)
	if sha == head.SHA {
		return false
	}

	reason := fmt.Sprintf("%.12s has not passed %s", head.SHA, nameOfRun(run.first))
	if run.rollback {
		reason = fmt.Sprintf("build %d is a rollback", run.last.Build)
	}
	tx.planAgain(j, a, o, sha, fmt.Sprintf("%s, so this build is of %.12s instead of the head of %s", reason, sha, head.Branch()))
	return true
}

// mayChangeCommit reports whether neither b nor the build that it retries has jobs.
func (tx *txn) mayChangeCommit(b *Build) bool {
	if tx.version < stateversion.SafeDefaults || b.Jobs > 1 || b.Replans || b.Commit.Bundle != "" {
		return false
	}

	retried, ok := tx.builds.Get(b.RetryOf.key())
	return b.RetryOf == 0 || ok && retried.Jobs == 1
}

// passedRunBefore returns the runs that have led to b. ok is false unless the last one has passed on another commit that
// git has confirmed for b's ref.
func (tx *txn) passedRunBefore(b *Build) (chain passedRun, ok bool) {
	chain = passedRun{last: b.Commit.run(), rollback: b.followsRollback()}
	ref := b.Commit.Ref
	if chain.last.SHA == b.Commit.SHA {
		return chain, false
	}

	for run := chain.last; run != nil && run.Conclusion == activity.Success && run.Ref == ref; run = b.Commit.run() {
		followed, known := tx.builds.Get(BuildID(run.Build).key())
		if len(run.Chain) == 0 || !run.Protected && (!known || followed.Verification != Verified) {
			break
		}

		chain.first = run
		if !known || followed.ID >= b.ID {
			break
		}

		jobs := collect(&tx.jobs, followed.ID.key())
		chain.created = append(chain.created, createdCommits(tx.withOtherRuns(followed, jobs))...)
		chain.rollback = chain.rollback && !tx.rollsBackOneService(jobsOfRun(jobs, run))
		b = followed
	}
	return chain, chain.first != nil
}

// followsRollback reports whether b follows a run that is part of a rollback to a commit of b's own ref.
func (b *Build) followsRollback() bool {
	s := b.Source
	return b.Commit.run() != nil && s != nil && s.Rollback != nil && s.Trigger == "" && s.Ref == b.Commit.Ref
}

// rollsBackOneService reports whether a rollback has a deployment of a run, but not all its jobs. A build that follows
// the run may deploy another service.
func (tx *txn) rollsBackOneService(run []*Job) bool {
	isOutside := func(j *Job) bool { return j.TakenFrom != nil || tx.rollbackOf(j) == nil }
	deploys := func(j *Job) bool { return !isOutside(j) && j.mayDeploy() }
	return slices.ContainsFunc(run, isOutside) && slices.ContainsFunc(run, deploys)
}

// nameOfRun returns the name of a run's workflow or pipeline.
func nameOfRun(run *activity.Run) string { return run.Chain[len(run.Chain)-1] }

// jobsOfRun returns those of a build's jobs that have the workflow or pipeline of a run. It modifies jobs.
func jobsOfRun(jobs []*Job, run *activity.Run) []*Job {
	return slices.DeleteFunc(jobs[1:], func(j *Job) bool {
		if w := j.declared().workflow(); w != nil {
			return w.File != run.Path && w.Workflow != nameOfRun(run)
		}
		return j.declared().runName() != nameOfRun(run)
	})
}

// newestTested returns the newest commit up to head that has passed the run's workflow, or that follows such a commit
// by pushes that need no run.
func (tx *txn) newestTested(head *Commit, run passedRun) (sha string) {
	pushes := slices.DeleteFunc(tx.pushesOf(head), func(b *Build) bool { return b.RefState != RefCurrent && !b.awaitsCheck() })
	branch := tx.branchOf(head)

	isHead := func(b *Build) bool { return b.Commit.SHA == head.SHA }
	if i := slices.IndexFunc(pushes, isHead); i >= 0 {
		pushes = pushes[i:]
	} else if tx.needsNoRun(head, run) || branch.Decided.SHA == head.SHA && !run.rollback {
		sha = head.SHA // its webhook is late, or its build is archived
	}

	for _, push := range pushes {
		c := &push.Commit
		if c.SHA == run.last.SHA || sha == "" && push.ID <= BuildID(cmp.Or(run.last.PushedAt, run.last.Build)) {
			return cmp.Or(sha, run.last.SHA)
		}
		if isHead(push) {
			c = head // a push that catch-up has found has no text yet
		}

		sha = cmp.Or(sha, c.SHA)
		switch result := tx.resultOfPush(c, push, run); {
		case result == Passed:
			return sha
		case result == Skipped:
		case slices.Contains(run.created, push.Commit.previous()): // that commit may have no build
			sha = push.Commit.previous()
		default:
			sha = ""
		}
	}

	// Of the earlier pushes, only the last result of each job is known.
	if slices.ContainsFunc(branch.Jobs, func(j *branchJob) bool { return j.Rerun != nil }) {
		return run.last.SHA
	}
	return cmp.Or(sha, run.last.SHA)
}

// needsNoRun reports whether c is as good as its parent: a job of the chain has created it, or its push does not start
// the run's workflow. A rollback gets only the former.
func (tx *txn) needsNoRun(c *Commit, run passedRun) bool {
	if slices.Contains(run.created, c.SHA) {
		return true
	}

	isOfApp := tx.SentByApp(&Commit{CloneURL: c.CloneURL, Pusher: c.Author})
	return !run.rollback && (skipmarker.Find(c.Message) != "" || isOfApp && run.first.Path != "")
}

// resultOfPush returns the result of the run's workflow for c, the commit of a push. It is Passed if any build of c has
// passed it, and Skipped if c needs no run.
func (tx *txn) resultOfPush(c *Commit, push *Build, run passedRun) Status {
	result := tx.resultOfWorkflow(push, run)
	hasPassed := func(b *Build) bool {
		return b.Commit.Ref == c.Ref && b.isOfBranch() && tx.resultOfWorkflow(b, run) == Passed
	}

	switch {
	case run.rollback && tx.needsNoRun(c, run):
		return Skipped
	case run.rollback:
		return Canceled
	case slices.ContainsFunc(tx.buildsOfCommit(c), hasPassed):
		return Passed
	case !result.Terminal() && tx.needsNoRun(c, run):
		return Skipped
	}
	return result
}

// resultOfWorkflow returns the result of the run's workflow or pipeline in another build. It is Skipped if that build
// leaves it out.
func (tx *txn) resultOfWorkflow(b *Build, run passedRun) Status {
	jobs := collect(&tx.jobs, b.ID.key())
	switch plan := jobs[0]; {
	case plan.Cause == CauseSkipped:
		return Skipped
	case plan.Status != Passed:
		return plan.Status
	}

	jobs = jobsOfRun(jobs, run.first)
	if status := openStatus(jobs, true); status != "" {
		return status
	}
	return runResult(jobs)
}
