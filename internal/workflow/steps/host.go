package steps

import (
	"context"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/imagebuild"
	"github.com/codepr/narwhal/internal/workflow/commands"
	"github.com/codepr/narwhal/joblog/mask"
)

// Host is the supervisor. It starts the processes, and records the job's own steps in the log and the journal. The
// steps of a composite action are part of the step that uses it.
type Host interface {
	// Begin starts the next step. total is the number of steps that are known so far. A result other than Passed ends
	// the step.
	Begin(title string, total int) Result
	// End records the result of the step that has begun.
	End(res Result)
	// Skip records that the next step does not run. condition is its "if", and may be empty.
	Skip(title string, total int, condition string)
	// Log returns a new stream for the output of the current step.
	Log() commands.Log
	// Warnf reports a problem in the log and in the build.
	Warnf(format string, args ...any)
	// Logf writes a message of narwhal to the log.
	Logf(format string, args ...any)

	// Files returns the paths of the next process's files, by variable, such as GITHUB_OUTPUT.
	Files() map[string]string
	// Run runs a process of the current step. If ctx ends, it stops the process. The result's message names p.Command.
	Run(ctx context.Context, p Process) (Result, FileValues)
	// LookPath returns the path of a program in the directories of path, or "".
	LookPath(name, path string) string

	// WithTimeout returns a context that ends when a step has timed out.
	WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc)
	// Stopped returns the result of a step whose context has ended.
	Stopped(ctx context.Context) Result
	// Aborted reports whether no further step may start, whatever its condition.
	Aborted() bool
}

// Config holds the facts of a job that only the supervisor has.
type Config struct {
	Host      Host
	Hooks     Hooks
	Workspace string
	Where     string   // the place where the steps run, such as "image alpine"
	Env       []string // KEY=VALUE, for every process
	Secrets   map[string]string
	// RenewToken is called before each step. Its result replaces the job's earlier tokens in a text. Optional.
	RenewToken func(context.Context) (replace func(string) string)
	Mask       *mask.Set                // not nil
	AddMask    func(value string) error // runs ::add-mask::
	MaxSteps   int                      // limits the job's own steps, with its pre and post steps
	// Cleanup is the context of the steps. It outlasts the job's context if steps may run after a cancellation.
	Cleanup context.Context
}

// Process describes a process of a step.
type Process struct {
	Argv []string // Argv[0] is a path
	Env  []string
	Dir  string
	// Script, if not empty, is code for sh or bash. The host keeps it in memory, and appends its path to Argv.
	Script string
	// Command is the script or the action, for messages.
	Command string
	Output  commands.Log // the host closes it when no process can write to it

	// Container names the step container in which the process runs; it is empty for the job's own. Argv[0] may then be a
	// name, and Env has only the variables of the step. Aliases is as in imagebuild.Program.
	Container string
	Aliases   map[string]string
	// Build replaces Argv if Container is the builder. Its paths are relative to the root directory. KeepLayers shares
	// its layer cache with other jobs.
	Build      *imagebuild.Request
	KeepLayers bool
}

// FileValues holds the values that a process has written to its files. The host keeps the summary.
type FileValues struct {
	Env, Outputs, State map[string]string
	Path                []string
	Err                 error // a file is invalid

	Built imagebuild.Result // of Process.Build
}

// Result is the end of a process, a step or a job.
type Result struct {
	Status   fsm.Status
	Cause    fsm.Cause
	ExitCode int
	Message  string
	Allowed  bool // it failed with continue-on-error

	canceled bool // the job's cancellation or timeout stopped it
}

var success = Result{Status: fsm.Passed}

func failure(message string) Result {
	return Result{Status: fsm.Failed, Cause: fsm.CauseFailure, Message: message}
}

// Failed reports whether the result keeps the job from passing.
func (r Result) Failed() bool { return r.Status != fsm.Passed && r.Status != fsm.Skipped && !r.Allowed }

// The values of job.status, and of a step's outcome and conclusion.
const (
	statusSuccess   = "success"
	statusFailure   = "failure"
	statusCancelled = "cancelled"
	statusSkipped   = "skipped"
)

// outcome returns GitHub's word for the result, before continue-on-error applies.
func (r Result) outcome() string {
	switch {
	case r.Status == fsm.Passed:
		return statusSuccess
	case r.Status == fsm.Skipped:
		return statusSkipped
	case r.canceled:
		return statusCancelled
	}
	return statusFailure
}

func (r Result) conclusion() string {
	if r.Allowed {
		return statusSuccess
	}
	return r.outcome()
}
