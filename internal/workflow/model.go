// Package workflow reads the workflow files and action.yml files of GitHub Actions.
//
// A field of type expr.Value, and a string that is marked as a template, holds the text of the file with its
// expressions unevaluated. A missing key is the zero value. Package plan turns a Workflow into jobs, and package steps
// runs one of them.
//
// Invariant: in a workflow, every unknown key is an error or a warning. So is every feature that narwhal cannot run; see
// Workflow.Unsupported. An expression uses only the contexts that are available at its place. Package yamldoc limits
// the size, the nesting and the aliases of a file.
//
// Start reading at Workflow, and then at Read. schema.go has the table of keys.
package workflow

import (
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/pipeline"
)

// Pos is a position in a file. Both numbers start at 1.
type Pos struct {
	Line   int `json:"line,omitempty"`
	Column int `json:"column,omitempty"`
}

// Workflow is a valid workflow file.
type Workflow struct {
	Path        string // in the repository
	Name        string // empty if the file has none
	RunName     string // a template
	On          []Event
	Env         expr.Value
	Defaults    expr.Value
	Concurrency expr.Value
	Permissions expr.Value
	Jobs        []Job // in file order

	source   *node
	warnings pipeline.Errors
}

// Event is an entry of "on".
type Event struct {
	Pos  Pos
	Name string // such as "pull_request"
	// Filters holds the lists that the entry has, by key: types, branches, branches-ignore, tags, paths and so on.
	Filters   map[string][]string
	Schedules []Schedule // of schedule
	Inputs    []Input    // of workflow_dispatch and workflow_call
	Secrets   []Input    // of workflow_call
	Outputs   expr.Value // of workflow_call: a template for each name
}

// Schedule is an entry of on.schedule.
type Schedule struct {
	Pos      Pos
	Cron     string
	Timezone string // empty means UTC
}

// Input declares an input of a workflow or an action, or a secret of a reusable workflow.
type Input struct {
	Pos         Pos
	Name        string
	Type        string // boolean, choice, environment, number or string; empty for an action or a secret
	Description string
	Deprecation string // the deprecationMessage of an action's input
	Required    bool
	Default     expr.Value
	Options     []string
}

// Job is an entry of "jobs". It has either Steps or Uses.
type Job struct {
	Pos Pos
	// KeyPos holds the position of each key that the job has, such as "runs-on".
	KeyPos      map[string]Pos
	ID          string
	Name        string // a template
	Needs       []string
	If          string
	Strategy    expr.Value
	Concurrency expr.Value
	Permissions expr.Value

	RunsOn               expr.Value
	Container            expr.Value
	Services             expr.Value
	Environment          expr.Value
	Env                  expr.Value
	Defaults             expr.Value
	Outputs              expr.Value
	TimeoutMinutes       expr.Value
	CancelTimeoutMinutes expr.Value
	ContinueOnError      expr.Value
	Steps                []Step

	Uses           string // the reusable workflow that the job calls
	With           expr.Value
	Secrets        expr.Value
	InheritSecrets bool

	source *node
}

// Step is a step of a job or of a composite action. It has either Uses or Run.
type Step struct {
	Pos              Pos        `json:"pos,omitzero"`
	ID               string     `json:"id,omitempty"`   // empty if the file has none
	Name             string     `json:"name,omitempty"` // a template, like Run, Shell and WorkingDirectory
	If               string     `json:"if,omitempty"`
	Uses             string     `json:"uses,omitempty"`
	With             expr.Value `json:"with,omitzero"`
	Run              string     `json:"run,omitempty"`
	Shell            string     `json:"shell,omitempty"`
	WorkingDirectory string     `json:"working_directory,omitempty"`
	Env              expr.Value `json:"env,omitzero"`
	ContinueOnError  expr.Value `json:"continue_on_error,omitzero"`
	TimeoutMinutes   expr.Value `json:"timeout_minutes,omitzero"`
}

// Action is a valid action.yml.
type Action struct {
	Name    string
	Inputs  []Input
	Outputs expr.Value // of a composite action: a template for each name
	Using   string     // "composite", "docker", or a version of node such as "node24"

	Main, Pre, Post string // the scripts of a node action, relative to its directory
	PreIf, PostIf   string // empty means always()

	// These describe a Docker action, whose Pre and Post are entrypoints. Image has DockerScheme, or is the path of a
	// Dockerfile in its directory.
	Image, Entrypoint string
	Args, Env         expr.Value

	Steps []Step // of a composite action

	path     string
	source   *node
	warnings pipeline.Errors
}
