package executor

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/supervise"
)

// waitFlag makes the supervisor wait for supervise.Begin.
const waitFlag = "--warm"

// needsBegin reports whether the job's supervisor must wait for supervise.Begin. Secrets are sent with that request,
// which keeps them out of files and out of the container's environment.
func needsBegin(t Task) bool { return len(t.Secrets) > 0 || hasLateSidecars(t) }

// hasLateSidecars reports whether the job has sidecars that may start after its own container.
func hasLateSidecars(t Task) bool { return len(t.Work.Spec.Services) > 0 || hasStepContainers(t) }

// checkSecretsSize returns the outcome for a job whose secrets are too large, or nil if they fit.
func checkSecretsSize(t Task) *fsm.Outcome {
	if err := supervise.CheckSecretsSize(t.Secrets); err != nil {
		return &fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseConfig,
			Message: err.Error() + "; use fewer secrets, or store large values elsewhere"}
	}
	return nil
}

// awaitPermit returns once the caller of StartWhen allows the job to begin.
func (t *Task) awaitPermit(ctx context.Context) error {
	if t.permit == nil {
		return nil
	}
	if err := t.permit(ctx); err != nil {
		return fmt.Errorf("wait for permission to begin: %w", err)
	}

	t.permit = nil
	return nil
}

func (t Task) requestBegin(ctx context.Context) error {
	if t.permit != nil {
		return errors.New("the job has no permission to begin")
	}
	if err := t.watch.allowBegin(); err != nil {
		return err
	}
	return supervise.Begin(ctx, filepath.Join(t.Dir, supervise.SocketsDir, supervise.WarmSocket), t.supervisorSecrets())
}

// sendBegin sends the begin request, with the secrets, to the supervisor in a started container. It retries until
// the job has begun or the container has exited. Wait reports the result in both cases.
func (d *Docker) sendBegin(ctx context.Context, t Task, id string) error {
	for {
		beginErr := d.awaitResponse(ctx, t.requestBegin)
		if beginErr == nil {
			return nil
		}
		// This request or an earlier one may have succeeded although its response was lost.
		records, err := supervise.ReadJournal(t.journal())
		if err != nil || supervise.Has(records, supervise.RecordBegun) {
			return err
		}
		found, err := d.api.ContainerInspect(ctx, id, client.ContainerInspectOptions{})
		switch {
		case errdefs.IsNotFound(err), err == nil && !found.Container.State.Running:
			d.log.Warn("job container exited before the job began", "attempt", t.Ref.String(), "error", beginErr)
			return nil
		case ctx.Err() != nil:
			return fmt.Errorf("send secrets to the job: %w", errors.Join(beginErr, ctx.Err()))
		}
		backoff.Sleep(ctx, beginRetryInterval)
	}
}

// adoptNotBegun adopts an attempt whose supervisor has not received the begin request. If the attempt cannot
// continue, it removes the attempt's containers and returns ErrGone or the final result.
func (d *Docker) adoptNotBegun(ctx context.Context, t Task, found container.Summary, waits bool, records []supervise.Record) (Run, error) {
	stopped := supervise.Has(records, supervise.RecordStop)
	if waits && len(t.Secrets) > 0 && !hasLateSidecars(t) && !stopped { // such sidecars may be missing
		switch found.State {
		case container.StateCreated: // narwhal exited between creating and starting it
			return d.startJobContainer(ctx, &attemptSetup{t: t}, found.ID)
		case container.StateRunning:
			if err := d.sendBegin(ctx, t, found.ID); err != nil {
				return nil, err
			}
			return &dockerRun{d: d, t: t, id: found.ID}, nil
		}
	}
	if err := d.discard(ctx, t); err != nil {
		return nil, err
	}
	// Read the journal again: the job could have begun until the container was removed.
	records, err := supervise.ReadJournal(t.journal())
	if err != nil {
		return nil, err
	}
	if stopped || supervise.Has(records, supervise.RecordBegun) {
		return finishedRun{d.outcome(t, records, nil)}, nil
	}
	return nil, ErrGone
}

// notBegun reports whether the container has not run any part of the job. That is the case if its supervisor waits,
// or waited, for the begin request (waits is then true). It is also the case if an older release, which passed
// secrets in a file, created the container and did not start it.
func (d *Docker) notBegun(ctx context.Context, found container.Summary, records []supervise.Record) (notBegun, waits bool, err error) {
	if supervise.Has(records, supervise.RecordBegun) {
		return false, false, nil
	}
	inspected, err := d.api.ContainerInspect(ctx, found.ID, client.ContainerInspectOptions{})
	if errdefs.IsNotFound(err) {
		return false, false, nil
	}
	if err != nil {
		return false, false, fmt.Errorf("inspect container: %w", err)
	}
	if slices.Contains(inspected.Container.Config.Entrypoint, waitFlag) {
		return true, true, nil
	}
	isSecretsFile := func(m mount.Mount) bool { return m.Target == filepath.Join(containerJobDir, supervise.SecretsFile) }
	return found.State == container.StateCreated && slices.ContainsFunc(inspected.Container.HostConfig.Mounts, isSecretsFile), false, nil
}
