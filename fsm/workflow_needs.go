package fsm

// This file applies GitHub's rules for "needs" and the status functions. The planner has evaluated each condition for
// every state that those functions can tell apart, so a job runs if its RunsIf has the state of its dependencies.

import (
	"cmp"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// The values of jobspec.Result.Result.
const (
	resultSuccess  = "success"
	resultFailure  = "failure"
	resultCanceled = "cancelled"
	resultSkipped  = "skipped"
)

// workflow returns the workflow part of the job, or nil if it does not belong to a workflow.
func (j *Job) workflow() *jobspec.Spec {
	if j.Spec == nil {
		return nil
	}
	return j.Spec.Workflow
}

// stepRuntime returns the job's pipeline.Job.StepRuntime, or nil.
func (j *Job) stepRuntime() *jobspec.Spec {
	if j.Spec == nil {
		return nil
	}
	return j.Spec.StepRuntime()
}

// hasWorkflows reports whether a job of b belongs to a workflow.
func (tx *txn) hasWorkflows(b *Build) (found bool) {
	each(tx.jobs.Root(), b.ID.key(), func(j *Job) { found = found || j.workflow() != nil })
	return found
}

// needsResult returns the result of an ended job in the needs context. It is empty for a follow-up plan job that has
// passed, because the jobs that it added count instead.
func (j *Job) needsResult() string {
	switch {
	case j.IsFollowUp() && j.Status == Passed:
		return ""
	case j.CountsAsPassed(), j.wasNotRunHere():
		return resultSuccess
	case j.Status == Skipped:
		return resultSkipped
	case j.Status == Canceled && j.RejectedBy == "":
		return resultCanceled
	}
	return resultFailure
}

// WorkflowNeeds returns the state of a workflow job's dependencies, and the results of its direct ones in the order in
// which they ended. They must all have ended. A follow-up plan job also gets the results of the indirect ones, which
// its condition can read. It also accepts a job of narwhal.yml.
func (s *State) WorkflowNeeds(j *Job) (jobspec.States, []jobspec.Result) {
	if j.workflow() == nil {
		return s.pipelineNeeds(j)
	}
	var needs []*Job
	for need := range s.visibleNeeds(j) {
		if need.workflow() != nil {
			needs = append(needs, need)
		}
	}
	slices.SortStableFunc(needs, func(a, b *Job) int { return a.end().compare(b.end()) })
	var results []jobspec.Result
	for _, need := range needs {
		results = append(results, jobspec.Result{
			Key: need.workflow().Key, Result: need.needsResult(), Outputs: need.Outputs, Indirect: !j.needs(need.ID.Seq),
		})
	}
	levels, _ := needLevels(s.jobs.Get, j, s.version)
	return levels[len(levels)-1].state(j.RunCanceled != nil), results
}

// needLevel summarizes the dependencies that one condition sees. A job has a level for each call that leads to it,
// and one for its own condition.
type needLevel struct {
	// results has an entry for each job of that level's file. A matrix or a call has the merged result of its jobs.
	results map[string]string
	jobs    []*Job
	// canceled is true if one of the results makes cancelled() true. A matrix that fail-fast has stopped is a failure.
	canceled bool
}

// needLevels returns the levels of a workflow job, outermost first. ended is false if a dependency is still open.
func needLevels(get jobLookup, j *Job, version uint) (levels []needLevel, ended bool) {
	path := strings.Split(j.workflow().Key, "/")
	levels = make([]needLevel, len(j.workflow().Calls)+1)
	for need := range dependencies(get, j, version) {
		if need == nil || !need.Status.Terminal() {
			return levels, false
		}
		if need.workflow() == nil || need.needsResult() == "" {
			continue
		}
		other, n := strings.Split(need.workflow().Key, "/"), 0
		for n+1 < min(len(levels), len(path), len(other)) && other[n] == path[n] {
			n++
		}
		l := &levels[n]
		if l.results == nil {
			l.results = make(map[string]string)
		}
		l.results[other[n]], l.jobs = jobspec.MergeResults(l.results[other[n]], need.needsResult()), append(l.jobs, need)
	}

	for i, l := range levels {
		for _, result := range l.results {
			if result == resultCanceled && version >= stateversion.SafeDefaults {
				levels[i].canceled = true
			}
		}
	}
	return levels, true
}

// worst returns the result that decides the level's state. Unlike in a matrix, a skip outweighs a success.
func (l needLevel) worst() string {
	for _, result := range []string{resultFailure, resultCanceled, resultSkipped} {
		for _, r := range l.results {
			if r == result {
				return result
			}
		}
	}
	return resultSuccess
}

func (l needLevel) state(runCanceled bool) jobspec.States {
	canceled := runCanceled || l.canceled
	switch worst := l.worst(); {
	case canceled && worst == resultFailure:
		return jobspec.CanceledAndFailed
	case canceled:
		return jobspec.Canceled
	case worst == resultFailure:
		return jobspec.Failed
	case worst == resultSuccess:
		return jobspec.Succeeded
	}
	return jobspec.Skipped
}

// checkWorkflowNeeds is checkNeeds for a job of a workflow. Like GitHub, it waits for all dependencies.
func checkWorkflowNeeds(get jobLookup, j *Job, version uint) (readiness, Outcome) {
	levels, ended := needLevels(get, j, version)
	if !ended {
		return needsPending, Outcome{}
	}
	w := j.workflow()
	for n, l := range levels {
		runsIf, subject, states := w.RunsIf, "its condition", l.state(j.RunCanceled != nil)
		if n < len(w.Calls) {
			runsIf, subject = w.Calls[n].RunsIf, "the condition of "+w.Calls[n].Name
			if j.RunCanceled != nil && callStarted(get, j.ID.Build, w.Calls[n].Name) {
				states |= l.state(false) // it may have started before the cancellation
			}
		}
		switch {
		case runsIf&states != 0:
		case j.RunCanceled != nil:
			return unrunnable, j.RunCanceled.outcome()
		default:
			return unrunnable, l.skipOutcome(subject, runsAfterSuccess(w), version)
		}
	}
	if j.RunCanceled != nil && j.lacksApproval() { // see survivesCancel
		return unrunnable, j.RunCanceled.outcome()
	}
	return runnable, Outcome{}
}

// callStarted reports whether a job of a called workflow has been queued.
func callStarted(get jobLookup, b BuildID, name string) bool {
	for seq := uint32(1); ; seq++ {
		j, ok := get(JobID{Build: b, Seq: seq}.key())
		if !ok {
			return false
		}
		w := j.workflow()
		if w != nil && !j.QueuedAt.IsZero() && slices.ContainsFunc(w.Calls, func(c jobspec.Call) bool { return c.Name == name }) {
			return true
		}
	}
}

// runsAfterSuccess reports whether a job runs if all its dependencies succeed.
func runsAfterSuccess(w *jobspec.Spec) bool {
	states := w.RunsIf
	for _, c := range w.Calls {
		states &= c.RunsIf
	}
	return states&jobspec.Succeeded != 0
}

// skipOutcome returns the outcome of a job whose condition does not hold at this level. If the job is expected to run
// and a dependency did not pass, it has CauseNeeds, so that it never counts as a success.
func (l needLevel) skipOutcome(subject string, expected bool, version uint) Outcome {
	worst := l.worst()
	if worst == resultSuccess {
		return Outcome{Status: Skipped, Message: subject + " is false if all dependencies succeed"}
	}
	need := l.jobs[slices.IndexFunc(l.jobs, func(j *Job) bool { return j.needsResult() == worst })].declared()
	o := unmetNeedOutcome(need, version)
	o.Status = Skipped
	if !expected {
		o.Cause, o.Message = "", subject+" is false: "+o.Message
	}
	return o
}

// skipCause returns CauseNeeds if a follow-up plan has skipped a workflow's job after a dependency was canceled. The job
// may be a required check that only runs to fail.
func (tx *txn) skipCause(j *Job) Cause {
	if j.Parent == 0 || j.workflow() == nil {
		return ""
	}

	if levels, _ := needLevels(tx.jobs.Get, j, tx.version); levels[len(levels)-1].canceled {
		return CauseNeeds
	}
	return ""
}

// endIfInvalid ends a runnable job that the planner has marked as unable to run, and reports whether it did.
func (tx *txn) endIfInvalid(j *Job) bool {
	if !j.isInvalid() {
		return false
	}
	tx.endJob(j, Outcome{Status: Errored, Cause: CauseConfig, Message: tx.withPlanAdvice(j, j.workflow().Failure)})
	return true
}

func (j *Job) isInvalid() bool { return j.workflow() != nil && j.workflow().Failure != "" }

// followUpWorkflow returns the part of a placeholder's workflow that applies to its plan job. That job keeps the groups
// of the run and of the calls, but only the jobs that it adds enter the placeholder's own.
func followUpWorkflow(w *jobspec.Spec, name string) *jobspec.Spec {
	if w == nil {
		return nil
	}
	return &jobspec.Spec{
		File: w.File, Workflow: w.Workflow, Key: w.Key, Title: cmp.Or(w.Title, name), RunsIf: w.RunsIf, Calls: w.Calls,
		Groups: slices.DeleteFunc(slices.Clone(w.Groups), func(g jobspec.Group) bool { return g.Holder == name }),
	}
}

// failsCallOf reports whether j has failed, and other belongs to another combination of a call with fail-fast.
func (j *Job) failsCallOf(other *Job) bool {
	if j.workflow() == nil || other.workflow() == nil || !j.hasFailed() || j.isInvalid() {
		return false
	}
	own, others := j.workflow().Calls, other.workflow().Calls
	for n := range min(len(own), len(others)) {
		if own[n].Name != others[n].Name {
			return own[n].FailFast && own[n].Of != "" && own[n].Of == others[n].Of
		}
	}
	return false
}
