package fsm

// This file gives a deployment after workflow_run the commit that the run has tested. As on GitHub, such a build starts
// with the default branch's head, which a later push may have moved since the run began.

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/lib/skipmarker"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// discardPlanAfterRun discards a plan that may deploy a later commit than its run has tested, and queues the plan job j for
// the tested commit. It refuses a plan whose final commit is outdated or untested. It reports whether it did either.
func (tx *txn) discardPlanAfterRun(j *Job, a *Attempt, o Outcome) bool {
	b := tx.buildOf(j)
	if b.Commit.run() == nil || j.CanceledBy != "" || !tx.mayChangeCommit(b) {
		return false
	}

	var jobs []*Job
	if o.Plan != nil {
		jobs = jobsOfPlan(b, o.Plan.Jobs)
	}

	deploying := tx.jobsOfDeployingRuns(b, jobs)
	hasInvalidFile := o.hasInvalidFile() || slices.ContainsFunc(jobs, (*Job).isInvalidWorkflow) // its jobs are unknown
	if len(deploying) == 0 && !hasInvalidFile {
		return false
	}

	sha := b.Commit.SHA
	if tx.followsTestOfRef(b) {
		sha = tx.commitOfRun(b, o.History)
	}
	if sha == b.Commit.SHA {
		return len(deploying) > 0 && (tx.refuseUntestedHead(j, a, o, deploying) || tx.refuseOlderRun(j, a, o, jobs))
	}

	const format = "%s has moved to %.12s, but this build may deploy, so it is of %.12s, from the run in build %d"
	tx.planAgain(j, a, o, sha, fmt.Sprintf(format, b.Commit.Branch(), b.Commit.SHA, sha, b.Commit.run().Build))
	return true
}

// hasInvalidFile reports whether a plan job has ended because of an error in the files of its commit.
func (o *Outcome) hasInvalidFile() bool {
	return o.Cause == CauseConfig && !o.NoPipeline && o.FailedStart == ""
}

// refusePlan ends the plan job j without jobs. Its build keeps its commit, so that no retry gets another head.
func (tx *txn) refusePlan(j *Job, a *Attempt, end Outcome) {
	tx.recordEnd(j, a, &end)
	tx.setRefState(tx.buildOf(j), RefCurrent)
	tx.endJob(j, end)
}

// mayChangeCommit reports whether neither b nor the build that it retries has been planned.
func (tx *txn) mayChangeCommit(b *Build) bool {
	if tx.version < stateversion.SafeDefaults || b.Jobs > 1 || b.Replans || b.Commit.Bundle != "" {
		return false
	}

	retried, ok := tx.builds.Get(b.RetryOf.key())
	return b.RetryOf == 0 || ok && retried.Jobs == 1
}

// followsTestOfRef reports whether the run that b follows has passed on an earlier commit of b's own ref. The run of
// another ref, such as a tag, counts only if its commit was the head of b's ref when it began. Otherwise its user could
// choose old files for b, and a job that asks for the head would never get it.
func (tx *txn) followsTestOfRef(b *Build) bool {
	c, run := &b.Commit, b.Commit.run()
	if run.Conclusion != activity.Success || run.SHA == c.SHA {
		return false
	}

	if run.Ref == c.Ref {
		followed, ok := tx.builds.Get(BuildID(run.Build).key())
		return run.Protected || ok && followed.Verification == Verified
	}

	pushes := tx.pushesOf(c)
	if head := pushes.current(); head != nil && head.Commit.SHA == run.SHA { // the next webhook is late
		return true
	}
	return slices.ContainsFunc(pushes, func(push *Build) bool {
		return push.movedRef() && push.ID > BuildID(run.Build) && push.Commit.previous() == run.SHA
	})
}

// jobsOfDeployingRuns returns those of b's jobs whose workflow or pipeline may deploy, or may pass its files to a later run.
// The jobs of that run are not known yet, so it may deploy.
func (tx *txn) jobsOfDeployingRuns(b *Build, jobs []*Job) []*Job {
	r, ok := tx.repos.Get(nameKey(b.Commit.Repo))
	chain := b.Commit.run().Chain
	mayContinue := ok && len(chain) < maxRunChain

	deploys := make(map[string]bool)
	for _, j := range jobs {
		isFollowed := mayContinue && !slices.Contains(chain, j.runName()) && r.asksForRunOf(j, b.Commit.Branch())
		if j.Spec.Skip == "" && (j.mayDeploy() || isFollowed) {
			deploys[j.pipeline()] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(jobs), func(j *Job) bool { return j.Spec.Skip != "" || !deploys[j.pipeline()] })
}

// asksForRunOf reports whether a file may ask for the end of j's run on a branch, which is "" for any.
func (r *Repo) asksForRunOf(j *Job, branch string) bool {
	return r.subscriptions().Match(activity.WorkflowRun, activity.Completed, []string{j.runName()}, branch)
}

// commitOfRun returns the commit of the run that b follows, or the last of the commits that belong to the run and
// directly follow that one. history is that of b's commit, or nil. If the result is an ancestor, its own plan confirms it.
func (tx *txn) commitOfRun(b *Build, history *CommitHistory) (sha string) {
	sha = b.Commit.run().SHA
	if history == nil {
		return sha
	}

	created := tx.createdByRun(b.Commit.run())
	tested := slices.IndexFunc(history.Log, func(c LoggedCommit) bool { return c.SHA == sha })
	if tested < 0 { // the log is too short, or a forced push has removed the commit
		isAmended := !history.hasAncestor(sha)
		for _, own := range created {
			if history.hasAncestor(own) || own == b.Commit.SHA && isAmended {
				sha = own
			}
		}
		return sha
	}

	for _, c := range slices.Backward(history.Log[:tested]) {
		if !slices.Contains(created, c.SHA) && (b.followsRollback() || !tx.startsNoRun(b, c)) {
			break
		}
		sha = c.SHA
	}
	return sha
}

// createdByRun returns the commits that the jobs of a run's build have created with git, in the order of the jobs.
func (tx *txn) createdByRun(run *activity.Run) (commits []string) {
	b, ok := tx.builds.Get(BuildID(run.Build).key())
	if !ok {
		return nil
	}

	for _, j := range tx.withOtherRuns(b, collect(&tx.jobs, b.ID.key())) {
		commits = append(commits, j.Commits...)
	}
	return commits
}

// startsNoRun reports whether the push of a commit to b's ref does not start the workflow that b follows. A job may have
// created such a commit through the forge's API, and no later build would deploy it.
func (tx *txn) startsNoRun(b *Build, c LoggedCommit) bool {
	sent := Commit{CloneURL: b.Commit.CloneURL, Pusher: c.Author} // until its webhook arrives
	if push, ok := tx.builds.Get(tx.pushesOf(&b.Commit).lastPushOf(c.SHA).key()); ok {
		sent.Pusher = push.Commit.Pusher
		sent.SentByJob = push.Commit.SentByJob
	}

	isWorkflow := b.Commit.run().Path != ""
	return skipmarker.Find(c.Message) != "" || isWorkflow && tx.SentByApp(&sent)
}
