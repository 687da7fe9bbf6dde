package fsm

// This file keeps a deployment after workflow_run from shipping an untested commit. As on GitHub, such a build is of
// the default branch's head, which a later push may have moved since the run began.

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// untestedCommitRefusal returns why a job of b must not start with the build's files, or "". A running job may finish.
func (s *State) untestedCommitRefusal(b *Build, j *Job) string {
	run := b.Commit.run()
	followsOtherCommit := run != nil && run.Ref == b.Commit.Ref && run.SHA != b.Commit.SHA
	if !followsOtherCommit || run.Conclusion != activity.Success || j.Status == Running {
		return ""
	}

	usesRun := func(job *Job) bool { return job.usesCommitOf(run) }
	if !j.checksOutBuild() || !s.leadsToDeployment(j) || usesRun(j) || findDependency(s.jobs.Get, j, usesRun) != nil {
		return ""
	}
	if begin(s, s.index).canStandInFor(b, run) {
		return ""
	}

	fix := "give actions/checkout `ref: ${{ github.event.workflow_run.head_sha }}`"
	if j.workflow() == nil {
		fix = "check out $NARWHAL_RUN_COMMIT in a step"
	}
	return fmt.Sprintf("the run that passed was of %.10s, but this job would deploy %.10s, the head of %s; "+
		"to deploy the commit of the run, %s", run.SHA, b.Commit.SHA, b.Commit.Branch(), fix)
}

// checksOutBuild reports whether the job gets the files of its build's commit, or of that commit's ref.
func (j *Job) checksOutBuild() bool {
	if j.workflow() == nil && !j.Spec.Clone.Skip {
		return true
	}

	isOwn := func(c jobspec.Checkout) bool { return c.Ref == "" || c.OwnRef }
	return j.stepRuntime() != nil && slices.ContainsFunc(j.stepRuntime().Checkouts, isOwn)
}

// usesCommitOf reports whether the job's steps name the commit or the ID of a run. Such a job deploys that commit or the
// run's artifacts, and may need the build's files only for its scripts.
func (j *Job) usesCommitOf(run *activity.Run) bool {
	if j.Spec == nil {
		return false
	}

	steps, _ := json.Marshal(j.Spec.Steps) // they were decoded from JSON
	texts := append(slices.Collect(maps.Values(j.Spec.Env)), string(steps))
	if spec := j.stepRuntime(); spec != nil {
		texts = append(texts, spec.Program, spec.Contexts)
	}

	text := strings.Join(texts, "\n")
	names := []string{
		"workflow_run.head_sha", "workflow_run.head_commit.id", "workflow_run.id", "NARWHAL_RUN_COMMIT", "NARWHAL_RUN_BUILD",
		run.SHA, // as the input of a called workflow
	}
	return slices.ContainsFunc(names, func(name string) bool { return strings.Contains(text, name) })
}

// canStandInFor reports whether the commit of b may be deployed instead of that of the run that b follows. It may if the
// run's build has created it, or if the same workflow has passed or left out the pushes since.
func (tx *txn) canStandInFor(b *Build, run *activity.Run) bool {
	followed := BuildID(run.Build)
	if slices.Contains(createdCommits(collect(&tx.jobs, followed.key())), b.Commit.SHA) {
		return true
	}
	if b.Source != nil && b.Source.Rollback != nil {
		return false
	}

	var head BuildID
	for _, other := range tx.buildsOfCommit(&b.Commit) {
		if other.IsPush() && other.Commit.Ref == b.Commit.Ref {
			head = other.ID
		}
	}
	if head == 0 { // its webhook is late, or both builds are archived
		_, isRecent := tx.builds.Get(followed.key())
		return !isRecent
	}

	for _, push := range pushesOf(tx.pushes.Root(), tx.builds.Get, &b.Commit, head) {
		if push.Commit.SHA == run.SHA {
			break
		}
		if result := tx.resultOfSameWorkflow(push, run); result != Skipped {
			return result == Passed
		}
	}
	return true
}

// resultOfSameWorkflow returns the result of a run's workflow or pipeline in another build. It is Skipped if that build
// leaves it out.
func (tx *txn) resultOfSameWorkflow(b *Build, run *activity.Run) Status {
	jobs := collect(&tx.jobs, b.ID.key())
	switch plan := jobs[0]; {
	case plan.Cause == CauseSkipped:
		return Skipped
	case plan.Status != Passed:
		return plan.Status
	}

	jobs = slices.DeleteFunc(jobs[1:], func(j *Job) bool {
		if w := j.declared().workflow(); w != nil {
			return w.File != run.Path
		}
		return run.Path != "" || j.declared().runName() != run.Chain[len(run.Chain)-1]
	})
	if status := openStatus(jobs, true); status != "" {
		return status
	}
	return runResult(jobs)
}
