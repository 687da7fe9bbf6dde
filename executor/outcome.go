package executor

import (
	"context"
	"fmt"
	"slices"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/supervise"
)

// exitUnrecorded is the exit code of a supervisor that failed and could not write to the journal.
const exitUnrecorded = 125

// outcome determines an attempt's outcome from its journal and its container's state. state is nil if the container
// no longer exists.
func (d *Docker) outcome(t Task, records []supervise.Record, state *container.State) fsm.Outcome {
	o, hasOutcome := supervise.Outcome(records)
	stopRequested := supervise.Has(records, supervise.RecordStop)
	for _, r := range records {
		if !hasOutcome && r.Kind == supervise.RecordStep {
			o.Steps = append(o.Steps, *r.Result)
		}
	}
	switch {
	// The engine sets OOMKilled if any process in the container was killed. Use it only if the supervisor recorded
	// no outcome, and no step accounts for the kill.
	case state != nil && state.OOMKilled && !stopRequested && !hasOutcome && !outOfMemory(o.Steps):
		o.Status, o.Cause = fsm.Failed, fsm.CauseOOM
		o.ExitCode = max(o.ExitCode, state.ExitCode)
		o.Message = "the job exceeded the " + memoryLimitAdvice(t)
	case hasOutcome && (o.Status != fsm.Canceled || stopRequested):
		// Use the supervisor's outcome.
	case hasOutcome:
		o = nodeLost(o, "the job's container was stopped from outside narwhal")
	case stopRequested && state == nil && len(records) == 1:
		o.Status, o.Cause, o.Message = fsm.Canceled, fsm.CauseCanceled, "canceled before the job started"
	case stopRequested:
		o.Status, o.Cause, o.Message = fsm.Canceled, fsm.CauseCanceled, "canceled; the job did not stop in time and was killed"
	case state == nil:
		o = nodeLost(o, "the job's container was removed from outside narwhal")
	case state.ExitCode == exitUnrecorded:
		o = nodeLost(o, "the job's container could not record its result, probably because the node's disk was full; "+
			"the log may lack output")
	default:
		o = nodeLost(o, fmt.Sprintf("the job's container exited with code %d and no result; "+
			"it was killed, or the host or the engine went down %s",
			state.ExitCode, state.Error))
	}
	if o.Cause == fsm.CauseNodeLost && !hasOutcome && !stepsStarted(records) {
		d.health.startFailed.Store(true)
	}

	o.LogBytes = t.finishLog(d.cfg.LogLimit, d.log)
	return o
}

func outOfMemory(steps []fsm.StepResult) bool {
	return slices.ContainsFunc(steps, func(s fsm.StepResult) bool { return s.Cause == fsm.CauseOOM })
}

// setupError is an error of Start after which the attempt has no process. After any other, the engine may have started
// the job without saying so.
type setupError struct{ error }

func (e setupError) Unwrap() error { return e.error }

// NothingRunning implements the runner's check for attempts that cannot start a step any more.
func (setupError) NothingRunning() bool { return true }

// nodeLost marks an outcome as an infrastructure failure, so that the job is retried.
func nodeLost(o fsm.Outcome, message string) fsm.Outcome {
	o.Status, o.Cause, o.Message = fsm.Errored, fsm.CauseNodeLost, message
	return o
}

// sidecarOutcome refines the outcome of a job that did not pass, using the state of its sidecars. It detects a
// sidecar that exited before the steps started, and a step container that was killed during a step.
func (d *Docker) sidecarOutcome(ctx context.Context, t Task, records []supervise.Record, o fsm.Outcome) (fsm.Outcome, error) {
	if o.Status == fsm.Passed || supervise.Has(records, supervise.RecordStop) {
		return o, nil
	}
	if !stepsStarted(records) {
		dead, err := d.deadSidecarOutcome(ctx, t)
		if err != nil {
			return o, err
		}
		switch {
		case dead != nil:
			o.Status, o.Cause, o.Message = dead.Status, dead.Cause, dead.Message
		case o.Status == fsm.Errored && o.Cause == "" && len(t.Work.Spec.Services) > 0:
			o.Cause = fsm.CauseFailure // lets the job's retry policy apply
		}
		d.logServiceOutput(ctx, t, t.Work.Spec.Services)
		return o, nil
	}
	suffix, err := d.reportServices(ctx, t)
	if err != nil {
		return o, err
	}
	if o.Cause == fsm.CauseOOM && len(t.Work.Spec.Services) > 0 && d.cgroups.exists(d.attemptCgroup(t.Ref)) {
		o.Message += ", which also covers the services" // the peak in the message is that of one container
	}
	o.Message += suffix
	args := d.scope.AttemptFilter(t.Ref)
	args.Add("label", label.Role+"="+label.RoleStepContainer)
	found, err := d.api.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: args})
	if err != nil {
		return o, fmt.Errorf("list step containers: %w", err)
	}
	for _, c := range found.Items {
		inspected, err := d.api.ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
		if err != nil {
			return o, fmt.Errorf("inspect step container: %w", err)
		}
		// Check only whether the container's first process was killed. That process reports OOM kills of other
		// processes itself.
		killed := inspected.Container.State.ExitCode == exitKilled && d.oomKilled(t, inspected.Container.State)
		if killed && (o.Cause == "" || o.Cause == fsm.CauseNodeLost) {
			o.Status, o.Cause = fsm.Failed, fsm.CauseOOM
			o.Message = fmt.Sprintf("a step in image %s exceeded the job's %s", inspected.Container.Config.Image, memoryLimitAdvice(t))
		}
	}
	return o, nil
}

// memoryLimitAdvice returns the end of the message for an OOM kill: the limit, and how to raise it.
func memoryLimitAdvice(t Task) string {
	return fmt.Sprintf("memory limit of %s; %s", display.Bytes(memoryLimit(t)),
		jobspec.RaiseAdvice("memory", t.Work.Spec.Workflow != nil))
}
