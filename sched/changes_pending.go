package sched

import (
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// pendingJobs returns the jobs that the named plan job added to a push, and that have not passed there or in a retry.
// known is false if no plan has recorded their changes.
func pendingJobs(s *fsm.State, push *fsm.Build, planName string) (pending []*fsm.Job, known bool) {
	pending, known = pendingIn(jobsOf(s, push.ID), planName)
	if known && len(pending) == 0 || push.Jobs == 1 && !push.Status.Terminal() {
		return nil, known
	}
	for _, retry := range retriesOf(s, push) {
		switch inRetry, ok := pendingIn(jobsOf(s, retry.ID), planName); {
		case !ok:
		case !known:
			pending, known = inRetry, true
		default:
			planned := plannedBy(jobsOf(s, retry.ID), planName)
			pending = slices.DeleteFunc(pending, func(j *fsm.Job) bool { return !stillPending(j, planned, inRetry) })
		}
	}
	return pending, known
}

// stillPending reports whether j is among the pending jobs of a retry. If the retry has planned no job of that name,
// because its matrix has other values, any job of the matrix counts.
func stillPending(j *fsm.Job, planned, pending []*fsm.Job) bool {
	same := func(other *fsm.Job) bool { return specOf(other).Name == specOf(j).Name }
	if !slices.ContainsFunc(planned, same) {
		same = func(other *fsm.Job) bool { return specOf(other).DeclaredName() == specOf(j).DeclaredName() }
	}
	return slices.ContainsFunc(pending, same)
}

// retriesOf returns the builds that retry a push, newest first.
func retriesOf(s *fsm.State, push *fsm.Build) (retries []*fsm.Build) {
	searched := 0
	for b := range s.Builds(0) {
		if searched++; b.ID <= push.ID || searched > maxRetrySearch {
			break
		}
		if b.RetryOf >= push.ID && b.Commit.SHA == push.Commit.SHA && b.Commit.Key() == push.Commit.Key() {
			retries = append(retries, b)
		}
	}
	return retries
}

// pendingIn is like pendingJobs for the jobs of one build.
func pendingIn(jobs []*fsm.Job, planName string) (pending []*fsm.Job, known bool) {
	if !slices.ContainsFunc(jobs, passedPlan(planName)) {
		return nil, false
	}
	planned, unsettled := plannedBy(jobs, planName), unsettledJobs(jobs)
	recorded := slices.ContainsFunc(planned, hasChanges)
	for _, j := range planned {
		if !recorded && unsettled[j.ID.Seq] && interrupted(j) {
			return nil, false // the plan may be from before state version 11, which records no changes
		}
		if hasChanges(j) && (j.Status != fsm.Passed || unsettled[j.ID.Seq]) && !skippedByWorkflow(j, jobs) {
			pending = append(pending, j)
		}
	}
	return pending, true
}

// skippedByWorkflow reports whether j was skipped in a workflow that has run. The path filter belongs to the whole
// workflow, which would otherwise start again for every push.
func skippedByWorkflow(j *fsm.Job, jobs []*fsm.Job) bool {
	return j.Status == fsm.Skipped && specOf(j).Workflow != nil && slices.ContainsFunc(jobs, func(other *fsm.Job) bool {
		return other.Kind == fsm.KindRun && other.Status == fsm.Passed && other.Spec.Pipeline == specOf(j).Pipeline
	})
}

// interrupted reports whether a job was canceled, or may still be replaced by a newer build.
func interrupted(j *fsm.Job) bool {
	group, grouped := j.Group()
	return j.CanceledBy != "" || grouped && group.CancelInProgress && !j.Status.Terminal()
}

// unsettledJobs reports for each job whether it must run in the next build: it has not passed yet, or a job that cannot
// run without it has not. A job that may never be approved counts only if its own filters matched.
func unsettledJobs(jobs []*fsm.Job) []bool {
	unsettled := make([]bool, len(jobs))
	var mark func(seq uint32)
	mark = func(seq uint32) {
		j := jobs[seq]
		if seq == 0 || unsettled[seq] {
			return
		}
		unsettled[seq] = true
		mark(j.Parent)
		if j.Spec.When.On == pipeline.OnSuccess {
			for _, need := range j.Needs {
				mark(need)
			}
		}
	}
	unapproved := unapprovedJobs(jobs)
	for seq, j := range jobs {
		switch {
		case seq == 0 || j.Status == fsm.Passed:
		case j.Status == fsm.Skipped:
			if parent := jobs[j.Parent]; hasChanges(j) && parent.IsFollowUp() && parent.Placeholder.Deferred.File == "" {
				unsettled[j.Parent] = true // only its placeholder can add it again
			}
		case hasChanges(j) || !j.Allowed() && !unapproved(j.ID.Seq):
			mark(j.ID.Seq)
		}
	}
	return unsettled
}

// unapprovedJobs returns a function that reports whether a job, or one that it depends on, lacks an approval. A
// deployment that only a restore has held does not count: it was meant to run, so the next build must deploy its changes.
func unapprovedJobs(jobs []*fsm.Job) func(seq uint32) bool {
	memo := make(map[uint32]bool)
	var unapproved func(seq uint32) bool
	unapproved = func(seq uint32) bool {
		result, ok := memo[seq]
		if !ok {
			j := jobs[seq]
			declared := j.NeedsApprover || j.Spec != nil && j.Spec.When.Manual
			result = j.QueuedAt.IsZero() && (declared && j.Status != fsm.Skipped && j.Cause != fsm.CauseNeeds ||
				slices.ContainsFunc(j.Needs, unapproved))
			memo[seq] = result
		}
		return result
	}
	return unapproved
}

// planNameOf returns a name for a plan job that is unique in its build. A generator that reads outputs has two plan jobs
// with the same Name: one for itself, and one for its file.
func planNameOf(plan *fsm.Job) string {
	if plan.IsFollowUp() && plan.Placeholder.Deferred.File != "" {
		return plan.Name + "/"
	}
	return plan.Name
}

func passedPlan(name string) func(*fsm.Job) bool {
	return func(j *fsm.Job) bool {
		return j.Kind == fsm.KindPlan && planNameOf(j) == name && j.Status == fsm.Passed
	}
}

// plannedBy returns the jobs that the named plan job has added.
func plannedBy(jobs []*fsm.Job, planName string) (planned []*fsm.Job) {
	plan := slices.IndexFunc(jobs, passedPlan(planName))
	for seq, j := range jobs {
		if seq > 0 && int(j.Parent) == plan {
			planned = append(planned, j)
		}
	}
	return planned
}

func jobsOf(s *fsm.State, b fsm.BuildID) []*fsm.Job { return slices.Collect(s.Jobs(b)) }

// specOf returns the job as its plan described it.
func specOf(j *fsm.Job) *pipeline.Job {
	if j.IsFollowUp() {
		return j.Placeholder
	}
	return j.Spec
}

func hasChanges(j *fsm.Job) bool {
	c := specOf(j).Changes
	return c.All || len(c.Paths) > 0
}
