package runner

import (
	"context"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/runner/internal/reuse"
)

// This file exports the package's pure decision functions for internal/testing/sim, which supplies simulated disks,
// clocks and processes.

// State is the state of an attempt on a node.
type State = state

// The states that a simulation sets directly.
const (
	Alive     = running
	Canceling = canceling
	Fencing   = fencing
	Aborting  = aborting
	Ended     = ended
	Closed    = closed
	Dropped   = dropped
)

// Action is one result of Reconcile. Verb is "start", "cancel", "abort", "refuse", "disown" or "resync".
type Action struct {
	Verb string
	Ref  fsm.AttemptRef
}

// Reconcile compares a node's attempts with the leader's assignments and returns the actions to take.
func Reconcile(have map[fsm.AttemptRef]State, want link.Wanted) []Action {
	actions := reconcile(have, want)
	out := make([]Action, len(actions))
	for i, a := range actions {
		out[i] = Action{Verb: string(a.verb), Ref: a.ref}
	}
	return out
}

// FinalOutcome returns the outcome to report for an attempt in state s whose job ended with o. report is false if
// the attempt was superseded.
func FinalOutcome(s State, o fsm.Outcome) (result fsm.Outcome, report bool) {
	return finalOutcome(s, o)
}

// Plan runs a plan job without a node, and returns its outcome.
func Plan(ctx context.Context, git Checkout, ref fsm.AttemptRef, work link.Work) fsm.Outcome {
	a := newAttempt(ref, work)
	a.initContexts(ctx)
	defer a.detach(nil)
	return (&Runner{cfg: Config{Checkout: git}}).fetchAndPlan(a, &systemLog{})
}

// InputKey returns the input key of a job with reuse whose only input file has the given git object.
func InputKey(w *link.Work, path, object string) (string, error) {
	key, err := (&reuse.Inputs{Work: w, Files: []reuse.File{{Path: path, Object: object}}}).Key()
	return key.Digest, err
}
