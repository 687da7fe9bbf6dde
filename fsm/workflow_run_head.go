package fsm

// This file keeps the run of another ref from deploying a head that has not passed. The build after such a run is of the
// default branch's head, as on GitHub, although the run has not tested that commit.

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// refuseUntestedHead ends the plan job j with an error if its jobs would get the files of a commit that has not passed the
// first workflow of the chain. It reports whether it did. A retry is a user's decision to use that commit.
func (tx *txn) refuseUntestedHead(j *Job, a *Attempt, o Outcome) bool {
	b := tx.buildOf(j)
	ref, ok := tx.otherTestedRef(b)
	if !ok || !slices.ContainsFunc(jobsOfPlan(b, o.Plan.Jobs), (*Job).getsFilesOfBuild) {
		return false
	}
	if retried, ok := tx.jobs.Get(JobID{Build: b.RetryOf}.key()); ok && retried.Cause == CauseDenied {
		return false
	}

	isRelease := b.Commit.run().Protected || cutRef(ref, "refs/tags/") != ""
	test := tx.testWithoutPass(&b.Commit, isRelease)
	if test == nil {
		return false
	}

	const format = "the run has tested %s, but this build checks out %.10s of %s, where job %s has not passed; " +
		"to use that commit anyway, run `narwhal retry %d`"
	message := fmt.Sprintf(format, ref, b.Commit.SHA, b.Commit.Branch(), test.Job, b.ID)

	end := o.discarded(CauseDenied, notDeployed+message)
	end.Status = Errored
	tx.recordEnd(j, a, &end)
	tx.endJob(j, end)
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

// getsFilesOfBuild reports whether j checks out its build's commit. A ref that only the running job knows counts as that.
func (j *Job) getsFilesOfBuild() bool {
	w := j.workflow()
	if j.Spec.Skip != "" || w == nil {
		return j.Spec.Skip == "" && !j.Spec.Clone.Skip
	}

	isStaged := func(c jobspec.Checkout) bool { return c.Ref == "" || c.OwnRef }
	runsAction := func(step pipeline.Step) bool {
		s := step.Runtime
		return s != nil && jobspec.IsCheckout(s.Uses) && s.With["ssh-key"] != "" && s.With["ref"]+s.With["repository"] == ""
	}
	return slices.ContainsFunc(w.Checkouts, isStaged) || slices.ContainsFunc(j.Spec.Steps, runsAction)
}

// testWithoutPass returns a push's job, of the first workflow in c's chain, that has failed on c's commit or branch. With
// needsEnd, it may also be one of that commit that was canceled or has not ended. It returns nil if there is none.
func (tx *txn) testWithoutPass(c *Commit, needsEnd bool) *jobRecord {
	results := tx.branchOf(c).failures()
	for _, s := range tx.resultsOf(c).Sources {
		if s.ID.SetsBadge && s.ID.Ref == c.Ref {
			results = append(results, s.Jobs...)
		}
	}

	for _, r := range results {
		isTest := r.Job.Seq == 0 || cmp.Or(r.Workflow, r.Pipeline, pipelineFileName) == c.run().Chain[0]
		lacksResult := r.Status == Queued || r.Status == Canceled && !r.Optional
		if r.Event == EventPush && isTest && (r.hasFailed() || needsEnd && lacksResult) {
			return r
		}
	}
	return nil
}
