// Package failure turns the error that ended an attempt into its outcome, for plan jobs and other jobs alike.
//
// Invariant: the cause that an error specifies has priority over the caller's. Start reading at Outcome.
package failure

import (
	"errors"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/failedstart"
	"github.com/codepr/narwhal/internal/lib/diskusage"
)

// causeError is an error that determines the attempt's failure cause, such as a failed image pull.
type causeError interface {
	error
	Cause() fsm.Cause
}

// permanentError is an error that reports whether a retry would also fail, as with rejected credentials.
type permanentError interface {
	error
	Permanent() bool
}

// Outcome returns the outcome of an attempt that ended with err. cause applies unless err specifies its own. A failure
// of the disk is never a configuration error, because those are not retried.
func Outcome(err error, cause fsm.Cause) fsm.Outcome {
	if cause == fsm.CauseConfig && diskusage.IsFailure(err) {
		cause = fsm.CauseNodeLost
	}
	if c, ok := errors.AsType[causeError](err); ok {
		cause = c.Cause()
	}
	p, ok := errors.AsType[permanentError](err)

	o := fsm.Outcome{Status: fsm.Errored, Cause: cause, Message: err.Error(), Permanent: ok && p.Permanent()}
	if errors.Is(err, failedstart.ErrOutage) {
		o.FailedStart = failedstart.Remote
	}
	return o
}
