package runner

import (
	"slices"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/failedstart"
)

// This file finds out why an attempt has ended before any process of its job ran.

var infrastructureCauses = []fsm.Cause{fsm.CauseNodeLost, fsm.CauseEngine, fsm.CauseCheckout, fsm.CauseImagePull}

// failedStart returns Outcome.FailedStart for an attempt that has ended with o. It may probe the host.
func (r *Runner) failedStart(a *attempt, o *fsm.Outcome) failedstart.Kind {
	if r.cfg.Probe == nil || o.Status != fsm.Errored {
		return ""
	}
	if a.work.Kind == fsm.KindRun && r.mayHaveRun(a) {
		return r.failedAfterStart(a, o)
	}

	switch {
	case a.prepCtx.Err() != nil:
		return failedstart.Host
	case o.FailedStart == "" && !slices.Contains(infrastructureCauses, o.Cause):
		return ""
	case r.health.problem() == "":
		r.health.check(a.prepCtx)
	}

	needsServer := o.Cause == fsm.CauseCheckout || o.Cause == fsm.CauseImagePull
	switch {
	case r.health.problem() != "":
		return failedstart.Host
	case o.Permanent:
		return ""
	case o.FailedStart != "":
		return o.FailedStart
	case needsServer && failedstart.IsOutage(o.Message):
		return failedstart.Remote
	}
	return failedstart.Unknown
}

// failedAfterStart is failedStart for an attempt whose container has started. The job can write its outcome, so only the
// host's probe can make that a failed start.
func (r *Runner) failedAfterStart(a *attempt, o *fsm.Outcome) failedstart.Kind {
	if o.Cause != fsm.CauseNodeLost || !r.ranNoStep(a) {
		return ""
	}

	if r.health.problem() == "" {
		r.health.check(a.prepCtx)
	}
	if r.health.problem() == "" {
		return ""
	}
	return failedstart.Host
}

func (r *Runner) mayHaveRun(a *attempt) bool {
	r.mu.Lock()
	started := a.started
	r.mu.Unlock()

	return started || a.mayBeRunning || a.reachedExecutor && r.task(a).StepStarted()
}

// wasRefused reports whether run is only the executor's reason for not starting the job.
func wasRefused(run executor.Run, t executor.Task) bool {
	if _, ended := run.(interface{ NothingRunning() bool }); !ended {
		return false
	}

	began, err := t.Began()
	return err == nil && !began
}

// serverOutcome is erroredOutcome for a request to a server, which the job waits for if it is down.
func serverOutcome(err error, cause fsm.Cause) fsm.Outcome {
	o := erroredOutcome(err, cause)
	if failedstart.IsOutage(o.Message) {
		o.FailedStart = failedstart.Remote
	}
	return o
}
