package fsm

// This file keeps the run of another ref from deploying a head that is not ready. The build after such a run is of the
// default branch's head, as on GitHub, although the run has not tested that commit.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// refuseUntestedHead ends the plan job j if one of the jobs, which may deploy, would get the files of a commit that is not
// ready. It reports whether it did. A retry is a user's decision to use that commit.
func (tx *txn) refuseUntestedHead(j *Job, a *Attempt, o Outcome, jobs []*Job) bool {
	b := tx.buildOf(j)
	ref, ok := tx.otherTestedRef(b)
	user := slices.IndexFunc(jobs, b.givesFilesAfterRun)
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

	advice := "use its artifacts without a checkout"
	if b.Commit.run().SHA != b.Commit.SHA {
		advice = "check out the run's commit in that job"
	}

	const format = "job %q may check out %.10s of %s, which is not ready: %s. To deploy %s instead, %s. " +
		"To use %.10[2]s, whether it has passed or not, run `narwhal retry %[7]d`"
	message := fmt.Sprintf(format, jobs[user].Name, b.Commit.SHA, b.Commit.Branch(), cause, ref, advice, b.ID)

	if plan, othersRun := withFailedWorkflows(o.Plan, jobs, notDeployed+message); othersRun {
		o.Plan = plan
		tx.endAttempt(j, a, o)
		return true
	}

	end := o.discarded(CauseDenied, notDeployed+message)
	end.Status = Errored
	tx.refusePlan(j, a, end)
	return true
}

// withFailedWorkflows returns a plan in which some jobs end with an error. othersRun is false if that leaves nothing to
// run, or if one of them is of narwhal.yml, whose jobs cannot be marked so.
func withFailedWorkflows(plan *pipeline.Pipeline, jobs []*Job, message string) (_ *pipeline.Pipeline, othersRun bool) {
	failed := make(map[string]bool)
	for _, j := range jobs {
		if j.workflow() == nil {
			return nil, false
		}
		failed[j.Spec.Name] = true
	}

	next := *plan
	next.Jobs = slices.Clone(plan.Jobs)
	for i := range next.Jobs {
		j := &next.Jobs[i]
		if !failed[j.Name] {
			othersRun = othersRun || j.Skip == ""
			continue
		}

		j.Deferred = nil
		j.Workflow = new(*j.Workflow)
		j.Workflow.Failure = message
	}
	return &next, othersRun
}

// usesBuildAfterRun reports whether j, or a run between it and the first of its chain, has the files of its own build.
func (tx *txn) usesBuildAfterRun(j *Job) bool {
	b := tx.buildOf(j)
	if b.givesFilesAfterRun(j) {
		return true
	}

	for run := b.Commit.run(); run != nil && len(run.Chain) > 1; {
		link, ok := tx.builds.Get(BuildID(run.Build).key())
		if !ok {
			break
		}

		name := run.Chain[len(run.Chain)-1]
		hasFiles := func(j *Job) bool { return link.givesFilesAfterRun(j) && j.runName() == name }
		if slices.ContainsFunc(collect(&tx.jobs, link.ID.key()), hasFiles) {
			return true
		}
		run = link.Commit.run()
	}
	return false
}

// givesFilesAfterRun reports whether b follows a run, and j works with the files of b's commit.
func (b *Build) givesFilesAfterRun(j *Job) bool {
	run := b.Commit.run()
	if run == nil || j.Kind != KindRun || j.Status == Skipped || !j.checksOutBuild() {
		return false
	}
	return run.SHA == b.Commit.SHA || !j.checksOutRun() // a later link follows a run of its own commit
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

// checkoutOfRun matches the commands with which a job of narwhal.yml gets the files of its run's commit.
var checkoutOfRun = lazyregexp.New(`\bgit\b[^\n;&|]* (checkout|switch|reset) [^\n;&|]*\bNARWHAL_RUN_COMMIT\b|` +
	`\bfetch\b[^\n;&|]*\bNARWHAL_RUN_COMMIT\b(?s:.*)\b(checkout|switch|reset)\b[^\n;&|]*\bFETCH_HEAD\b`)

func (j *Job) checksOutRun() bool {
	return slices.ContainsFunc(j.Spec.Steps, func(step pipeline.Step) bool {
		return checkoutOfRun.MatchString(strings.Join(step.Command, "\n") + step.Runtime.Source())
	})
}

// checksOutBuild reports whether j gets the files of its build's commit. A ref that only the running job knows counts too.
func (j *Job) checksOutBuild() bool {
	w := j.workflow()
	if w == nil {
		return !j.Spec.Clone.Skip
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
			return fmt.Sprintf("job %s (%s) has failed", r.Job, r.Name)
		case isStrict && r.Status == Queued:
			return fmt.Sprintf("job %s (%s) has not ended", r.Job, r.Name)
		case isStrict && r.Status == Canceled && !r.Optional:
			return fmt.Sprintf("job %s (%s) was canceled", r.Job, r.Name)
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
