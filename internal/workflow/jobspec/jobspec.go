// Package jobspec defines what a job of a workflow has in addition to other jobs: Spec in the plan, and Assignment in
// the leader's message to a node.
//
// Invariant: the state machine and the scheduler evaluate no expressions. Whatever they decide by is a typed field
// here, and the rest is JSON text that only the planner and the supervisor read.
//
// Start reading at Spec.
package jobspec

import "time"

// Spec is the workflow part of a planned job. It is replicated state. A job of narwhal.yml has one for its actions and
// expressions, without the fields that order jobs. Its Program has no steps, because each has a Step.
type Spec struct {
	File     string `json:"file,omitempty"`     // the workflow that the event started
	Workflow string `json:"workflow,omitempty"` // its name, or else File
	// Key is the job's ID, after the IDs of the jobs that call its workflow and a slash each. It is unique in File,
	// except that the jobs of a matrix share it.
	Key string `json:"key,omitempty"`
	// Title is GitHub's name for the job, such as "test (1.26)" or "release / build".
	Title string `json:"title,omitempty"`
	// RunsIf has the states in which the job runs once its dependencies have ended. A placeholder has all states in
	// which its condition can hold.
	RunsIf States `json:"runs_if,omitempty"`
	// Calls has an entry for each ID in Key before the job's own, outermost first. The job runs only if they all start.
	Calls []Call `json:"calls,omitempty"`
	// Called is the reusable workflow that has the job's steps. It is zero if Calls is empty, or if it is not known.
	Called Source `json:"called,omitzero" since:"12" optional:"true"`
	// Environments lists those to which the jobs of a placeholder can deploy.
	Environments []string `json:"environments,omitempty"`
	// FixedRunner is true for a job that replaces a placeholder, if no other job can have chosen its labels.
	FixedRunner bool `json:"fixed_runner,omitempty" since:"12" optional:"true"`
	// DynamicMatrix is true if the combinations of the job's matrix can differ between pushes to the ref.
	DynamicMatrix bool `json:"dynamic_matrix,omitempty" since:"12" optional:"true"`
	// MaxParallel limits the running jobs of a matrix. 0 means no limit.
	MaxParallel int `json:"max_parallel,omitempty"`
	// Groups holds the concurrency groups of the workflow, of the calling jobs and of the job, outermost first.
	Groups []Group `json:"groups,omitempty"`
	// Secrets names the secrets that the job's expressions read, in upper case. A missing one is empty. With AllSecrets,
	// the job gets all that it may read.
	Secrets    []string `json:"secrets,omitempty"`
	AllSecrets bool     `json:"all_secrets,omitempty"`
	// IgnoresToken is true if GITHUB_TOKEN is a stored secret, and no step names it or is known to write with it.
	IgnoresToken bool `json:"ignores_token,omitempty" since:"12" optional:"true"`
	// Failure, if set, is the reason why the job cannot run, such as an invalid file. If the job is reached, it ends as
	// errored without being placed, and does not trigger fail-fast.
	Failure string `json:"failure,omitempty"`

	// RunID, RunNumber and RunName are the run_id, run_number and run-name of the workflow. Without RunID, both numbers
	// are Run.ID.
	RunID     RunID  `json:"run_id,omitempty" since:"12" optional:"true"`
	RunNumber uint64 `json:"run_number,omitempty" since:"12" optional:"true"`
	RunName   string `json:"run_name,omitempty" since:"12" optional:"true"`

	// NotRun, if set, is the reason why the job is not run here if it is reached. It never has a commit status.
	NotRun string `json:"not_run,omitempty" since:"12"`
	// MayNotRun is true for a placeholder whose jobs may have NotRun or MissingActions.
	MayNotRun bool `json:"may_not_run,omitempty" since:"12" optional:"true"`
	// RunsRegardless lets the job run although it needs one that is not run here.
	RunsRegardless bool `json:"runs_regardless,omitempty" since:"12" optional:"true"`
	// SkippedActions names the actions for GitHub's services without which the job continues.
	SkippedActions []string `json:"skipped_actions,omitempty" since:"12" optional:"true"`
	// MissingActions names those that the job may reach, and without which it reports under another name. It runs for
	// the sake of its other steps.
	MissingActions []string `json:"missing_actions,omitempty" since:"12"`
	// EndsEarly, if set, is the reason why the job is certain to end at one of MissingActions.
	EndsEarly string `json:"ends_early,omitempty" since:"12" optional:"true"`

	Program  string `json:"program,omitempty"`  // a workflow.Program
	Contexts string `json:"contexts,omitempty"` // an object with the contexts matrix, strategy and inputs

	// EventInputs is github.event.inputs: the inputs of a workflow_dispatch as text, with their defaults.
	EventInputs map[string]string `json:"event_inputs,omitempty"`
	// Action is github.event.action, if the workflow has asked for another activity type than that of the webhook.
	Action string `json:"action,omitempty" since:"12" optional:"true"`
	// Label is github.event.label.name, if the webhook has changed several labels and the workflow names this one.
	Label string `json:"label,omitempty" since:"12" optional:"true"`

	Actions   []Action   `json:"actions,omitempty"`
	Checkouts []Checkout `json:"checkouts,omitempty"`
	Ports     []Port     `json:"ports,omitempty"`
	// NodeJS is true if the job may run a JavaScript action.
	NodeJS bool `json:"node_js,omitempty"`
	// AsRunner is true if the steps of a job without a container run as the user runner, instead of root.
	AsRunner bool `json:"as_runner,omitempty" since:"12"`
	// HealthIntervals has the time between the health checks of the services whose options set it, by name.
	HealthIntervals map[string]time.Duration `json:"health_intervals,omitempty" since:"12" optional:"true"`
	// Docker is nil if the steps need no other container and no engine.
	Docker *Docker `json:"docker,omitempty"`
}

// Group is a concurrency group with GitHub's rules. Its name is unique in the repository.
type Group struct {
	Name             string `json:"name"`
	CancelInProgress bool   `json:"cancel_in_progress,omitempty"`
	// Holder identifies the jobs of one build that hold the group together: File for a workflow's group, and a job's
	// name for that job or for the jobs that it calls.
	Holder string `json:"holder,omitempty"`
}

// Port is a port of a service that the job reaches on localhost.
type Port struct {
	Service string `json:"service"`
	Port    int    `json:"port"`
	Local   int    `json:"local,omitempty"` // 0 means any free port
	UDP     bool   `json:"udp,omitempty"`
}

// Path identifies the job in all builds of its repository. The jobs of a matrix share it.
func (s *Spec) Path() string { return s.File + "#" + s.Key }

// SameRun reports whether two jobs of a build belong to the same workflow, or are both nil and so belong to narwhal.yml.
func (s *Spec) SameRun(other *Spec) bool {
	if s == nil || other == nil {
		return s == other
	}
	return s.File == other.File
}
