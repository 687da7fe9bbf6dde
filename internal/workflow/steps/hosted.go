package steps

import (
	"errors"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow"
)

// hosted returns a step's action if it needs a service of GitHub, unless the plan has fetched it for one of the job's
// own steps.
func (r *runner) hosted(s *step) (workflow.HostedAction, bool) {
	a, ok := workflow.Hosted(s.Uses)
	return a, ok && (s.list.owner != nil || r.job.Actions[s.Uses] == "")
}

// leaveOut returns the result of a step that has reached a hosted action.
func (r *runner) leaveOut(c *call, a workflow.HostedAction) Result {
	if slices.Contains(r.job.SkippedActions, a.Name) {
		r.Host.Warnf("step %q is not run here: %s", c.title, a.Reason())
		return Result{Status: fsm.Skipped, Cause: fsm.CauseNotRunHere}
	}

	message := a.Refusal()
	if a.Role == workflow.Essential { // the job has started, so it can no longer be left to the forge
		message = a.Problem() + ", or move the step to a job of its own"
	}
	return r.fail(c, unsupportedError{errors.New(message)})
}
