package runner

// This file finds out whether an attempt has ended before its first step. Only then may a deployment run again by itself.

import (
	"context"
	"errors"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/link"
)

// awaitPermission blocks a deployment until the leader has recorded that its steps may start. Before that, the leader can
// move the job if this node stops responding.
func (r *Runner) awaitPermission(a *attempt) error {
	if a.work.Spec.Environment == "" || a.work.StateVersion < stateversion.SafeDefaults {
		return nil
	}

	r.outbox.put(link.Report{Ref: a.ref, Ready: true})
	select {
	case <-a.mayStart:
		return nil
	case <-a.prepCtx.Done():
		return context.Cause(a.prepCtx)
	}
}

// isUnstarted returns Outcome.Unstarted for an attempt that has ended with o.
func (r *Runner) isUnstarted(a *attempt, o *fsm.Outcome) bool {
	if a.work.Spec == nil || a.work.Spec.Environment == "" || o.Status == fsm.Passed {
		return false
	}
	return r.ranNoStep(a)
}

// ranNoStep reports whether it is certain that an attempt has ended before its first step.
func (r *Runner) ranNoStep(a *attempt) bool {
	if a.mayBeRunning || a.rebooted { // a step could still start, or the journal may have lost its record
		return false
	}
	return !r.task(a).StepStarted()
}

// leftNothingRunning reports whether err, from Executor.Start, guarantees that the attempt has no process.
func leftNothingRunning(err error) bool {
	var clean interface{ NothingRunning() bool }
	return errors.As(err, &clean) && clean.NothingRunning()
}
