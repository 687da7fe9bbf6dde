package executor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor/internal/warmpool"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/views"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/supervise"
)

const (
	beginRetryInterval = 5 * time.Millisecond
	minRetryDelay      = 100 * time.Millisecond
	maxRetryDelay      = 5 * time.Second
)

// dockerRun is an attempt whose container has been started.
type dockerRun struct {
	d       *Docker
	t       Task
	id      string
	stopped atomic.Bool // Stop was called

	init       *initProcess // nil if only the engine can report the container's exit
	unreleased bool         // Result has left the containers to Release
	lostEngine bool         // Result could not connect to the engine at some point
	killed     []string     // IDs of the sidecars that Result has killed

	stopEngineWatch func() // set by Result
}

// Result implements EarlyResulter. It waits for the job's container to exit, across restarts of the engine.
func (r *dockerRun) Result(ctx context.Context) (fsm.Outcome, error) {
	watchCtx, stop := context.WithCancel(ctx)
	var watch sync.WaitGroup
	defer watch.Wait()
	defer stop()
	if hasSidecars(r.t) {
		watch.Go(func() { r.watchSidecars(watchCtx) })
	}
	watch.Go(func() { r.trackCPU(watchCtx) })
	r.stopEngineWatch = r.watchEngineRequest(watchCtx)
	defer r.stopEngineWatch()

	if r.init.wait(ctx) {
		var cancel func()
		ctx, cancel = r.d.health.whileUp(ctx)
		defer cancel()
	}

	var o fsm.Outcome
	err := r.d.retry(ctx, "wait for attempt "+r.t.Ref.String(), func() (err error) {
		if o, err = r.waitOnce(ctx); isDiskFailure(err) {
			o = r.outcomeDespite(err)
			return nil
		}

		r.lostEngine = r.lostEngine || client.IsErrConnectionFailed(err)
		return err
	})
	if err != nil && errors.Is(context.Cause(ctx), errEngineDown) {
		return r.outcomeWithoutEngine(watchCtx)
	}
	return o, err
}

// waitOnce is one try of Result.
func (r *dockerRun) waitOnce(ctx context.Context) (o fsm.Outcome, err error) {
	var state *container.State // not needed if the journal is final
	records, final := r.finalRecords(ctx)
	if !final {
		if state, err = r.waitExit(ctx); err != nil {
			return o, err
		}
		if records, err = supervise.ReadJournal(r.t.journal()); err != nil {
			return o, err
		}
	}
	if r.stopped.Load() && !supervise.Has(records, supervise.RecordStop) { // the disk was full when Stop tried to record it
		records = append(records, supervise.Record{Kind: supervise.RecordStop})
	}
	if err := r.d.checkShutdown(ctx, r.t); err != nil {
		return o, err
	}
	o, err = r.detectSelfStop(ctx, r.d.outcome(r.t, records, state), records, state)
	if err != nil {
		return o, err
	}
	recorded, hasOutcome := supervise.Outcome(records)
	if needsParentCgroup(r.t) {
		r.d.cgroups.addUsage(&o, r.d.attemptCgroup(r.t.Ref))
	}
	if hasSidecars(r.t) && !r.t.sidecarsKilled() {
		if o, err = r.d.sidecarOutcome(ctx, r.t, records, o); err != nil {
			return o, err
		}
		if o, err = r.detectStoppedService(ctx, o); err != nil {
			return o, err
		}
	}
	o = r.d.cgroups.checkShortage(r.t, o, r.d.attemptCgroup(r.t.Ref))
	if o, err = r.checkNamespace(ctx, o); err != nil {
		return o, err
	}
	o.LogBytes = r.t.finishLog(r.d.cfg.LogLimit, r.d.log)
	if !hasOutcome || recorded.Status != o.Status || recorded.Cause != o.Cause || recorded.Message != o.Message {
		if err := r.recordOutcome(o, hasOutcome); err != nil {
			return o, err
		}
	}
	if err := supervise.CompactJournal(r.t.journal()); err != nil { // must not keep the job from finishing
		r.d.log.Warn("cannot compact oversized journal", "attempt", r.t.Ref.String(), "error", err)
	}
	return o, r.finish(ctx, o)
}

