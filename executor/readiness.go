package executor

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/pkg/stdcopy"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

const (
	healthInterval = time.Second
	// sidecarCheckInterval limits the delay if no event shows that a sidecar has exited, as happens on Podman.
	sidecarCheckInterval = 5 * time.Second
	// serviceLogLines and serviceLogBytes limit how much of a service's output is copied to the log of a failed job.
	serviceLogLines = 20
	serviceLogBytes = 64 << 10
)

// awaitServices waits for the services that have a ready command, which the engine runs as a health check. It
// returns failed if a service exits or times out first.
func (d *Docker) awaitServices(ctx context.Context, t Task) (failed *fsm.Outcome, err error) {
	if !slices.ContainsFunc(t.Work.Spec.Services, hasReadyCommand) {
		return nil, nil
	}
	t.logf(d.cfg.LogLimit, "waiting for services")
	messages, errs, unsubscribe := d.subscribe(ctx, t)
	defer unsubscribe()
	for interval := sidecarCheckInterval; ; {
		next, failed, err := d.checkServices(ctx, t)
		if failed != nil || err != nil || next.IsZero() {
			return failed, err
		}
		select {
		case <-messages:
		case <-time.After(min(time.Until(next), interval)):
		case err := <-errs: // if the engine is down, the next check fails
			d.log.Debug("the engine has ended its events; polling the services", "attempt", t.Ref.String(), "error", err)
			errs, interval = nil, healthInterval
		}
	}
}

// hasReadyCommand reports whether the engine checks the service's readiness.
func hasReadyCommand(s pipeline.Service) bool { return s.Ready != nil && len(s.Ready.Command) > 0 }

// subscribe returns the health and exit events of the attempt's containers. The caller must inspect the containers
// afterwards to learn their earlier state.
func (d *Docker) subscribe(ctx context.Context, t Task) (<-chan events.Message, <-chan error, context.CancelFunc) {
	ctx, unsubscribe := context.WithCancel(ctx)
	args := d.scope.AttemptFilter(t.Ref)
	args.Add("type", string(events.ContainerEventType))
	args.Add("event", string(events.ActionHealthStatus))
	args.Add("event", string(events.ActionDie))
	// The engine responds before it has subscribed. Asking for the last two seconds covers the gap; the engine uses
	// this host's clock.
	since := strconv.FormatInt(time.Now().Add(-2*time.Second).Unix(), 10)
	stream := d.api.Events(ctx, client.EventsListOptions{Filters: args, Since: since})
	return stream.Messages, stream.Err, unsubscribe
}

// checkServices returns the earliest deadline of the services that are not ready, or the zero time if all are ready.
func (d *Docker) checkServices(ctx context.Context, t Task) (next time.Time, failed *fsm.Outcome, err error) {
	for _, s := range t.Work.Spec.Services {
		found, err := d.api.ContainerInspect(ctx, d.serviceContainer(t, s.Name), client.ContainerInspectOptions{})
		if err != nil {
			return next, nil, fmt.Errorf("inspect service %s: %w", s.Name, err)
		}
		state := found.Container.State
		if s.Ready != nil && !state.Running {
			return next, notReadyOutcome(s.Name, d.describeExit(t, state)+" before it was ready"), nil
		}
		if !hasReadyCommand(s) || state.Health != nil && state.Health.Status == container.Healthy {
			continue
		}
		startedAt, err := time.Parse(time.RFC3339Nano, state.StartedAt)
		if err != nil {
			return next, nil, fmt.Errorf("inspect service %s: %w", s.Name, err)
		}
		deadline := startedAt.Add(s.Ready.Timeout)
		if !time.Now().Before(deadline) {
			return next, notReadyOutcome(s.Name,
				fmt.Sprintf("was not ready within %s: %s", s.Ready.Timeout, describeProbe(state.Health))), nil
		}
		if next.IsZero() || deadline.Before(next) {
			next = deadline
		}
	}
	return next, nil, nil
}

// describeExit describes how a service exited.
func (d *Docker) describeExit(t Task, state *container.State) string {
	if d.oomKilled(t, state) {
		return "was killed for exceeding the job's memory limit"
	}
	return fmt.Sprintf("exited with code %d", state.ExitCode)
}

// describeProbe describes the last result of a service's ready command.
func describeProbe(health *container.Health) string {
	if health == nil || len(health.Log) == 0 {
		return "its ready command has not finished"
	}
	last := health.Log[len(health.Log)-1]
	text := strings.TrimSpace(last.Output)
	if len(text) > 500 {
		text = text[:500]
	}
	return strings.TrimSpace(fmt.Sprintf("its ready command exited with code %d %s",
		last.ExitCode, strings.ToValidUTF8(text, "\uFFFD")))
}

func notReadyOutcome(service, reason string) *fsm.Outcome {
	return &fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseFailure, Message: "service " + service + " " + reason}
}

// watchSidecars stops the job if a sidecar exits while the supervisor is still waiting for it. sidecarOutcome later
// determines the reason.
func (r *dockerRun) watchSidecars(ctx context.Context) {
	delay := backoff.Exponential{First: minRetryDelay, Max: maxRetryDelay}
	for ctx.Err() == nil {
		messages, errs, unsubscribe := r.d.subscribe(ctx, r.t)
		done, err := r.watchOnce(ctx, messages, errs)
		unsubscribe()
		if done {
			return
		}
		r.d.log.Debug("cannot watch sidecar containers; retrying", "attempt", r.t.Ref.String(), "error", err)
		delay.Wait(ctx)
	}
}

