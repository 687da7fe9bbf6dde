package fsm

// This file retries jobs whose error came from their plan, so that a changed setting applies. The retry runs its plan
// job again, for the same merge result and trust level. Only those jobs and their dependents come from the new plan.
// All others are copied as in any retry, so nothing that has passed runs twice.

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

// failedByPlan reports whether the job cannot pass, or may have failed, because of what its plan took from a setting.
func (j *Job) failedByPlan() bool {
	switch {
	case j.Kind != KindRun || j.Status == Skipped && j.Cause != CauseNeeds:
		return false
	case j.Cause == CauseDenied: // a step needed a capability
		return len(j.Attempts) > 0 && j.Spec.StepRuntime() != nil
	case j.Cause == CauseImagePull || j.Cause == CauseOOM: // runs-on has the image and the memory
		return j.workflow() != nil
	}
	return j.Cause == CauseNeedsNotRun || j.isInvalid()
}

// staleJobs returns the jobs of the first plan of old that its retry b takes from a new plan. A placeholder is among
// them only if b reuses none of its jobs.
func (tx *txn) staleJobs(b, old *Build) (stale []*Job) {
	if tx.version < stateversion.SafeDefaults || b.FromStep != 0 {
		return nil
	}

	jobs, reuse := collect(&tx.jobs, old.ID.key()), tx.reusePolicy(b, old)
	var failed []uint32
	hasResult := make(map[uint32]bool)
	for _, j := range jobs[1:] {
		switch top := topLevelOf(jobs, j); {
		case j.Kind == KindRun && j.Status != Skipped && reuse(j):
			hasResult[top] = true
		case j.failedByPlan() && !reuse(j):
			failed = append(failed, top)
		}
	}

	failed = slices.DeleteFunc(failed, func(seq uint32) bool { return hasResult[seq] })
	affected := tx.jobsToRerun(old, failed...)
	for _, j := range jobs[1:] {
		if j.Parent == 0 && affected[j.ID.Seq] && !hasResult[j.ID.Seq] && j.Spec.Skip == "" {
			stale = append(stale, j)
		}
	}
	return stale
}

// topLevelOf returns the Seq of the job of the first plan that is j or has added it.
func topLevelOf(jobs []*Job, j *Job) uint32 {
	for j.Parent != 0 {
		j = jobs[j.Parent]
	}
	return j.ID.Seq
}

// concludeReplan is concludePlan for a build with Replans.
func (tx *txn) concludeReplan(j *Job, o Outcome) {
	old, ok := tx.builds.Get(tx.buildOf(j).RetryOf.key())
	if !ok && o.Plan != nil {
		o = Outcome{Status: Errored, Cause: CauseConfig, Message: "the retried build is no longer loaded; repeat its retry"}
	}
	if o.Plan == nil {
		tx.endJob(j, o)
		return
	}

	jobs, reuse := tx.replannedJobs(tx.buildOf(j), old, o.Plan.Jobs)
	if len(jobs) > MaxBuildJobs {
		message := fmt.Sprintf("the build would have %d jobs; the limit is %d", len(jobs), MaxBuildJobs)
		tx.endJob(j, Outcome{Status: Errored, Cause: CauseConfig, Message: message})
		return
	}

	tx.recordHistory(tx.buildOf(j), &o)
	b := *tx.buildOf(j)
	b.Merge = cmp.Or(old.Merge, o.Merge) // the error may have been a conflict
	b.Warnings = o.Plan.Warnings

	tx.copyJobs(&b, jobs, reuse)
	tx.endJob(j, Outcome{Status: Passed})
	tx.enterGroups(b.ID)
}

// replannedJobs returns the arguments of copyJobs, with the stale jobs replaced. A job that the new plan lacks stays.
func (tx *txn) replannedJobs(b, old *Build, specs []pipeline.Job) (jobs []*Job, reuse func(*Job) bool) {
	all := collect(&tx.jobs, old.ID.key())
	r := newReplacements(all, tx.staleJobs(b, old), specs)
	policy := tx.reusePolicy(b, old)

	reused := make(map[uint32]bool)
	for _, j := range tx.inheritedJobs(old, policy) {
		if r.byStale[topLevelOf(all, j)] == nil {
			next := *j
			next.Needs = r.redirect(j.Needs)
			jobs = append(jobs, &next)
			reused[j.ID.Seq] = policy(j)
		}

		for _, added := range r.byStale[j.ID.Seq] {
			if !slices.Contains(jobs, added) {
				jobs = append(jobs, added)
			}
		}
	}
	return jobs, func(j *Job) bool { return reused[j.ID.Seq] }
}

