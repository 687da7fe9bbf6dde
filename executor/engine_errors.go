package executor

import (
	"context"
	"errors"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/errmark"
)

// isEngineError reports whether err is an error response from the engine, as opposed to a failed connection or a
// local error. The Docker client has no type for such errors, so they are recognized by their text.
func isEngineError(err error) bool {
	if err == nil || client.IsErrConnectionFailed(err) || errors.Is(err, context.Canceled) {
		return false
	}
	return errmark.Contains(err, "error response from daemon")
}

// engineErrorOutcome returns the outcome of an attempt that the engine refused to start.
//
// The cause is CauseConfig if the job or its image is at fault, and CauseEngine otherwise. An error is permanent if
// the engine's settings cause it. Engines return status 500 for several of these errors, so they are classified by
// their text.
func engineErrorOutcome(err error) fsm.Outcome {
	o := fsm.Outcome{
		Status: fsm.Errored, Cause: fsm.CauseEngine, Message: "the container could not be started: " + err.Error(),
	}
	switch {
	case isMountError(err):
		o.Permanent = true
		o.Message += "; " + mountAdvice
	case errmark.Contains(err, "failed to initialize logging driver") && !errmark.Contains(err, "no space left"):
		o.Permanent = true
		o.Message += "; check log-opts in the engine's daemon.json"
	case errmark.Contains(err, "could not select device driver"):
		o.Permanent = true
		o.Message += `; "gpus" needs the NVIDIA Container Toolkit on the node`
	case errmark.Contains(err, "unable to apply caps"):
		o.Permanent = true
		o.Message += `; the engine itself lacks a Linux capability, so an engine in a container may not support "privileged"`
	case errdefs.IsPermissionDenied(err), errdefs.IsUnauthorized(err), errdefs.IsNotImplemented(err):
		o.Permanent = true
	case errmark.Contains(err, "unable to find user", "unable to find group", "no matching entries in"):
		o.Cause = fsm.CauseConfig
		o.Message += "; the image's USER, or the value of user, must exist in the image or be a number"
	case errdefs.IsInvalidArgument(err), errmark.Contains(err, "executable file not found", "no command specified"):
		o.Cause = fsm.CauseConfig
	}
	return o
}

const mountAdvice = "the engine must see narwhal's binary and data directory at the same paths as narwhal does"

// isMountError reports whether the engine rejected the source of a bind mount.
func isMountError(err error) bool {
	return errmark.Contains(err, "invalid mount config", "bind source path does not exist", "mounts denied")
}
