package fsm

// This file decides when a job has passed for the changes that its path filters matched.

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/pipeline"
)

// settleChanges clears the changes of the jobs that have passed in the last planned push, or in an earlier one
// with the same changes, or in a retry of either.
func (u branchUpdate) settleChanges() {
	var unsettled []bool
	for _, j := range u.jobs[1:] {
		changes := j.declared().Spec.Changes
		entry := u.job(j.recordName())
		if entry == nil || changes.Postponed || isUnchanged(changes) && !entry.Changes.Postponed {
			continue
		}

		last, _ := u.plan(entry.Plan)
		hasAllChanges := u.isPush() && entry.Until != 0 && entry.Until <= u.at.Build && u.at.Build < last.Build
		if last != u.at && (!hasAllChanges || entry.Changes.Postponed) {
			continue
		}

		if unsettled == nil {
			unsettled = u.unsettledJobs()
		}
		settled := j.Status == Passed && !unsettled[j.ID.Seq] || j.isSkippedByWorkflow(u.jobs)

		switch {
		case settled && entry.SettledBy == 0:
			u.modify(entry.Name).setChanges(j.skippedStepChanges(), u.at.Build, u.build.ID)
		case !settled && entry.SettledBy == u.build.ID: // a dependent was approved, or the job was reopened
			u.modify(entry.Name).setChanges(changes, u.at.Build, 0)
		}
	}
}

// skippedStepChanges returns the changes of the steps that another condition has skipped although their filters matched.
func (j *Job) skippedStepChanges() (c pipeline.Changes) {
	a, _ := j.Current()
	for _, step := range j.Spec.Steps {
		changes, matched := j.Spec.Changes.Steps[step.Name]
		skipped := step.Skip != "" || runsWithoutFailure(step) && slices.ContainsFunc(a.Steps, func(r StepResult) bool {
			return r.Name == step.Name && r.Status == Skipped
		})

		if matched && skipped {
			c = c.Union(pipeline.Changes{Steps: map[string]pipeline.Changes{step.Name: changes}})
		}
	}
	return c
}

// isSkippedByWorkflow reports whether j was skipped in a workflow that has run. The path filter belongs to the whole
// workflow, which would otherwise start again for every push.
func (j *Job) isSkippedByWorkflow(jobs []*Job) bool {
	return j.Status == Skipped && j.Cause != CauseNeeds && j.workflow() != nil && slices.ContainsFunc(jobs, func(other *Job) bool {
		return other.Kind == KindRun && other.Status == Passed && other.pipeline() == j.pipeline()
	})
}

// unsettledJobs reports for each job whether it must run in the next build: it has not passed yet, or a job that cannot
// run without it has not. A job that may never be approved counts only if its own filters matched, and not if it
// followsDeployment.
func (u branchUpdate) unsettledJobs() []bool {
	unsettled, isOptional := make([]bool, len(u.jobs)), u.optionalJobs()
	for _, j := range u.jobs[1:] {
		switch {
		case j.Status == Passed:
		case j.Status == Skipped:
			mayFollowFailure := j.workflow() != nil && u.isOrNeeds(j, (*Job).hasFailed)
			if (j.hasChanges() || mayFollowFailure) && j.replacesPlaceholder(u.jobs) {
				unsettled[j.Parent] = true // only its placeholder can add it again
			}
		case u.isSelectedByFilter(j) && !u.followsDeployment(j), !j.Allowed() && !isOptional(j):
			markRequired(u.jobs, j.ID.Seq, unsettled)
		}
	}
	return unsettled
}

// isSelectedByFilter is hasChanges, also for a workflow's job whose placeholder has the changes.
func (u branchUpdate) isSelectedByFilter(j *Job) bool {
	return j.hasChanges() || j.workflow() != nil && u.firstPlanned(j).hasChanges()
}

// firstPlanned returns the job of the first plan that is j or has led to it.
func (u branchUpdate) firstPlanned(j *Job) *Job {
	for j.Parent != 0 {
		j = u.jobs[j.Parent]
	}
	return j
}

// optionalJobs returns a function that reports whether a job lacks only an approval that its file or environment asks
// for, and the commit can pass without it. A HeldPromotion counts too.
func (u branchUpdate) optionalJobs() func(*Job) bool {
	return u.tx.behindJobs(u.jobs, func(j *Job) bool {
		return j.declaresApproval() && j.Cause != CauseNeeds && (!j.blocksCommit() || j.HeldPromotion)
	})
}

// declaresApproval reports whether the job's file or environment asks for an approval.
func (j *Job) declaresApproval() bool { return j.NeedsApprover || j.Spec != nil && j.Spec.When.Manual }

// markRequired marks a job and those without which it cannot run. The plan of a workflow adds the dependencies itself. It
// also runs the dependents of a marked job, which would repeat the other users of a shared dependency.
func markRequired(jobs []*Job, seq uint32, marked []bool) {
	if seq == 0 || marked[seq] {
		return
	}

	j := jobs[seq]
	marked[seq] = true
	markRequired(jobs, j.Parent, marked)
	if j.workflow() != nil {
		return
	}

	for _, need := range j.Needs {
		if j.Spec.When.On == pipeline.OnSuccess || j.conditionRequires(jobs[need]) {
			markRequired(jobs, need, marked)
		}
	}
}

// conditionRequires reports whether the "if" of j is false after a dependency was skipped.
func (j *Job) conditionRequires(need *Job) bool {
	spec := j.declared().Spec
	return slices.Contains(spec.Requires, strings.TrimPrefix(need.declared().Spec.DeclaredName(), spec.GeneratedBy+"/"))
}
