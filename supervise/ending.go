package supervise

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// What ended a run before its steps had.
var (
	errJobTimeout  = errors.New("the job took longer than its timeout")
	errStepTimeout = errors.New("it took longer than its timeout")
)

// Prefixes of the messages for a process that failed.
const (
	exitMessage   = "exit code "
	signalMessage = "killed by signal "
)

// ending is how a step, or a job, came to its end.
type exitResult struct {
	status   fsm.Status
	cause    fsm.Cause
	exitCode int
	message  string
	command  string // the last command that started, not masked; empty if none did
	usage    usage
	allowed  bool // it is a failure that the job goes on after
}

func configError(format string, args ...any) exitResult {
	return exitResult{status: fsm.Errored, cause: fsm.CauseConfig, message: fmt.Sprintf(format, args...)}
}

// broken is for what the job can't help. Where its node's disk is full, another may do.
func internalError(format string, args ...any) exitResult {
	res := exitResult{status: fsm.Errored, message: fmt.Sprintf(format, args...)}
	for _, arg := range args {
		if err, ok := arg.(error); ok && errors.Is(err, syscall.ENOSPC) {
			res.cause = fsm.CauseNodeLost
		}
	}
	return res
}

// bounded ends ctx after d, for the reason what. A d of 0 bounds nothing.
func withTimeout(ctx context.Context, d time.Duration, cause error) (context.Context, context.CancelFunc) {
	if d <= 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeoutCause(ctx, d, fmt.Errorf("%w of %s", cause, d))
}

// stopped says how a job or step ends whose context has.
func stoppedResult(ctx context.Context) exitResult {
	cause := context.Cause(ctx)
	if errors.Is(cause, errJobTimeout) || errors.Is(cause, errStepTimeout) {
		return exitResult{status: fsm.Failed, cause: fsm.CauseTimeout, message: cause.Error()}
	}
	if errors.Is(cause, errDiskLimit) {
		return exitResult{status: fsm.Failed, cause: fsm.CauseFailure, message: cause.Error()}
	}
	if stop, ok := errors.AsType[*Stop](cause); ok && stop.Fenced {
		return exitResult{status: fsm.Errored, cause: fsm.CauseNodeLost, message: fencedMessage}
	}
	return exitResult{status: fsm.Canceled, cause: fsm.CauseCanceled, message: "canceled"}
}

// judge says how a command ended. One that was told to end has not passed, though
// it may tidy up and exit with 0 as a good process does.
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

// exitCode follows the shells: 128 and the signal for what was killed.
func exitCode(status syscall.WaitStatus) int {
	if status.Signaled() {
		return 128 + int(status.Signal())
	}
	return status.ExitStatus()
}
