package runner

// This file keeps a shutdown from failing a job. A service manager can send SIGTERM to narwhal and to the steps at once.

import (
	"context"
	"slices"
	"syscall"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

// exitTerminated is the exit code of a process that SIGTERM has killed, as shells report it.
const exitTerminated = 128 + int(syscall.SIGTERM)

// shutdownNoticeWait is the longest time between narwhal's reaction to that signal and a step's.
const shutdownNoticeWait = 3 * time.Second

// ExpectShutdown records that the process has received the signal to stop. Call it if Run continues after that. A job
// whose step the same signal ends is then reported as lost, and not as failed.
func (r *Runner) ExpectShutdown() { r.signaledAt.CompareAndSwap(nil, new(time.Now())) }

// awaitShutdownAfter corrects the outcome of a job that the shutdown's signal may have ended. It first waits for the
// shutdown to stop the attempt, which then decides the outcome.
func (r *Runner) awaitShutdownAfter(a *attempt, o *fsm.Outcome) {
	if o.Cause != fsm.CauseFailure {
		return
	}

	steps := failedSteps(o)
	if o.ExitCode != exitTerminated && !slices.ContainsFunc(steps, r.endedByShutdown) {
		return
	}

	if !r.awaitStop(a) && slices.ContainsFunc(steps, r.endedByShutdown) {
		o.Status, o.Cause = fsm.Errored, fsm.CauseNodeLost
		o.Message = appendMessage(o.Message, "the signal that stops narwhal on this host has probably ended the step too")
	}
}

func failedSteps(o *fsm.Outcome) []fsm.StepResult {
	return slices.DeleteFunc(slices.Clone(o.Steps), func(s fsm.StepResult) bool { return s.Status != fsm.Failed || s.Allowed })
}

// endedByShutdown reports whether a step has failed together with narwhal's signal, or of SIGTERM at any later time. A
// step that handles the signal can have any exit code.
func (r *Runner) endedByShutdown(step fsm.StepResult) bool {
	signaledAt := r.signaledAt.Load()
	if signaledAt == nil {
		return false
	}

	delay := step.EndedAt.Sub(*signaledAt)
	return delay.Abs() <= shutdownNoticeWait || delay > 0 && step.ExitCode == exitTerminated
}

// awaitStop reports whether a stop of the attempt is requested within shutdownNoticeWait.
func (r *Runner) awaitStop(a *attempt) bool {
	ctx, cancel := context.WithTimeout(a.ctx, shutdownNoticeWait)
	defer cancel()

	for backoff.Sleep(ctx, 50*time.Millisecond) {
		r.mu.Lock()
		stopping := a.state != running
		r.mu.Unlock()

		if stopping {
			return true
		}
	}
	return false
}
