package pipeline

// This file turns the "if" of a job into the states of its dependencies in which it runs.

import (
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

const (
	// canceledStates are those in which a dependency was canceled or rejected.
	canceledStates   = jobspec.Canceled | jobspec.CanceledAndFailed
	uncanceledStates = jobspec.AllStates &^ canceledStates
)

// decideJob sets the When and the Skip of a job from the value of its condition in each state of its dependencies.
func (r *reader) decideJob(job *Job, c ifCondition, decide func(expr.Status) expr.Truth) {
	o, given := r.scope.outputs, r.scope.expressions.given()
	states := jobspec.AllStates
	if !c.CallsStatus() || len(o.decl.needs) == 0 {
		states = jobspec.Succeeded
	}

	possible := r.possibleStates(c, states, decide)
	excluded := states &^ possible
	needsState := excluded&uncanceledStates != 0 // When.Except covers the others
	if needsState && o.values != nil && given != nil {
		possible &= given.State
	}

	switch {
	case possible == 0:
		job.Skip = c.skipReason()
	case !c.CallsStatus():
	case possible == jobspec.Succeeded:
		job.When.On = OnSuccess
	case possible&^jobspec.CanceledAndFailed == jobspec.Failed:
		job.When.On = OnFailure
		job.When.Except = excluded & jobspec.CanceledAndFailed
	default: // Always also runs in the states that are not possible, so a follow-up plan must check for those
		job.When.On = Always
		job.When.Except = excluded & canceledStates
		o.awaitsResults = o.awaitsResults || needsState
	}
}

// possibleStates returns those of states in which a job's condition can hold.
func (r *reader) possibleStates(
	c ifCondition, states jobspec.States, decide func(expr.Status) expr.Truth,
) (possible jobspec.States) {
	for state, status := range states.Statuses() {
		truth := decide(status)
		if truth != expr.False {
			possible |= state
		}
		if truth == expr.Unknown || r.scope.outputs.values != nil {
			r.useNeeds(c.References())
		}
	}

	// A canceled dependency might have failed, so a condition such as !failure() does not ask to run after it.
	if !c.Calls("cancelled") && possible&jobspec.CanceledAndFailed == 0 {
		possible &^= jobspec.Canceled
	}
	return possible
}

// requiredNeeds returns the dependencies of decl whose skip makes the condition false.
func (c ifCondition) requiredNeeds(decl *jobDecl) (names []string) {
	for _, need := range decl.needs {
		if c.Requires(decl.localName(need.text)) {
			names = append(names, need.text)
		}
	}
	return names
}
