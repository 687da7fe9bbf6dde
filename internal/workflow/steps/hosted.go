package steps

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/expr"
)

// hosted returns a step's action if it needs a service of GitHub, unless the plan has fetched it for one of the job's
// own steps.
func (r *runner) hosted(s *step) (workflow.HostedAction, bool) {
	a, ok := workflow.HostedInJob(s.Step, r.job.SkippedActions)
	return a, ok && (s.list.owner != nil || r.job.Actions[s.Uses] == "")
}

// leaveOut returns the result of a step that has reached a hosted action.
func (r *runner) leaveOut(c *call, a workflow.HostedAction) Result {
	isMissing := slices.Contains(r.job.MissingActions, a.Name)
	endsJob := isMissing && a.Role == workflow.Essential && !r.continuesOnError(c)

	// The steps after a review may be tests, without which the job must not pass, or a merge, which must not run.
	omitsSteps := endsJob && a.Name == workflow.DependencyReview && hasLaterWork(c.step)

	if omitsSteps || !isMissing && !slices.Contains(r.job.SkippedActions, a.Name) {
		message := a.Refusal()
		if a.DecidesStatus() { // no rule can help once the job has started
			message = a.Problem() + ", or move the step to a job of its own"
		}
		return r.fail(c, unsupportedError{errors.New(message)})
	}

	r.Host.Warnf("step %q is not run here: %s", c.title, a.Reason())
	if endsJob {
		r.endedEarly = cmp.Or(r.endedEarly, a.Reason())
	}
	return Result{Status: fsm.Skipped, Cause: fsm.CauseNotRunHere}
}

// hasLaterWork reports whether a script or a third-party action follows s, and may need s to succeed.
func hasLaterWork(s *step) bool {
	for ; s != nil; s = s.list.owner {
		for _, later := range s.list.steps[slices.Index(s.list.steps, s)+1:] {
			if workflow.MayTest(later.Step) && !reportsFailures(later.If) {
				return true
			}
		}
	}
	return false
}

// reportsFailures reports whether a condition is meant to hold after a failed step.
func reportsFailures(condition string) bool {
	calls := func(name string) bool { return strings.Contains(strings.ToLower(condition), name+"()") }
	return !calls("success") && (calls("always") || calls("failure") || calls("cancelled"))
}

// afterEarlyEnd returns the scope of a main step that follows an essential action. Only the steps that do not depend on
// the job's result still run, and none can report a success.
func afterEarlyEnd(scope expr.Scope) expr.Scope {
	scope.Status.Success = false
	if job := scope.Contexts.Get("job"); job.Get("status").String() == statusSuccess {
		scope.Contexts = scope.Contexts.With("job", job.With("status", expr.Str(statusCancelled)))
	}
	return scope
}
