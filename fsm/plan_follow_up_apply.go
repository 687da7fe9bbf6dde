package fsm

// This file adds jobs to a running build. A job that refers to outputs starts as a placeholder, and a job that
// generates a file gets one when it passes. Once a placeholder's dependencies allow it to run, it becomes a follow-up
// plan job. The jobs that it returns are appended to the build. They inherit its dependencies, and its dependents wait
// for them.

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/pipeline"
)

// MaxBuildJobs limits the jobs of a build, including plan jobs. A follow-up plan that would exceed it fails.
const MaxBuildJobs = 1024

// IsFollowUp reports whether j is a plan job other than the first.
func (j *Job) IsFollowUp() bool { return j.Placeholder != nil }

// declared returns the job as it was added to the build. That is j itself, unless it has become a follow-up plan job.
func (j *Job) declared() *Job {
	if !j.IsFollowUp() {
		return j
	}
	original := *j
	original.Kind, original.Name, original.Spec, original.Placeholder = KindRun, j.Placeholder.Name, j.Placeholder, nil
	return &original
}

// plansGeneratedFile reports whether spec is the placeholder for the jobs of a generated file.
func plansGeneratedFile(spec *pipeline.Job) bool {
	return spec.Deferred != nil && spec.Deferred.File != ""
}

// followUpName returns the name of the plan job for a job. No job in a file has a name of this form.
func followUpName(name string) string { return PlanName + " " + name }

// followUpSpec returns the settings of spec that apply to a plan job. The build keeps its concurrency slot meanwhile.
func followUpSpec(spec *pipeline.Job) *pipeline.Job {
	plan := &pipeline.Job{
		Name: spec.Name, Pipeline: spec.Pipeline, When: pipeline.When{On: spec.When.On}, NeedOptions: spec.NeedOptions,
		GeneratedBy: spec.GeneratedBy, AllowFailure: spec.AllowFailure, AllowErrors: spec.AllowErrors,
		Workflow: followUpWorkflow(spec.Workflow, spec.Name),
	}
	if !plansGeneratedFile(spec) {
		plan.Name = followUpName(spec.Name)
	}
	if c := spec.Concurrency; c != nil && c.PerBuild {
		plan.Concurrency = c
	}
	return plan
}

// queueFollowUp turns a runnable placeholder into a plan job.
func (tx *txn) queueFollowUp(j *Job) {
	if c, ok := j.Group(); ok {
		tx.groups.Delete(groupKey(c.Group, j.ID))
	}
	j.Kind, j.Placeholder, j.Spec, j.NeedsApprover = KindPlan, j.Spec, followUpSpec(j.Spec), false
	j.Name = j.Spec.Name
	tx.queue(j)
}

// concludeRun ends a job that ran steps. If it generated a file, a plan job for that file is added.
func (tx *txn) concludeRun(j *Job, o Outcome) {
	o = tx.storeValues(j, o)
	switch {
	case j.Spec.Generate == nil || o.Status != Passed:
	case j.FailedSibling != "": // it passed before its node could stop it
		o, j.Generated = failFastOutcome(j, Outcome{}), nil
	case j.Generated == nil:
		o = Outcome{Status: Errored, Cause: CauseConfig, Message: msgNodeTooOld}
	default:
		spec := followUpSpec(j.Spec)
		spec.When, spec.NeedOptions = pipeline.When{}, nil
		spec.Deferred = &pipeline.Deferred{File: j.Spec.Generate.File}
		tx.appendJobs(j, []pipeline.Job{*spec}, []uint32{j.ID.Seq})
	}
	tx.recordJobWarnings(j, &o)
	tx.recordJobResult(j, &o)
	tx.endJob(j, o)
}

const msgNodeTooOld = "the node does not support outputs and generated jobs; upgrade it, then retry the job"

// endsFollowUp reports whether c is the result of a follow-up plan job. For an archived job, it inspects c.
func (tx *txn) endsFollowUp(c *FinishAttempt) bool {
	if j, ok := tx.jobs.Get(c.Ref.Job.key()); ok {
		return j.IsFollowUp()
	}
	return c.Outcome.Plan != nil && c.Outcome.Plan.FollowUp
}

// concludeFollowUp ends a follow-up plan job and adds its jobs.
func (tx *txn) concludeFollowUp(j *Job, o Outcome) {
	if o.Status != Passed {
		tx.endJob(j, o)
		return
	}
	if problem := tx.checkFollowUp(j, o.Plan); problem != "" {
		tx.endJob(j, Outcome{Status: Errored, Cause: CauseConfig, Message: problem})
		return
	}
	b := *tx.buildOf(j)
	b.History = b.History.withJobs(o.Plan.Jobs)
	tx.addWarnings(&b, o.Plan.Warnings)
	tx.putBuild(&b)
	tx.appendJobs(j, o.Plan.Jobs, j.Needs)
	tx.endJob(j, o)
	tx.enterGroups(j.ID.Build)
}