// recordOutcome appends an end record to the journal of a finished job. If the disk is full, it deletes the job's
// workspace and archives, which may be the cause, and tries again. supervised says whether the supervisor has written
// an end record, which has the only count of the output that a full disk kept out of the log.
func (r *dockerRun) recordOutcome(o fsm.Outcome, supervised bool) error {
	record := supervise.Record{Kind: supervise.RecordEnd, Outcome: &o}
	err := supervise.AppendRecord(r.t.journal(), record)
	if !errors.Is(err, syscall.ENOSPC) {
		return err
	}
	r.d.log.Warn("disk is full; deleting the job's workspace and archives to record its result", "attempt", r.t.Ref.String())
	err = errors.Join(os.RemoveAll(r.t.Workspace), os.RemoveAll(filepath.Join(r.t.Dir, views.JobDir)),
		os.RemoveAll(filepath.Join(r.t.Dir, OutDir)))
	if !supervised {
		r.t.endLogRecord()
		r.t.logf(r.d.cfg.LogLimit, "output may be missing here: the disk was full")
	}
	return errors.Join(err, supervise.AppendRecord(r.t.journal(), record))
}

// cleanUp removes all of the attempt's resources except its directory.
func (r *dockerRun) cleanUp(ctx context.Context) (err error) {
	if r.t.StartedEngine() { // it mounts the volumes of the job's container
		err = r.d.removeAndWait(ctx, r.d.engineSidecarName(r.t))
	}
	if needsParentCgroup(r.t) {
		err = errors.Join(err, r.d.discard(ctx, r.t))
	} else {
		err = errors.Join(err, r.d.secrets.remove(r.t.Ref), r.d.remove(ctx, r.id))
	}
	if err == nil {
		err = warmpool.RemoveFiles(r.t.Dir)
	}
	if err == nil {
		r.d.warm.JobFinished(r.t.Ref)
	}
	return err
}

// waitNotRunning waits until the engine reports that the container is not running or does not exist.
func (d *Docker) waitNotRunning(ctx context.Context, id string) error {
	wait := d.api.ContainerWait(ctx, id, client.ContainerWaitOptions{Condition: container.WaitConditionNotRunning})
	select {
	case <-wait.Result:
	case err := <-wait.Error:
		if err != nil && !errdefs.IsNotFound(err) {
			return fmt.Errorf("wait for container: %w", err)
		}
	}
	return nil
}

// waitExit waits until the container is not running, and returns its state. It returns nil if the container no
// longer exists.
func (r *dockerRun) waitExit(ctx context.Context) (*container.State, error) {
	if err := r.d.waitNotRunning(ctx, r.id); err != nil {
		return nil, err
	}
	found, err := r.d.api.ContainerInspect(ctx, r.id, client.ContainerInspectOptions{})
	switch {
	case errdefs.IsNotFound(err):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("inspect container: %w", err)
	case found.Container.State == nil:
		return nil, errors.New("inspect container: the engine reported no state")
	case found.Container.State.Running || found.Container.State.Restarting:
		return nil, errors.New("wait for container: it is running again")
	}
	return found.Container.State, nil
}

// Stop asks the supervisor to stop the job, and kills the container if it is still running after grace.
func (r *dockerRun) Stop(ctx context.Context, grace time.Duration) error {
	return r.stop(ctx, grace, stopRequest(grace))
}

// controlRequest sends a request to the supervisor that listens on socket.
type controlRequest func(ctx context.Context, socket string) error

func stopRequest(grace time.Duration) controlRequest {
	return func(ctx context.Context, socket string) error { return supervise.RequestStop(ctx, socket, grace) }
}

