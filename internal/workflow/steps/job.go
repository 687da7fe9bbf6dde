// Package steps runs the steps of a workflow's job, with GitHub's rules: scripts, and JavaScript, Docker and
// composite actions. It evaluates each step when it is reached. The supervisor starts the processes and records the results.
//
// Invariant: all state of the steps is in the supervisor's memory, so a restart of the node repeats no step. This
// package writes no secret to a disk.
//
// Start reading at Run. session.go runs single steps for a job of narwhal.yml.
package steps

import (
	"context"
	"strings"

	"github.com/codepr/narwhal/internal/job/imagebuild"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/runnerprofile"
)

// Job is the supervisor's description of a workflow's job. It is passed as JSON, and holds no secrets. Its paths are
// absolute, as the steps see them.
type Job struct {
	Program workflow.Program `json:"program"`
	// Contexts is an object with github, vars, matrix, strategy, inputs, needs and the constant part of job.
	Contexts expr.Value `json:"contexts,omitzero"`

	// Root contains the workspace and the job's other directories. It may be empty.
	Root string `json:"root,omitempty"`
	// Temp is RUNNER_TEMP, and ToolCache is RUNNER_TOOL_CACHE. Both must exist, and the job's user must be able to write
	// to them.
	Temp      string `json:"temp"`
	ToolCache string `json:"tool_cache"`
	// Actions maps the "uses" of each action of another repository to the root of that repository's files.
	Actions map[string]string `json:"actions,omitempty"`
	// SkippedActions and MissingActions are those fields of jobspec.Spec.
	SkippedActions []string `json:"skipped_actions,omitempty"`
	MissingActions []string `json:"missing_actions,omitempty"`
	// ArtifactClients is that field of jobspec.ActionSettings.
	ArtifactClients []string `json:"artifact_clients,omitempty"`
	// Node is the command that starts node, without the script. If it is empty, node is looked up in PATH.
	Node []string `json:"node,omitempty"`
	// Shims is the directory of runnertools.WriteShims. It is empty if the job installs no missing tools.
	Shims string `json:"shims,omitempty"`
	// CloneURL is that of the build's repository.
	CloneURL string `json:"clone_url,omitempty"`
	// OwnRef is that field of jobspec.Assignment.
	OwnRef jobspec.RefRule `json:"own_ref,omitzero"`
	// Checkout is the directory in which the node has staged the build's own commit.
	Checkout   string         `json:"checkout,omitempty"`
	Ports      []jobspec.Port `json:"ports,omitempty"`
	RunnerName string         `json:"runner_name,omitempty"`
	// Container and Services are job.container and job.services, without the ports.
	Container expr.Value `json:"container,omitzero"`
	Services  expr.Value `json:"services,omitzero"`
	Docker    Docker     `json:"docker,omitzero"`
	// ImageEnv overrides the variables of the job's image, in the job's container only. The job's variables override it.
	ImageEnv []string `json:"image_env,omitempty"`
	// Profile is nil unless the job's container stands for GitHub's virtual machine.
	Profile *runnerprofile.Spec `json:"profile,omitempty"`

	// Cgroups holds the directories of the cgroups that each process joins, if the job has no container.
	Cgroups []string `json:"cgroups,omitempty"`
}

// Hooks holds the optional parts of a running job. Each may be the zero value.
type Hooks struct {
	// Action is called before each process of an action, with its variables. main is true only for the main step of a
	// JavaScript action. The entries of extra override all others. after is called when the process has ended.
	Action func(ctx context.Context, uses string, env []string, main bool) (extra []string, after func(), err error)
	// Native may run a step instead of its action. If handled is false, the action runs. An error fails the step.
	Native func(ctx context.Context, step *NativeStep) (handled bool, err error)
	// Container and Services are job.container and job.services.
	Container, Services expr.Value
}

// NativeStep is a step that uses an action of another repository.
type NativeStep struct {
	Uses string
	// Inputs is the step's evaluated "with", an object of strings. It does not have the action's defaults. If the hook
	// declines the step, the action gets the value that the hook has left.
	Inputs expr.Value
	// GitHub is the github context, with workspace and token.
	GitHub expr.Value
	Env    []string // the environment that a process of the step would get
	// First is true only if no other step of the job has run.
	First bool
	// Printf writes a line to the step's log.
	Printf func(format string, args ...any)

	// Build runs a build, or a process that prepares one, with its output in the step's log. Return the error of a
	// build from the hook.
	Build func(ctx context.Context, p Process) (imagebuild.Result, error)
	// Outputs receives the step's outputs. It is not nil.
	Outputs map[string]string
	// Post, if the hook sets it, runs as the step's post step.
	Post func(ctx context.Context) error
	// Check, if the hook sets it and declines the step, runs after the action has passed. An error fails the step.
	Check func(ctx context.Context) error
}

// Getenv returns a variable of Env, or "".
func (s *NativeStep) Getenv(name string) string {
	for _, entry := range s.Env {
		if value, ok := strings.CutPrefix(entry, name+"="); ok {
			return value
		}
	}
	return ""
}

// Denied is the error of a step that needs a capability which the job lacks.
type Denied string

func (d Denied) Error() string { return string(d) }
