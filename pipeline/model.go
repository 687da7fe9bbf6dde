package pipeline

import (
	"time"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// Pipeline is the plan for one commit: at least one job, in file order, with matrices and ${…} references expanded.
type Pipeline struct {
	// Name is the display name. It may be empty.
	Name string `json:"name,omitempty"`
	Jobs []Job  `json:"jobs,omitempty"`
	// Schedules holds the schedules of the commit's branch.
	Schedules []Schedule `json:"schedules,omitempty"`
	// Warnings are the first 2 KiB of File.Warnings. Encode and Pack omit them.
	Warnings Errors `json:"warnings,omitempty" since:"6" optional:"true"`
	// FollowUp is true for the result of Facts.FollowUp, which may have no jobs.
	FollowUp bool `json:"follow_up,omitempty" since:"9"`
	// Subscriptions lists the events, besides pushes, that the commit's files ask for. It also has an
	// activity.IdleWorkflow for each file in Facts.Pending that only its path filter has kept from starting.
	Subscriptions activity.Subscriptions `json:"subscriptions,omitempty" since:"11" optional:"true"`
}

// Job is a list of steps that runs on one node. All defaults are filled in.
type Job struct {
	// Name is unique in the pipeline and matches [A-Za-z0-9][A-Za-z0-9_.-]{0,62}. For a matrix job, the values
	// follow in parentheses, as in "test (1.26, 17)".
	Name string `json:"name,omitempty"`
	// Pipeline names the job's file, if the repository has a directory of pipelines. Name and Of then start with it and
	// a slash.
	Pipeline string `json:"pipeline,omitempty" since:"9"`
	// Of is the name under which a matrix or parallel job is declared in the file. It is empty for other jobs.
	Of     string            `json:"of,omitempty"`
	Matrix map[string]string `json:"matrix,omitempty"`
	// Needs names jobs of the same pipeline. A dependency on a matrix job lists all its combinations. There are no
	// cycles.
	Needs []string `json:"needs,omitempty"`
	When  When     `json:"when,omitempty"`
	// Skip is set if the job's "when" does not match the commit, and gives the reason.
	Skip      string            `json:"skip,omitempty"`
	Image     string            `json:"image,omitempty"`
	Env       map[string]string `json:"env,omitempty"`
	Secrets   []string          `json:"secrets,omitempty"` // names of secrets that every step receives
	Labels    map[string]string `json:"labels,omitempty"`
	Resources Resources         `json:"resources,omitempty"`
	// Timeout limits the whole job. It is never zero.
	Timeout time.Duration `json:"timeout,omitempty"`
	// Retry is nil if the file does not set it. The default is two retries after an image_pull, checkout or engine
	// error, and one retry after node_lost. A job is never retried more than once after node_lost.
	Retry *Retry `json:"retry,omitempty"`
	Clone Clone  `json:"clone,omitempty"`
	// Priority ranges from -100 to 100. Higher priorities are placed first.
	Priority     int          `json:"priority,omitempty"`
	OnNodeLoss   NodeLoss     `json:"on_node_loss,omitempty"`
	Concurrency  *Concurrency `json:"concurrency,omitempty"`
	Services     []Service    `json:"services,omitempty"`
	Cache        []Cache      `json:"cache,omitempty"`
	Artifacts    *Artifacts   `json:"artifacts,omitempty"`
	AllowFailure bool         `json:"allow_failure,omitempty"`
	// AllowErrors extends AllowFailure to jobs that could not be started or completed. It is a separate field so
	// that plans from older versions, which lack it, keep their meaning. An older node stops at the unknown field
	// instead of computing a different state.
	AllowErrors bool `json:"allow_errors,omitempty"`
	// Environment names the environment that the job deploys to, and EnvironmentURL is where users find the result.
	// Both may be empty.
	Environment    string `json:"environment,omitempty" since:"8"`
	EnvironmentURL string `json:"environment_url,omitempty" since:"8"`

	Container *Container  `json:"container,omitempty" since:"9"` // nil means the image's defaults
	Host      *HostAccess `json:"host,omitempty" since:"9"`      // nil means no access
	// SecretEnv maps the names of variables to the names of the secrets that provide their values.
	SecretEnv map[string]string `json:"secret_env,omitempty" since:"9"`

	// NeedOptions holds the options of the dependencies that have any, by their DeclaredName.
	NeedOptions map[string]Need `json:"need_options,omitempty" since:"9"`
	// Shard is the zero value unless the job has "parallel". Of is then set too.
	Shard Shard `json:"shard,omitzero" since:"9"`
	// FailFast cancels the other jobs with the same Of if this one fails.
	FailFast bool `json:"fail_fast,omitempty" since:"9"`
	// Trigger is set if the job starts a build. It then has no steps, image, resources or timeout.
	Trigger *Trigger `json:"trigger,omitempty" since:"9"`

	Deferred *Deferred `json:"deferred,omitempty" since:"9"` // nil unless the job refers to outputs
	Generate *Generate `json:"generate,omitempty" since:"9"` // nil unless the job writes a pipeline file
	// GeneratedBy names the job that generated this one. Name and Of then start with it and a slash.
	GeneratedBy string `json:"generated_by,omitempty" since:"9"`

	// Changes is the zero value unless the commit is a push and a path filter of the job matches.
	Changes Changes `json:"changes,omitzero" since:"11" optional:"true"`

	// BuildCache lists the tools that use the cluster as their remote cache, or is ["none"]. If it is empty, the
	// repository's setting applies.
	BuildCache []string `json:"build_cache,omitempty" since:"11" optional:"true"`

	// Reuse is nil if the job always runs.
	Reuse *Reuse `json:"reuse,omitempty" since:"10" optional:"true"`

	// CPUBurst means that Resources.CPU is only a reservation, and the job may also use idle CPUs.
	CPUBurst bool `json:"cpu_burst,omitempty" since:"10" optional:"true"`
	// AutoCPU and AutoMemory let the cluster choose that value from earlier runs. Resources has it for the first run.
	AutoCPU    bool `json:"auto_cpu,omitempty" since:"10"`
	AutoMemory bool `json:"auto_memory,omitempty" since:"10"`

	// Disabled is true if its conditions skip the job in every push to this ref, unless a dependency fails or is canceled.
	// Its last failure then no longer counts for the branch.
	Disabled bool `json:"disabled,omitempty" since:"12" optional:"true"`
	// Waived is true if the labels, texts or draft state of a pull request skip the job, whichever event has reported
	// them. Its failure for an earlier event of the commit then no longer counts.
	Waived bool `json:"waived,omitempty" since:"12" optional:"true"`
	// Inherited is true if the push of a branch selects the job, or one of its steps, only for changes that the branch
	// has not made.
	Inherited bool `json:"inherited,omitempty" since:"12" optional:"true"`
	// Doubted is true if the GITHUB_TOKEN of a job may have caused the event. If the job can publish, it awaits approval.
	Doubted bool `json:"doubted,omitempty" since:"12" optional:"true"`
	// RunsRegardless lets a job of narwhal.yml follow a run that has a job that was not run here.
	RunsRegardless bool `json:"runs_regardless,omitempty" since:"12" optional:"true"`
	// Requires has the declared names of the dependencies whose skip makes "if" false, without a generator's prefix.
	Requires []string `json:"requires,omitempty" since:"12" optional:"true"`
	// Blocking keeps the commit pending while the job awaits approval, and from passing if it is rejected.
	Blocking bool `json:"blocking,omitempty" since:"12"`
	// Auxiliary means that nothing ran in a build in which only this job did.
	Auxiliary bool `json:"auxiliary,omitempty" since:"12" optional:"true"`

	// ExplicitRerun is true if the file has "on_node_loss: rerun". The default value does not rerun a deployment.
	ExplicitRerun bool `json:"explicit_rerun,omitempty" since:"12" optional:"true"`

	// Credentials is nil unless the job has permissions, ID tokens or secrets in Vault.
	Credentials *credential.Spec `json:"credentials,omitempty" since:"11"`

	// Workflow is set for a job of a GitHub Actions workflow. Steps then has only the names of its steps.
	Workflow *jobspec.Spec `json:"workflow,omitempty" since:"11"`

	// Runtime is set for a job of narwhal.yml that has actions, or expressions that the supervisor evaluates.
	Runtime *jobspec.Spec `json:"runtime,omitempty" since:"11"`

	// Steps run in order, except for Parallel ones. There is at least one, unless Trigger is set.
	Steps []Step `json:"steps,omitempty"`
}

// Step is one command or script of a job.
type Step struct {
	// Name is the display name. It is never empty, and it is unique if another step needs this one.
	Name string `json:"name,omitempty"`
	// Parallel means that the step waits only for Needs, not for all earlier steps.
	Parallel bool `json:"parallel,omitempty"`
	// Needs holds the indexes of earlier steps in Job.Steps.
	Needs []int `json:"needs,omitempty"`
	When  When  `json:"when,omitempty"`
	// Skip is set if the step's "when" does not match the commit, and gives the reason.
	Skip string `json:"skip,omitempty"`
	// Image is empty if the step runs in the job's container.
	Image string `json:"image,omitempty"`
	// Command holds one or more shell scripts, which run in order in a single shell.
	Command []string `json:"command,omitempty"`
	// Dependencies are packages to install before Command runs.
	Dependencies []string `json:"dependencies,omitempty"`
	// Env holds the step's own variables, which override the job's.
	Env     map[string]string `json:"env,omitempty"`
	Secrets []string          `json:"secrets,omitempty"` // in addition to the job's
	// Timeout is zero if only the job's timeout applies.
	Timeout      time.Duration `json:"timeout,omitempty"`
	Retry        *Retry        `json:"retry,omitempty"` // within the attempt; nil means no retries
	AllowFailure bool          `json:"allow_failure,omitempty"`
	Shell        Shell         `json:"shell,omitempty"` // empty means sh

	Container *Container  `json:"container,omitempty" since:"9"` // nil means the image's defaults
	Host      *HostAccess `json:"host,omitempty" since:"9"`      // replaces the job's, unless it is nil
	// SecretEnv maps the names of variables to the names of the secrets that provide their values.
	SecretEnv map[string]string `json:"secret_env,omitempty" since:"9"`
	// Build or Plugin is set if the step has no Command.
	Build  *ImageBuild `json:"build,omitempty" since:"9"`
	Plugin *Plugin     `json:"plugin,omitempty" since:"9"`

	// Checkpoint saves the workspace, variables and outputs after the step. No other step runs at the same time.
	Checkpoint bool `json:"checkpoint,omitempty" since:"10"`

	// Runtime is set if the step has "id", "uses", "run" or expressions. With "uses" or "run", it has no Command.
	Runtime *jobspec.Step `json:"runtime,omitempty" since:"11"`
}

// When is the part of a "when" condition that is evaluated at run time.
type When struct {
	On RunOn `json:"on,omitempty"`
	// Manual requires approval once the dependencies allow the job or step to run. A manual step is approved by its
	// name.
	Manual bool `json:"manual,omitempty"`
	// Cleanup lets a step run although its job is being stopped. It is zero for a job.
	Cleanup Cleanup `json:"cleanup,omitempty,omitzero" since:"9"`
	// Except has the states with a canceled or rejected dependency in which a job's "if" is false. It is zero for a step.
	Except jobspec.States `json:"except,omitempty" since:"12" optional:"true"`
}

// RunOn selects the results of the dependencies after which a job or step runs.
type RunOn string

// The values of RunOn.
const (
	OnSuccess RunOn = ""           // all passed; the default
	OnFailure RunOn = "on_failure" // at least one failed
	Always    RunOn = "always"
	Never     RunOn = "never" // for a step that runs only because of When.Cleanup
)

// Retry selects the failures that are retried.
type Retry struct {
	Max int `json:"max,omitempty"` // attempts after the first; 0 means no retries
	// When lists failure classes. Empty means every cause except canceled, config, rejected and engine.
	When []Class `json:"when,omitempty"`
	// ExitCodes restricts ClassFailure to these exit codes. Empty means any.
	ExitCodes []int `json:"exit_codes,omitempty"`
	// Backoff is the delay before the first retry. It doubles with each further retry.
	Backoff time.Duration `json:"backoff,omitempty"`
}

// Class is a failure class.
type Class string

// The classes that a retry can name.
const (
	ClassFailure   Class = "failure"
	ClassTimeout   Class = "timeout"
	ClassOOM       Class = "oom"
	ClassImagePull Class = "image_pull"
	ClassNodeLost  Class = "node_lost"
	ClassAlways    Class = "always" // every class
)

// Concurrency limits how many jobs or builds of a group run at once in the cluster.
type Concurrency struct {
	Group string `json:"group,omitempty"`
	Limit int    `json:"limit,omitempty"` // never zero
	// CancelInProgress cancels older builds' work in the group.
	CancelInProgress bool `json:"cancel_in_progress,omitempty"`
	// PerBuild counts builds instead of jobs. It is set if "concurrency" is a top-level key.
	PerBuild bool `json:"per_build,omitempty"`
}

// Service is a container that runs beside a job and is reachable by its name.
type Service struct {
	Name  string            `json:"name,omitempty"` // a host name
	Image string            `json:"image,omitempty"`
	Env   map[string]string `json:"env,omitempty"`
	// Command replaces the image's default arguments, unless it is empty.
	Command []string `json:"command,omitempty"`
	Ready   *Ready   `json:"ready,omitempty"` // nil means ready as soon as it runs

	Container *Container  `json:"container,omitempty" since:"9"` // nil means the image's defaults
	Host      *HostAccess `json:"host,omitempty" since:"9"`      // nil means no access
	// SecretEnv maps the names of variables to the names of the secrets that provide their values.
	SecretEnv map[string]string `json:"secret_env,omitempty" since:"9"`
}

// Ready is a service's readiness check. Exactly one of Port and Command is set.
type Ready struct {
	Port    int           `json:"port,omitempty"`    // a TCP port that must accept connections
	Command []string      `json:"command,omitempty"` // must exit with 0 in the service's container
	Timeout time.Duration `json:"timeout,omitempty"` // never zero
}

// Cache describes files that are saved for later builds.
type Cache struct {
	// Key may contain ${checksum:PATH}, which the node that runs the job expands.
	Key         string      `json:"key,omitempty"`
	RestoreKeys []string    `json:"restore_keys,omitempty"` // prefixes, tried in order
	Paths       []string    `json:"paths,omitempty"`
	Policy      CachePolicy `json:"policy,omitempty"`
}

// CachePolicy selects whether a cache is restored, saved or both.
type CachePolicy string

// The values of CachePolicy.
const (
	CachePullPush CachePolicy = "" // the default
	CachePull     CachePolicy = "pull"
	CachePush     CachePolicy = "push"
)

// Artifacts describes the files that a job saves for later jobs and for download.
type Artifacts struct {
	Paths    []string      `json:"paths,omitempty"`     // globs, relative to the workspace
	Exclude  []string      `json:"exclude,omitempty"`   // globs
	When     RunOn         `json:"when,omitempty"`      // applies to Paths; reports are always saved
	ExpireIn time.Duration `json:"expire_in,omitempty"` // zero means the cluster's default
	JUnit    []string      `json:"junit,omitempty"`     // globs of JUnit reports

	// Coverage has globs of coverage reports.
	Coverage []string `json:"coverage,omitempty" since:"11" optional:"true"`
	// Named replaces all fields except the reports if the artifacts have names.
	Named []NamedArtifact `json:"named,omitempty" since:"9"`
}

// Shell selects the shell that runs a step's commands.
type Shell string

// The values of Shell.
const (
	ShellSh   Shell = ""     // sh -e
	ShellBash Shell = "bash" // bash -eo pipefail
)

// Input declares a parameter of manual and scheduled builds.
type Input struct {
	Name        string   `json:"name,omitempty"`
	Type        string   `json:"type,omitempty"` // "string", "number", "boolean" or "choice"
	Default     string   `json:"default,omitempty"`
	HasDefault  bool     `json:"has_default,omitempty"`
	Required    bool     `json:"required,omitempty"`
	Options     []string `json:"options,omitempty"`
	Description string   `json:"description,omitempty"`
}

// Schedule starts builds periodically.
type Schedule struct {
	Cron     string            `json:"cron,omitempty"`     // five fields
	Timezone string            `json:"timezone,omitempty"` // an IANA time zone; never empty
	Branch   string            `json:"branch,omitempty"`   // never empty
	Inputs   map[string]string `json:"inputs,omitempty"`
	// OnDefault is true if the file names no branch, and Branch is Options.DefaultBranch.
	OnDefault bool `json:"on_default,omitempty" since:"7" optional:"true"`
	// Pipeline is the Job.Pipeline of the jobs that the schedule starts.
	Pipeline string `json:"pipeline,omitempty" since:"9"`
	// Workflow is the path of the workflow that has the schedule. It is empty for a pipeline file.
	Workflow string `json:"workflow,omitempty" since:"11"`
}

// Resources is a job's reservation on its node. It is also its hard limit, except as Job.CPUBurst allows.
type Resources struct {
	CPU    int64 `json:"cpu,omitempty"`    // milli-CPU, never zero
	Memory int64 `json:"memory,omitempty"` // bytes, never zero
	Disk   int64 `json:"disk,omitempty"`   // bytes; zero reserves none
}

// Clone configures a job's checkout.
type Clone struct {
	// Depth is the number of commits to fetch. Zero means the full history.
	Depth      int  `json:"depth,omitempty"`
	Submodules bool `json:"submodules,omitempty"`
	LFS        bool `json:"lfs,omitempty"`
	// Skip leaves the workspace empty.
	Skip bool `json:"skip,omitempty"`
	// Merge checks out the result of merging a pull request into its base branch. It is false for other events.
	Merge bool `json:"merge,omitempty" since:"8"`
}

// NodeLoss selects what happens to a running job when its node is lost.
type NodeLoss string

// The values of NodeLoss.
const (
	NodeLossRerun NodeLoss = "rerun" // the default: run again on another node
	NodeLossFail  NodeLoss = "fail"  // do not rerun, so that it never runs twice at once
	// NodeLossResume continues on another node after the last checkpoint. The job has a step with Checkpoint.
	NodeLossResume NodeLoss = "resume"
)