// stop sends a request that ends the job within grace, and kills the container if it is still running after that.
func (r *dockerRun) stop(ctx context.Context, grace time.Duration, request controlRequest) error {
	// Record the request first. The record distinguishes this stop from a stop by the engine, such as when the
	// engine shuts down. If the disk is full or broken, stop the job anyway.
	r.stopped.Store(true)
	record := supervise.Record{Kind: supervise.RecordStop}
	err := supervise.AppendRecord(r.t.journal(), record)
	if err != nil && !errors.Is(err, syscall.ENOSPC) && !isDiskFailure(err) {
		return fmt.Errorf("stop attempt %s: %w", r.t.Ref, err)
	}
	// Allow slightly more than the grace period. It is better if the supervisor kills the step, because it records
	// which step that was.
	graceCtx, cancel := context.WithTimeout(ctx, grace+time.Second)
	var requesting sync.WaitGroup
	requesting.Go(func() { r.requestStop(graceCtx, request) })
	err = r.waitStopped(graceCtx)
	cancel()
	requesting.Wait()
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if exited, err := r.signal(ctx, "SIGKILL"); exited || err != nil {
		return err
	}
	return r.waitStopped(ctx)
}

// requestStop asks the supervisor to stop the job, and retries until it acknowledges or exits. If the control socket
// is unavailable, it sends the container's stop signal, which differs for containers of older releases. The signal
// must be repeated, because a container's first process loses signals that arrive before it has installed a handler.
func (r *dockerRun) requestStop(ctx context.Context, request controlRequest) {
	socket := filepath.Join(r.t.Dir, supervise.SocketsDir, supervise.ControlSocket)
	delay := backoff.Exponential{First: minRetryDelay, Max: time.Second}
	for ctx.Err() == nil {
		if request(ctx, socket) == nil {
			return
		}
		if exited, err := r.signalStop(ctx); exited {
			return
		} else if err != nil {
			r.d.log.Debug("cannot signal the attempt to stop; retrying", "attempt", r.t.Ref.String(), "error", err)
		}
		delay.Wait(ctx)
	}
}

// Decide sends the decision over the control socket. Its key is valid only for the step that it approves, so a job
// that has replaced the socket gains nothing by reading it.
func (r *dockerRun) Decide(ctx context.Context, d Decision) error {
	return supervise.SendDecision(ctx, filepath.Join(r.t.Dir, supervise.SocketsDir, supervise.ControlSocket), d)
}

func (r *dockerRun) waitStopped(ctx context.Context) error {
	return r.d.retry(ctx, "stop attempt "+r.t.Ref.String(), func() error {
		_, err := r.waitExit(ctx)
		return err
	})
}

// signal sends a signal to the container. It reports whether the container had already exited.
func (r *dockerRun) signal(ctx context.Context, name string) (exited bool, err error) {
	_, err = r.d.api.ContainerKill(ctx, r.id, client.ContainerKillOptions{Signal: name})
	if errdefs.IsNotFound(err) || isConflict(err) {
		return true, nil
	}
	if err != nil {
		return false, fmt.Errorf("stop attempt %s: %w", r.t.Ref, err)
	}
	return false, nil
}

// signalStop is like signal, with the container's configured stop signal.
func (r *dockerRun) signalStop(ctx context.Context) (exited bool, err error) {
	found, err := r.d.api.ContainerInspect(ctx, r.id, client.ContainerInspectOptions{})
	if errdefs.IsNotFound(err) {
		return true, nil
	}
	if err != nil {
		return false, fmt.Errorf("inspect container: %w", err)
	}
	return r.signal(ctx, cmp.Or(found.Container.Config.StopSignal, supervise.StopSignalName))
}

// retry calls do with exponential back-off until it succeeds or ctx ends. A restart of the engine must not fail the
// job.
func (d *Docker) retry(ctx context.Context, op string, do func() error) error {
	delays := backoff.Exponential{First: minRetryDelay, Max: maxRetryDelay}
	for {
		err := do()
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		delay := delays.Next()
		d.log.Warn(op+" failed; retrying", "error", err, "in", delay)
		backoff.Sleep(ctx, delay)
	}
}
