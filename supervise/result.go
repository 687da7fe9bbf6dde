package supervise

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/imagebuild"
	"github.com/codepr/narwhal/internal/lib/diskusage"
	"github.com/codepr/narwhal/internal/workflow/steps"
)

// Context causes for timeouts. withTimeout adds the duration.
var (
	errJobTimeout  = errors.New("the job timed out")
	errStepTimeout = errors.New("timed out")
)

// Prefixes of the messages for a failed process. describe matches them, also in results from step containers.
const (
	exitMessage   = "exit code "
	signalMessage = "killed by signal "
)

// exitResult is the result of a command, a step or a job.
type exitResult struct {
	status   fsm.Status
	cause    fsm.Cause
	exitCode int
	message  string
	command  string // the last command that started, not masked; empty if none did
	usage    usage
	allowed  bool              // the step failed, but the job continues (allow_failure)
	built    imagebuild.Result // set by a build step that passed
	effects  steps.Effects     // of a step with "uses" or "run"
}

func configError(format string, args ...any) exitResult {
	return exitResult{status: fsm.Errored, cause: fsm.CauseConfig, message: fmt.Sprintf(format, args...)}
}

// internalError returns the result for an error that is not the job's fault. If the node's disk is full or broken,
// the cause is CauseNodeLost, so that the job is retried on another node.
func internalError(format string, args ...any) exitResult {
	res := exitResult{status: fsm.Errored, message: fmt.Sprintf(format, args...)}
	for _, arg := range args {
		if err, ok := arg.(error); ok && diskusage.IsFailure(err) {
			res.cause = fsm.CauseNodeLost
		}
	}
	return res
}

// withTimeout returns a context that ends after d with the given cause. A d of 0 means no timeout.
func withTimeout(ctx context.Context, d time.Duration, cause error) (context.Context, context.CancelFunc) {
	if d <= 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeoutCause(ctx, d, fmt.Errorf("%w after %s", cause, d))
}

// stoppedResult returns the result of a job or step whose context has ended.
func stoppedResult(ctx context.Context) exitResult {
	cause := context.Cause(ctx)
	if errors.Is(cause, errJobTimeout) || errors.Is(cause, errStepTimeout) || errors.Is(cause, errCleanupTimeout) {
		return exitResult{status: fsm.Failed, cause: fsm.CauseTimeout, message: cause.Error()}
	}
	if errors.Is(cause, errDiskLimit) {
		return exitResult{status: fsm.Failed, cause: fsm.CauseFailure, message: cause.Error()}
	}
	if failed, ok := errors.AsType[engineError](cause); ok {
		return failed.result
	}
	if stop, ok := errors.AsType[*Stop](cause); ok && stop.Fenced {
		return exitResult{status: fsm.Errored, cause: fsm.CauseNodeLost, message: fencedMessage}
	}
	return exitResult{status: fsm.Canceled, cause: fsm.CauseCanceled, message: "canceled"}
}

// commandResult returns the result of a command from its wait status. An interrupted command does not pass, even if
// it handles the signal and exits with 0.
func commandResult(ctx context.Context, status syscall.WaitStatus, interrupted bool) exitResult {
	switch {
	case !interrupted && status.Exited() && status.ExitStatus() == 0:
		return exitResult{status: fsm.Passed}
	case ctx.Err() != nil:
		res := stoppedResult(ctx)
		res.exitCode = exitCode(status)
		return res
	case status.Signaled():
		return exitResult{status: fsm.Failed, cause: fsm.CauseFailure, exitCode: exitCode(status),
			message: fmt.Sprintf(signalMessage+"%d (%s)", status.Signal(), status.Signal())}
	default:
		return exitResult{status: fsm.Failed, cause: fsm.CauseFailure, exitCode: exitCode(status),
			message: fmt.Sprintf(exitMessage+"%d", status.ExitStatus())}
	}
}

// exitCode returns the exit code as shells report it: 128 plus the signal number if the process was killed.
func exitCode(status syscall.WaitStatus) int {
	if status.Signaled() {
		return 128 + int(status.Signal())
	}
	return status.ExitStatus()
}
