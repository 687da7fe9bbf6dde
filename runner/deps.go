package runner

import (
	"context"
	"errors"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/runner/internal/failure"
)

// Checkout fetches commits and creates workspaces on this node.
type Checkout interface {
	// Ensure fetches the commit into the mirror if it is not there yet.
	Ensure(ctx context.Context, c fsm.Commit) error
	// ReadFile reads a file of the commit. It returns fs.ErrNotExist if there is no such file.
	ReadFile(ctx context.Context, c fsm.Commit, path string) ([]byte, error)
	// Changed lists the paths that a commit changes. known is false if they cannot be determined.
	Changed(ctx context.Context, c fsm.Commit) (paths []string, known bool, err error)
	// Describe returns a commit's subject line and author.
	Describe(ctx context.Context, c fsm.Commit) (message, author string, err error)
	Checkout(ctx context.Context, c fsm.Commit, clone pipeline.Clone, dir string) error
	// ObjectsDir returns the mirror's object directory, which workspaces use as a git alternate.
	ObjectsDir(c fsm.Commit) string
	// Have returns the names of the repositories that are mirrored on this node.
	Have() []string
}

// Executor runs the steps of a job. Package executor has the implementations.
type Executor interface {
	Start(ctx context.Context, t executor.Task) (executor.Run, error)
	// Adopt reattaches to a job that an earlier run of narwhal started. It returns executor.ErrGone if the job no
	// longer exists.
	Adopt(ctx context.Context, t executor.Task) (executor.Run, error)
	// Sweep removes the containers and processes of all attempts on this node for which keep returns false.
	Sweep(ctx context.Context, keep func(fsm.AttemptRef) bool) error
}

// preparer is an Executor that can set up resources for an attempt in advance. It is called before anything is
// written to the attempt's directory, so it may supply that directory.
type preparer interface {
	// Prepare returns a function to call once Start has returned, or once it is clear that Start will not be called.
	Prepare(t executor.Task) (release func())
}

// imagePrefetcher is an Executor that can get an attempt's images while the runner prepares the workspace.
type imagePrefetcher interface {
	// Prefetch returns a function to call once the attempt has ended, or will not start.
	Prefetch(ctx context.Context, t executor.Task) (stop func())
}

// prewarmer is an Executor that pre-warms containers, which use disk space.
type prewarmer interface {
	// Stock enables or disables pre-warming. Disabling it also removes the pre-warmed containers.
	Stock(enabled bool)
}

// Leader maintains a stream to the current leader. It is implemented by link.Client.
type Leader interface {
	Run(ctx context.Context, session link.Session) error
}

// LogReplicator replicates and seals the job logs written on this node. Package copies implements it.
type LogReplicator interface {
	// Torn records that the host crashed while the log at path was being written. It creates a marker file whose
	// name is path plus a suffix. It is called before Watch and Over, and may be called again after a restart.
	Torn(path string)
	// Watch starts replicating the log of an attempt.
	Watch(ref fsm.AttemptRef, path string)
	// Over reports that the log is complete. It may be called without a prior Watch.
	Over(ref fsm.AttemptRef, path string)
}

// ErrNoLog is returned when this node has no log for an attempt.
var ErrNoLog = errors.New("log not found on this node")

// erroredOutcome returns the outcome of an attempt that ended with err. cause applies unless err specifies its own.
func erroredOutcome(err error, cause fsm.Cause) fsm.Outcome { return failure.Outcome(err, cause) }
