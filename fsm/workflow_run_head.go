package fsm

// This file keeps the run of another ref from deploying a head that is not ready. The build after such a run is of the
// default branch's head, as on GitHub, although the run has not tested that commit.

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// refuseUntestedHead ends the plan job j with an error if one of the jobs would get the files of a commit that is not
// ready. It reports whether it did. A retry is a user's decision to use that commit.
func (tx *txn) refuseUntestedHead(j *Job, a *Attempt, o Outcome, jobs []*Job) bool {
	b := tx.buildOf(j)
	ref, ok := tx.otherTestedRef(b)
	user := slices.IndexFunc(jobs, (*Job).getsFilesOfBuild)
	if !ok || user < 0 {
		return false
	}
	if retried, ok := tx.jobs.Get(JobID{Build: b.RetryOf}.key()); ok && retried.Cause == CauseDenied {
		return false
	}

	isStrict := b.Commit.run().Protected || cutRef(ref, "refs/tags/") != ""
	cause := tx.objectionToHead(&b.Commit, isStrict)
	if cause == "" {
		return false
	}

	const format = "the run has tested %s, but job %q gets %.10s of %s, and %s. Check out the run's commit, or retry its " +
		"build when the branch has passed. To use %.10[3]s anyway, run `narwhal retry %[6]d`"
	message := fmt.Sprintf(format, ref, jobs[user].Name, b.Commit.SHA, b.Commit.Branch(), cause, b.ID)

	end := o.discarded(CauseDenied, notDeployed+message)
	end.Status = Errored
	tx.refusePlan(j, a, end)
	return true
}

// otherTestedRef returns the ref of the first run in b's chain, if b follows a success that says nothing about its commit.
func (tx *txn) otherTestedRef(b *Build) (ref string, ok bool) {
	c, run := &b.Commit, b.Commit.run()
	if run.Conclusion != activity.Success {
		return "", false
	}

	if s := b.Source; len(run.Chain) > 1 && s != nil && s.Trigger == "" && s.Ref != c.Ref {
		return s.Ref, s.SHA != c.SHA
	}
	return run.Ref, run.SHA != c.SHA && !tx.followsTestOfRef(b)
}

// gitWithRunCommit matches a command with which a job of narwhal.yml gets the commit of its run.
var gitWithRunCommit = lazyregexp.New(`\bgit\s+(\S+\s+)*?(fetch|checkout|switch|reset)\b[^\n;&|]*\bNARWHAL_RUN_COMMIT\b`)

// getsFilesOfBuild reports whether j checks out its build's commit. A ref that only the running job knows counts as that.
func (j *Job) getsFilesOfBuild() bool {
	w := j.workflow()
	if w == nil {
		leavesCommit := func(step pipeline.Step) bool {
			return slices.ContainsFunc(step.Command, gitWithRunCommit.MatchString) ||
				gitWithRunCommit.MatchString(step.Runtime.Source())
		}
		return !j.Spec.Clone.Skip && !slices.ContainsFunc(j.Spec.Steps, leavesCommit)
	}

	isStaged := func(c jobspec.Checkout) bool { return c.Ref == "" || c.OwnRef }
	runsAction := func(step pipeline.Step) bool {
		s := step.Runtime
		return s != nil && jobspec.IsCheckout(s.Uses) && s.With["ssh-key"] != "" && s.With["ref"]+s.With["repository"] == ""
	}
	return slices.ContainsFunc(w.Checkouts, isStaged) || slices.ContainsFunc(j.Spec.Steps, runsAction)
}

// objectionToHead returns why the commit c of a build after a run is not ready, or "". Unless isStrict, only a failure counts.
func (tx *txn) objectionToHead(c *Commit, isStrict bool) string {
	for _, r := range tx.testsOfHead(c) {
		switch {
		case r.hasFailed():
			return fmt.Sprintf("job %s has failed", r.Job)
		case isStrict && r.Status == Queued:
			return fmt.Sprintf("job %s has not ended", r.Job)
		case isStrict && r.Status == Canceled && !r.Optional:
			return fmt.Sprintf("job %s was canceled", r.Job)
		}
	}

	pushes := tx.pushesOf(c)
	push := pushes.lastPushOf(c.SHA)
	if !isStrict {
		return ""
	}
	if push == 0 && pushes.current() != nil {
		return "its push has no build yet"
	}
	if d := tx.rollbackSince(push, c); d != nil {
		return fmt.Sprintf("job %s has rolled it back", d.Job)
	}
	return ""
}

// testsOfHead returns the results of pushes that count for c's commit. They are those of the first workflow in c's chain,
// or of all workflows if that one does not run for the branch.
func (tx *txn) testsOfHead(c *Commit) []*jobRecord {
	isOfChain := func(r *jobRecord) bool { return cmp.Or(r.Workflow, r.Pipeline, pipelineFileName) == c.run().Chain[0] }
	if results := tx.lastPushResults(c, isOfChain); len(results) > 0 {
		return results
	}
	return tx.lastPushResults(c, func(*jobRecord) bool { return true })
}

// lastPushResults returns the selected failures of c's branch, and the selected results of the last push that has some, up
// to that of c's commit. A first plan is selected until it has passed, because its jobs are not known.
func (tx *txn) lastPushResults(c *Commit, selected func(*jobRecord) bool) []*jobRecord {
	isLeftOut := func(r *jobRecord) bool {
		if r.Job.Seq == 0 {
			return r.Event != EventPush || r.Status == Passed || r.Status == Skipped
		}
		return r.Event != EventPush || r.Status == Skipped || !selected(r)
	}

	var results []*jobRecord
	pushes := tx.pushesOf(c)
	own := pushes.lastPushOf(c.SHA)
	for _, push := range pushes {
		if len(results) > 0 || push.ID > own || !push.movedRef() {
			continue
		}

		for _, s := range tx.resultsOf(&push.Commit).Sources {
			if s.ID.SetsBadge && s.ID.Ref == c.Ref {
				results = slices.DeleteFunc(append(results, s.Jobs...), isLeftOut)
			}
		}
	}
	return append(results, slices.DeleteFunc(tx.branchOf(c).failures(), isLeftOut)...)
}

// rollbackSince returns a deployment after a run that has left c's commit in a rollback since a build, or nil.
func (tx *txn) rollbackSince(build BuildID, c *Commit) *Deployment {
	r, ok := tx.repos.Get(nameKey(c.Repo))
	if !ok {
		return nil
	}

	for _, env := range r.Environments {
		for _, d := range env.active() {
			if d.Run != nil && d.SHA != c.SHA && build != 0 && build < d.RolledBack.Build {
				return d
			}
		}
	}
	return nil
}