// replacements holds the jobs of a new plan that replace stale jobs. Their Seq follows those of the retried build. An
// error can have stood for a whole matrix, call or workflow, and a new rule can turn one into a single job.
type replacements struct {
	byStale map[uint32][]*Job
	byName  map[string]*Job
}

func newReplacements(all, stale []*Job, specs []pipeline.Job) replacements {
	r := replacements{make(map[uint32][]*Job), make(map[string]*Job)}
	planned := make(map[string]*Job)
	for _, j := range all[1:] {
		if j.Parent == 0 {
			planned[j.declared().Name] = j
		}
	}

	var added []*Job
	for i := range specs {
		j := &Job{ID: JobID{Seq: uint32(len(all) + i)}, Name: specs[i].Name, Kind: KindRun, Spec: &specs[i]}
		for _, old := range stale {
			if same := planned[j.Name]; same == old || same == nil && j.overlaps(old) {
				r.add(j, old)
			}
		}
		if r.byName[j.Name] != nil {
			added = append(added, j)
		}
	}

	for _, j := range added {
		r.link(j, all)
	}
	return r
}

// overlaps reports whether j is the matrix or call that old belongs to, or a part of what old stood for.
func (j *Job) overlaps(old *Job) bool {
	if j.workflow() == nil || !j.workflow().SameRun(old.workflow()) {
		return false
	}
	return old.isInvalidWorkflow() || old.standsFor(j.Name) || j.standsFor(old.declared().Name)
}

// add records that j replaces old. It gets its dependencies, and its result for inheritedFailure.
func (r replacements) add(j, old *Job) {
	r.byStale[old.ID.Seq] = append(r.byStale[old.ID.Seq], j)
	r.byName[j.Name] = j

	j.Repo = old.Repo
	j.Priority = old.Priority
	j.Needs = append(j.Needs, old.Needs...)
	if j.recordName() == old.recordName() {
		last := old.lastRun()
		j.Status, j.Cause, j.Message = last.Status, last.Cause, last.Message
		j.Durations = old.Durations
	}
}

// link completes the dependencies of a new job. It needs none of the jobs that it now stands for.
func (r replacements) link(j *Job, all []*Job) {
	needs := slices.DeleteFunc(j.Needs, func(seq uint32) bool {
		return j.workflow() != nil && j.standsFor(all[seq].declared().Name)
	})
	for _, name := range j.Spec.Needs {
		if need := r.byName[name]; need != nil {
			needs = append(needs, need.ID.Seq)
		}
	}
	j.Needs = r.redirect(needs)
}

// redirect returns dependencies with the replacements of the stale jobs, and without duplicates.
func (r replacements) redirect(needs []uint32) (next []uint32) {
	var seen seqSet
	for _, seq := range needs {
		if r.byStale[seq] == nil && seen.add(seq) {
			next = append(next, seq)
		}
		for _, j := range r.byStale[seq] {
			if seen.add(j.ID.Seq) {
				next = append(next, j.ID.Seq)
			}
		}
	}
	return next
}

// withPlanAdvice completes an error of the plan of j, if a retry has repeated it without planning again.
func (tx *txn) withPlanAdvice(j *Job, message string) string {
	if tx.version < stateversion.SafeDefaults || len(j.EarlierRuns) == 0 {
		return message
	}

	plan, _ := tx.jobs.Get(JobID{Build: j.ID.Build, Seq: j.Parent}.key())
	isReopened := j.EarlierRuns[len(j.EarlierRuns)-1].Key != ""
	if !isReopened && plan.TakenFrom == nil {
		return message
	}
	return message + "; this retry has kept the job's plan, so retry the whole build if a setting has changed"
}