// checkFollowUp returns the reason why a build cannot take the jobs of a plan, or "". It sets j.PlanBytes if it can.
func (tx *txn) checkFollowUp(j *Job, plan *pipeline.Pipeline) (problem string) {
	if !plan.FollowUp {
		return msgNodeTooOld
	}
	encoded, err := plan.Encode()
	if err != nil {
		return "the plan cannot be encoded"
	}
	size, jobs := len(encoded), collect(&tx.jobs, j.ID.Build.key())
	for _, other := range jobs {
		size += other.PlanBytes
	}
	switch total := len(jobs) + len(plan.Jobs); {
	case total > MaxBuildJobs:
		return fmt.Sprintf("the build would have %d jobs, including plan jobs; the limit is %d", total, MaxBuildJobs)
	case size > pipeline.MaxEncoded:
		return fmt.Sprintf("the jobs that are added to a build are limited to %d MiB in total", pipeline.MaxEncoded>>20)
	}
	j.PlanBytes = len(encoded)
	return ""
}

// appendJobs adds jobs to the build of parent, which is about to end. They depend on inherited and on the jobs among
// specs that they name. The dependents of parent also wait for them.
func (tx *txn) appendJobs(parent *Job, specs []pipeline.Job, inherited []uint32) {
	b := *tx.buildOf(parent)
	seqs := make(map[string]uint32, len(specs))
	added := make([]uint32, len(specs))
	for i := range specs {
		added[i] = b.Jobs + uint32(i)
		seqs[specs[i].Name] = added[i]
	}
	for _, other := range collect(&tx.jobs, b.ID.key()) {
		if other.needs(parent.ID.Seq) { // even if it has ended, because a retry copies its dependencies
			next := *other
			next.Needs = slices.Concat(other.Needs, added)
			tx.putJob(&next)
		}
	}
	b.Jobs, b.Open = b.Jobs+uint32(len(specs)), b.Open+uint32(len(specs))
	tx.putBuild(&b)
	retried := tx.retriedJobs(&b)
	for i := range specs {
		spec := &specs[i]
		j := &Job{
			ID: JobID{Build: b.ID, Seq: added[i]}, Name: spec.Name, Kind: KindRun, Repo: parent.Repo, Spec: spec,
			Priority: priority(&b, spec), Parent: parent.ID.Seq, Needs: slices.Clip(inherited),
		}
		if spec.Skip == "" || parent.IsFollowUp() && spec.Name == parent.Placeholder.Name {
			j.RunCanceled = parent.RunCanceled
		}
		if old := retried[spec.Name]; old != nil && spec.Deferred == nil {
			j.EarlierRuns = tx.inheritedFailure(old)
		}
		for _, need := range spec.Needs {
			if seq, ok := seqs[need]; ok {
				j.Needs = append(j.Needs, seq)
			}
		}
		tx.addJob(&b, j)
	}
	tx.skipAfterMatrices(b.ID)
}

// generatedInvalidFile reports whether the file that j generated could not be planned. Only running j again can
// change that.
func (tx *txn) generatedInvalidFile(j *Job) bool {
	return j.Generated != nil && slices.ContainsFunc(collect(&tx.jobs, j.ID.Build.key()), func(plan *Job) bool {
		return plan.Parent == j.ID.Seq && plan.Cause == CauseConfig && !plan.CountsAsPassed()
	})
}

// inheritedJobs returns the jobs of old that a retry has from the start. It omits the jobs that were added by a job
// that is not reused, because that job adds them again.
func (tx *txn) inheritedJobs(old *Build, reuse func(*Job) bool) (kept []*Job) {
	all := collect(&tx.jobs, old.ID.key())
	isKept := make([]bool, len(all))
	for _, j := range all { // a parent precedes the jobs that it added
		if j.Parent == 0 || isKept[j.Parent] && reuse(all[j.Parent]) {
			isKept[j.ID.Seq] = true
			kept = append(kept, j)
		}
	}
	return kept
}

// renumbered returns a copy of j for build b. seqs has the new Seq of each job that b keeps.
func (j *Job) renumbered(b BuildID, seqs map[uint32]uint32) *Job {
	next := *j
	next.ID, next.Parent, next.Needs = JobID{Build: b, Seq: seqs[j.ID.Seq]}, seqs[j.Parent], nil
	for _, need := range j.Needs {
		if seq, kept := seqs[need]; kept {
			next.Needs = append(next.Needs, seq)
		}
	}
	return &next
}

// verifyFollowUps checks that placeholders never run steps, and that the dependents of a job wait for the jobs that it
// added.
func (s *State) verifyFollowUps() error {
	for j := range values(s.jobs) {
		if j.Spec != nil && j.Spec.Deferred != nil && len(j.Attempts) > 0 {
			return fmt.Errorf("job %s is a placeholder, but has an attempt", j.ID)
		}
		if j.IsFollowUp() != (j.Kind == KindPlan && j.ID.Seq != 0) {
			return fmt.Errorf("job %s has kind %s, which does not match its placeholder", j.ID, j.Kind)
		}
		if j.Parent == 0 {
			continue
		}
		if parent, ok := s.Job(JobID{Build: j.ID.Build, Seq: j.Parent}); !ok || parent.Status != Passed || j.Parent >= j.ID.Seq {
			return fmt.Errorf("job %s was added by job %d, which is not an earlier job that has passed", j.ID, j.Parent)
		}
		for other := range s.Jobs(j.ID.Build) {
			if other.ID.Seq < j.ID.Seq && other.needs(j.Parent) && !other.needs(j.ID.Seq) {
				return fmt.Errorf("job %s needs job %d, but not job %s, which that job added", other.ID, j.Parent, j.ID)
			}
		}
	}
	return nil
}
