package executor

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/client"

	"github.com/codepr/narwhal/fsm"
)

// isEngineError reports whether err is an error response from the engine, as opposed to a failed connection or a
// local error. The Docker client has no type for such errors, so they are recognized by their text.
func isEngineError(err error) bool {
	if err == nil || client.IsErrConnectionFailed(err) || errors.Is(err, context.Canceled) {
		return false
	}
	return errorContains(err, "error response from daemon")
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
	case errorContains(err, "failed to initialize logging driver") && !errorContains(err, "no space left"):
		o.Permanent = true
		o.Message += "; check log-opts in the engine's daemon.json"
	case errorContains(err, "could not select device driver"):
		o.Permanent = true
		o.Message += `; "gpus" needs the NVIDIA Container Toolkit on the node`
	case errorContains(err, "unable to apply caps"):
		o.Permanent = true
		o.Message += `; the engine itself lacks a Linux capability, so an engine in a container may not support "privileged"`
	case errdefs.IsPermissionDenied(err), errdefs.IsUnauthorized(err), errdefs.IsNotImplemented(err):
		o.Permanent = true
	case errorContains(err, "unable to find user", "unable to find group", "no matching entries in"):
		o.Cause = fsm.CauseConfig
		o.Message += "; the image's USER, or the value of user, must exist in the image or be a number"
	case errdefs.IsInvalidArgument(err), errorContains(err, "executable file not found", "no command specified"):
		o.Cause = fsm.CauseConfig
	}
	return o
}

const mountAdvice = "the engine must see narwhal's binary and data directory at the same paths as narwhal does"

// isMountError reports whether the engine rejected the source of a bind mount.
func isMountError(err error) bool {
	return errorContains(err, "invalid mount config", "bind source path does not exist", "mounts denied")
}

// isPermanentPullError reports whether the registry does not have the image, or rejects the credentials. A platform
// mismatch is not permanent, because another node may have the right platform.
func isPermanentPullError(err error) bool {
	if errorContains(err, "no matching manifest", "no match for platform", "toomanyrequests") {
		return false
	}
	return errdefs.IsNotFound(err) || errorContains(err,
		"manifest unknown", "name unknown", "access denied", "access to the resource is denied",
		"unauthorized", "no basic auth credentials", "authentication required")
}

// errorContains reports whether the error's text contains one of the lower-case phrases.
func errorContains(err error, phrases ...string) bool {
	text := strings.ToLower(err.Error())
	return slices.ContainsFunc(phrases, func(phrase string) bool { return strings.Contains(text, phrase) })
}