// watchOnce watches until an error occurs. It reports whether watching is no longer needed.
func (r *dockerRun) watchOnce(ctx context.Context, messages <-chan events.Message, errs <-chan error) (done bool, err error) {
	for {
		records, err := supervise.ReadJournal(r.t.journal())
		if err != nil {
			return false, err
		}
		if stepsStarted(records) {
			return true, nil
		}
		dead, err := r.d.deadSidecarOutcome(ctx, r.t)
		if err != nil {
			return false, err
		}
		if dead != nil {
			r.requestStop(ctx, stopRequest(r.d.cfg.Grace))
			return true, nil
		}
		select {
		case <-messages:
		case <-time.After(sidecarCheckInterval):
		case err := <-errs:
			return false, err
		}
	}
}

// stepsStarted reports whether the journal shows that the job got past waiting for its sidecars.
func stepsStarted(records []supervise.Record) bool {
	return slices.ContainsFunc(records, func(r supervise.Record) bool {
		switch r.Kind {
		case supervise.RecordBegun, supervise.RecordStop, supervise.RecordInterrupted, supervise.RecordEnd:
			return false
		}
		return true
	})
}

// deadSidecarOutcome returns the outcome of a job that cannot start its steps, because a step container or a service
// with a readiness check has exited. It returns nil if none has.
func (d *Docker) deadSidecarOutcome(ctx context.Context, t Task) (*fsm.Outcome, error) {
	found, err := d.api.ContainerList(ctx, client.ContainerListOptions{
		All: true, Filters: d.scope.AttemptFilter(t.Ref),
	})
	if err != nil {
		return nil, fmt.Errorf("list containers: %w", err)
	}
	for _, c := range found.Items {
		name, role := c.Labels[label.Name], c.Labels[label.Role]
		awaited := slices.ContainsFunc(t.Work.Spec.Services, func(s pipeline.Service) bool { return s.Name == name && s.Ready != nil })
		if role != label.RoleStepContainer && !(role == label.RoleService && awaited) {
			continue
		}
		inspected, err := d.api.ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{})
		if err != nil {
			return nil, fmt.Errorf("inspect %s %s: %w", role, name, err)
		}
		// Use the inspected state: the list can lag behind the engine's exit event.
		if s := inspected.Container.State.Status; s != container.StateExited && s != container.StateDead {
			continue
		}
		if role == label.RoleService {
			return notReadyOutcome(name, d.describeExit(t, inspected.Container.State)+" before it was ready"), nil
		}
		return &fsm.Outcome{Status: fsm.Errored,
			Message: fmt.Sprintf("the step container for image %s exited with code %d before the steps started",
				inspected.Container.Config.Image, inspected.Container.State.ExitCode)}, nil
	}
	return nil, nil
}

// reportServices is called for a failed job. It returns a message suffix that names the services that exited during
// the job. It also copies the last output of all services to the job log, because it may explain the failure and no
// step can read it.
func (d *Docker) reportServices(ctx context.Context, t Task) (message string, err error) {
	var existing []pipeline.Service
	for _, s := range t.Work.Spec.Services {
		found, err := d.api.ContainerInspect(ctx, d.serviceContainer(t, s.Name), client.ContainerInspectOptions{})
		if errdefs.IsNotFound(err) {
			continue
		}
		if err != nil {
			return "", fmt.Errorf("inspect service %s: %w", s.Name, err)
		}
		if !found.Container.State.Running {
			message += "; service " + s.Name + " " + d.describeExit(t, found.Container.State) + " while the job was running"
		}
		existing = append(existing, s)
	}
	d.logServiceOutput(ctx, t, existing)
	return message, nil
}

// logServiceOutput copies the last lines of the services' output to the job log. They are masked, because they may
// contain the steps' secrets: for example, a database logs the statement that sets a password.
func (d *Docker) logServiceOutput(ctx context.Context, t Task, services []pipeline.Service) {
	if _, known := t.addedMasks(); len(services) > 0 && !known {
		t.logf(d.cfg.LogLimit, "service output is omitted because it may contain a value that a step has masked with add-mask")
		return
	}
	if len(services) > 0 && !t.SecretsKnown() {
		t.logf(d.cfg.LogLimit, "service output is omitted because the job's secrets could not be decrypted again to mask it")
		return
	}
	secrets := t.Mask()
	for _, s := range services {
		out, err := d.api.ContainerLogs(ctx, d.serviceContainer(t, s.Name),
			client.ContainerLogsOptions{ShowStdout: true, ShowStderr: true, Tail: fmt.Sprint(serviceLogLines)})
		if err != nil {
			t.logf(d.cfg.LogLimit, "cannot read the output of service %s: %v", s.Name, err)
			continue
		}
		var text bytes.Buffer
		_, err = stdcopy.StdCopy(&text, &text, io.LimitReader(out, serviceLogBytes))
		_ = out.Close()
		if text.Len() == 0 {
			t.logf(d.cfg.LogLimit, "service %s printed nothing", s.Name)
		} else {
			masked := strings.TrimRight(secrets.String(text.String()), "\r\n") // mask before splitting: a secret may span lines
			name := "service " + s.Name + ": "
			t.logf(d.cfg.LogLimit, "%s", name+strings.ReplaceAll(masked, "\n", "\n"+name))
		}
		if err != nil {
			d.log.Debug("service output was truncated", "attempt", t.Ref.String(), "service", s.Name, "error", err)
		}
	}
}
