package runner

// This file continues the attempts that an earlier run of narwhal has left unfinished.

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/link"
)

// adopt resumes the attempts that an earlier run of narwhal left unfinished.
func (r *Runner) adopt(ctx context.Context) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, a := range r.attempts {
		if a.state.alive() {
			a.initContexts(r.withAccess(ctx, a))
			// Assume that the job is running until the executor says otherwise. The runner may detach from it again,
			// but must not simply forget it.
			a.started = a.work.Kind == fsm.KindRun
			r.attemptWG.Go(func() { r.runAttempt(a, true) })
		}
	}
}

// resume adopts a job from an earlier run of narwhal. If the executor does not have the job, resume starts the job
// if no step has run yet, and otherwise reports it as lost.
func (r *Runner) resume(a *attempt, sysLog *systemLog) (fsm.Outcome, error) {
	t := r.task(a)
	if err := r.decryptCredentials(&t); err != nil { // needed only to start the job and to mask test reports
		r.log.Warn("cannot decrypt the secrets of an adopted attempt", "attempt", a.ref.String(), "error", err)
	}
	if err := r.rereadVaultSecrets(a.ctx, &t); err != nil {
		return fsm.Outcome{}, err
	}
	r.loadMaskKey(&t)
	sysLog.maskSecrets(t)
	if a.rebooted {
		began, err := t.Began() // before Adopt, which may start the job
		a.ranBeforeBoot = began || err != nil
	}
	for deadline := time.Now().Add(r.cfg.Adopt); ; {
		run, err := r.cfg.Executor.Adopt(a.ctx, t)
		a.mayBeRunning = !errors.Is(err, executor.ErrGone)
		if err == nil {
			r.mu.Lock()
			if a.state == running {
				r.outbox.put(link.Report{Ref: a.ref, Started: true})
			}
			r.mu.Unlock()
			sysLog.logf("narwhal was restarted on this node; resuming the job")
			return r.wait(a, t, run, sysLog)
		}
		if errors.Is(err, executor.ErrGone) && r.neverStarted(a, t) {
			return r.startFromScratch(a, sysLog)
		}
		if errors.Is(err, executor.ErrGone) || a.ctx.Err() != nil || time.Now().After(deadline) {
			return fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseNodeLost,
				Message: fmt.Sprintf("narwhal was restarted on this node while the job ran, and could not resume it: %v", err)}, nil
		}
		r.log.Warn("cannot adopt attempt; retrying", "attempt", a.ref.String(), "error", err)
		backoff.Sleep(a.ctx, time.Second)
	}
}

// neverStarted reports whether it is certain that no step of the attempt has run.
func (r *Runner) neverStarted(a *attempt, t executor.Task) bool {
	if a.mayHaveStarted || a.ctx.Err() != nil {
		return false
	}
	began, err := t.Began()
	return err == nil && !began
}

// startFromScratch runs a job that an earlier run of narwhal accepted but did not start.
func (r *Runner) startFromScratch(a *attempt, sysLog *systemLog) (fsm.Outcome, error) {
	r.mu.Lock()
	a.started = false
	if a.state != running { // a stop was requested during adoption
		a.cancelPrep(errStopped)
	}
	r.mu.Unlock()
	if !r.admits(&a.work) {
		return r.notAdmitted(&a.work, sysLog), nil
	}
	sysLog.logf("narwhal was restarted on this node before the job started")
	if err := errors.Join(discardReuseReport(r.dir(a.ref)), removeTree(r.workspace(a.ref), r.trashDir())); err != nil {
		return fsm.Outcome{}, fmt.Errorf("clear workspace: %w", err)
	}
	return r.runJob(a, sysLog)
}
