// Package supervise runs the steps of a job. The supervisor is either the first process of the job's container
// (Main, Await), or part of narwhal's own process for the process executor (Run). Steps that have their own image
// run in step containers (StepContainer), which the wire formats call "satellites".
//
// The package orders the steps, and starts, times out, retries, stops and cleans up each one. It installs
// dependencies, restores and saves archives, and writes the journal, from which a restarted node learns what
// happened. It does not decide where a job runs, what its environment is, or how its result is used.
//
// Invariant: the journal of a finished run ends with a record that holds the outcome. By then, every process that
// the steps left in their sessions has been killed. A secret's value appears in the environment of the steps that
// name it, and in nothing that this package writes, except where a step has put it into an archive or a checkpoint.
//
// Start reading at Run.
package supervise

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/buildcache"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/job/views"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/steps"
	"github.com/codepr/narwhal/pipeline"
)

// Task is the supervisor's description of a job. It is passed as JSON.
type Task struct {
	Dir   string   `json:"dir"` // the workspace; it must exist
	Env   []string `json:"env"` // KEY=VALUE, for every step; later entries win
	Steps []Step   `json:"steps"`
	// Workflow is set for a job of a workflow. Its program runs instead of Steps, which have only names.
	Workflow *steps.Job `json:"workflow,omitempty"`
	// Runtime is set instead for a job of narwhal.yml that has actions or expressions.
	Runtime *steps.Job `json:"runtime,omitempty"`
	// Timeout limits the total time of all steps. 0 means no limit.
	Timeout time.Duration `json:"timeout,omitempty"`
	// Grace is the time between SIGTERM and SIGKILL when a step is stopped. 0 means DefaultGrace.
	Grace time.Duration `json:"grace,omitempty"`
	// CleanupTimeout limits the cleanup steps, from the cancellation or timeout. 0 means pipeline.CleanupTimeout.
	CleanupTimeout time.Duration `json:"cleanup_timeout,omitempty"`
	// Cancel is RequestCancel for a supervisor in this process. It receives the grace period, and may be nil.
	Cancel <-chan time.Duration `json:"-"`
	// LastWords is how long background processes may keep writing output after the last step. 0 means 200 ms.
	LastWords time.Duration `json:"-"`
	// Shell runs the steps that do not choose a shell. It is looked up in the PATH of Env. Empty means "sh".
	Shell string `json:"shell,omitempty"`
	// Prelude is shell code that each step's shell runs before the step's commands. It is not shown in the log.
	// It must end in "; " or a line feed.
	Prelude string `json:"prelude,omitempty"`
	// Where describes the place where the steps run, for messages, such as "image alpine".
	Where string `json:"where,omitempty"`
	// Install allows installing the steps' dependencies. Otherwise they must already be in PATH.
	Install bool `json:"install,omitempty"`
	// LogLimit is the maximum log size in bytes. 0 means joblog.DefaultLimit.
	LogLimit int64 `json:"log_limit,omitempty"`
	// Nice is added to this process's nice value for the steps, and OOMScore is their oom_score_adj. Each is skipped
	// if the change is not permitted.
	Nice     int `json:"nice,omitempty"`
	OOMScore int `json:"oom_score,omitempty"`
	// MemoryLimit is the job's memory limit as text for messages, such as "256 MiB". If it is set, the supervisor
	// detects OOM kills. The executor enforces the limit.
	MemoryLimit string `json:"memory_limit,omitempty"`
	MemoryBytes int64  `json:"memory_bytes,omitempty"` // MemoryLimit in bytes
	// Memory returns the job's peak memory use in bytes and its number of OOM kills. If it is nil, they are read
	// from the container's own cgroup.
	Memory func() (peak int64, kills int) `json:"-"`
	// Members returns the PIDs in the job's cgroup, if it has one. It replaces the search for processes by Marks.
	Members func() []int `json:"-"`
	// DiskLimit is the workspace's size limit as text for messages. The job is stopped if Dir exceeds it.
	DiskLimit string `json:"disk_limit,omitempty"`
	DiskBytes int64  `json:"disk_bytes,omitempty"` // DiskLimit in bytes; 0 means no limit
	// Open makes the directories in Dir writable for all users when the job ends. It is needed if narwhal does not
	// run as root, because narwhal could otherwise not delete files that the container's user created.
	Open bool `json:"open,omitempty"`
	// User has the form of an image's USER. If it is set, the supervisor starts as root and switches to that user
	// before it restores archives. HOME becomes the user's home, unless Env has it or KeepHome is set.
	User     string `json:"user,omitempty"`
	KeepHome bool   `json:"keep_home,omitempty"`
	// Chown makes the job's user the owner of Dir at the start. Before a step that runs as a different user, the
	// owner is changed to that user.
	Chown bool `json:"chown,omitempty"`
	// Marks are entries of Env whose combination is unique to this job. They identify processes that left their
	// session. If it is empty, no such processes are searched for.
	Marks []string `json:"marks,omitempty"`
	// SecretValues maps secret names to values. It is never written to the spec file: Begin sends it to Await.
	SecretValues map[string]string `json:"-"`
	// MaskKey is the public key for which the values of ::add-mask:: are encrypted. It is empty if the node needs none.
	MaskKey []byte `json:"mask_key,omitempty"`
	// Credentials lists the tokens that the supervisor requests from its node. It may be nil.
	Credentials *credential.Spec `json:"credentials,omitempty"`
	// ForgeToken is true if the supervisor requests a token for the forge too.
	ForgeToken bool `json:"forge_token,omitempty"`
	// Job is the job's ID for messages, in the form that CLI commands accept.
	Job string `json:"job,omitempty"`
	// Desk receives decisions on manual steps from within this process, in addition to the control socket. It may be
	// nil.
	Desk *Approvals `json:"-"`
	// SocketDir is the directory for ControlSocket and the step containers' sockets. All of the job's containers
	// share it. If it is empty, there are no sockets.
	SocketDir string `json:"socket_dir,omitempty"`
	// Engine is set if the job has a private Docker engine. The supervisor then serves its socket in SocketDir.
	Engine bool `json:"engine,omitempty"`
	// Views, if not nil, lets the job restore large caches without unpacking them.
	Views *views.Offer `json:"views,omitempty"`
	// Lease is the path of the node's lease file. It is set only for a job that must not run twice at the same time.
	// When the lease expires, the job is stopped within FenceGrace.
	Lease      string        `json:"lease,omitempty"`
	FenceGrace time.Duration `json:"fence_grace,omitempty"`
	// Generate is the path in Dir of a pipeline file that the steps write. It becomes part of the outcome.
	Generate string `json:"generate,omitempty"`
	// Services must accept connections before the first step starts.
	Services []Service `json:"services,omitempty"`
	// Restore lists the archives to unpack, in order, before the first step.
	Restore []Restore `json:"restore,omitempty"`
	// Resume, if not nil, restores a checkpoint instead of running the steps that it covers.
	Resume *Resume `json:"resume,omitempty"`
	// CheckpointLimit is the maximum size of a checkpoint's file in bytes. 0 means no limit.
	CheckpointLimit int64 `json:"checkpoint_limit,omitempty"`
	// Caches are packed if all steps pass.
	Caches    []Cache    `json:"caches,omitempty"`
	Artifacts *Artifacts `json:"artifacts,omitempty"`
	// DetectReports also saves the reports that the steps write, for each kind that Artifacts does not list.
	DetectReports bool `json:"detect_reports,omitempty"`
	// BuildCache is nil unless the job's tools use the cluster as their remote cache.
	BuildCache *buildcache.Spec `json:"build_cache,omitempty"`
	// CacheLimit is the maximum size of a cache archive in bytes. ArtifactsLimit is the same for the artifacts
	// archive and for the test reports archive. 0 means no limit.
	CacheLimit     int64 `json:"cache_limit,omitempty"`
	ArtifactsLimit int64 `json:"artifacts_limit,omitempty"`
}

// Step is a list of commands that run in one shell.
type Step struct {
	Name         string   `json:"name"`
	Command      []string `json:"command"` // shell commands, run in order
	Dependencies []string `json:"dependencies,omitempty"`
	Env          []string `json:"env,omitempty"` // overrides Task.Env
	// Secrets names the secrets that are added to the step's environment. They override all other variables.
	Secrets []string `json:"secrets,omitempty"`
	// SecretEnv and SecretJSON add further variables from secrets, by variable name.
	SecretEnv  map[string]string                `json:"secret_env,omitempty"`
	SecretJSON map[string]pipeline.JSONTemplate `json:"secret_json,omitempty"`
	// Plugin, if not nil, runs instead of Command.
	Plugin *Plugin `json:"plugin,omitempty"`
	// Cleanup lets the step run, or keep running, after the job is canceled or has timed out.
	Cleanup pipeline.Cleanup `json:"cleanup,omitzero"`
	// NoExports withholds the variables that earlier steps wrote to $NARWHAL_ENV. It is set if the step has
	// credentials that other steps must not reach through a variable such as LD_PRELOAD or HTTPS_PROXY.
	NoExports bool `json:"no_exports,omitempty"`
	// Checkpoint packs CheckpointFile after the step, unless the job has failed. No step may run in parallel with it.
	Checkpoint bool `json:"checkpoint,omitempty"`
	// InstallOnly installs Dependencies and does not run Command. The supervisor sets it for a restored step.
	InstallOnly bool `json:"install_only,omitempty"`
	// Timeout limits each try. 0 means no limit.
	Timeout time.Duration `json:"timeout,omitempty"`
	// Parallel makes the step wait only for Needs, instead of all earlier steps. Needs are indexes into Task.Steps,
	// each smaller than the step's own.
	Parallel bool           `json:"parallel,omitempty"`
	Needs    []int          `json:"needs,omitempty"`
	On       pipeline.RunOn `json:"on,omitempty"`
	// Manual makes the step wait for a Decision before it starts. The wait does not count toward the step's timeout.
	// Lock is the HashKey of the key that an approval must carry. If it is empty, no key is needed.
	Manual bool   `json:"manual,omitempty"`
	Lock   string `json:"lock,omitempty"`
	// Skip, if not empty, is the reason why the step is skipped.
	Skip string `json:"skip,omitempty"`
	// Missing, if not nil, is the error that the step ends with when it is reached, because it cannot run.
	Missing *Missing `json:"missing,omitempty"`
	// Retry is the retry policy. It may name the classes failure, timeout and oom. nil means no retries.
	Retry *pipeline.Retry `json:"retry,omitempty"`
	// AllowFailure lets later steps continue as if this step had passed.
	AllowFailure bool           `json:"allow_failure,omitempty"`
	Shell        pipeline.Shell `json:"shell,omitempty"`
	// Satellite is the name of the step container in which the step runs, as passed to StepContainer. If it is
	// empty, the step runs in the job's container.
	Satellite string `json:"satellite,omitempty"`
	// User, if set, makes the supervisor serve Satellite itself, from a process of that user in the job's container.
	User string `json:"user,omitempty"`
	// Workdir is the directory in which the step starts. It is absolute, or relative to Task.Dir.
	Workdir string `json:"workdir,omitempty"`
	// Entrypoint, if set, is a program with arguments that receives the command line of the step's shell.
	Entrypoint []string `json:"entrypoint,omitempty"`
	// Build is set for a step that builds an image. It has no Command, and its step container is a BuilderContainer.
	Build *ImageBuild `json:"build,omitempty"`
	// Runtime has the step's ID and expressions. With an action or a script, the step has no Command.
	Runtime *jobspec.Step `json:"runtime,omitempty"`
	// Where describes the step container for messages. It defaults to Task.Where.
	Where string `json:"where,omitempty"`
}

// Missing explains why a step's container does not exist.
type Missing struct {
	Cause   fsm.Cause `json:"cause,omitempty"` // image_pull or config
	Message string    `json:"message"`
}

// Service is a server, such as a database, that runs alongside the job.
type Service struct {
	Name    string        `json:"name"`              // host name
	Port    int           `json:"port"`              // TCP port that accepts connections once the service is ready
	Timeout time.Duration `json:"timeout,omitempty"` // 0 means DefaultReadyTimeout
}

// DefaultReadyTimeout is the default time that a service has to become ready.
const DefaultReadyTimeout = time.Minute

// DefaultGrace is the default time between SIGTERM and SIGKILL when a step is stopped.
const DefaultGrace = 10 * time.Second

// Names of the files and directories in an attempt's directory.
const (
	SpecFile    = "spec.json"
	LogFile     = "log"
	JournalFile = "journal"
	SecretsFile = "secrets" // from older releases: a JSON object; truncated before the first step
	InDir       = "in"      // archives to restore
	OutDir      = "out"     // saved archives; they appear only when complete
	SocketsDir  = "sock"    // the usual SocketDir
)

// WriteSpec writes t to SpecFile in dir, where Main and Await read it.
func WriteSpec(dir string, t Task) error {
	data, err := json.Marshal(t)
	if err != nil {
		return fmt.Errorf("write spec: %w", err)
	}
	// The file is world-readable, because the container may run as any user. The parent directory keeps other users
	// of the host out.
	path := filepath.Join(dir, SpecFile)
	if err := errors.Join(os.WriteFile(path, data, 0o644), os.Chmod(path, 0o644)); err != nil { // Chmod overrides the umask
		return fmt.Errorf("write spec: %w", err)
	}
	return nil
}

func readSpec(dir string) (Task, error) {
	var t Task
	data, err := os.ReadFile(filepath.Join(dir, SpecFile))
	if err != nil {
		return t, fmt.Errorf("read spec: %w", err)
	}
	if err := json.Unmarshal(data, &t); err != nil {
		return t, fmt.Errorf("read spec: %w", err)
	}
	return t, nil
}

// runtime returns Workflow or Runtime, or nil.
func (t *Task) runtime() *steps.Job { return cmp.Or(t.Workflow, t.Runtime) }

// root returns the directory with all files that the job has on the node's disk.
func (t *Task) root() string {
	if t.Workflow != nil && t.Workflow.Root != "" {
		return t.Workflow.Root
	}
	return t.Dir
}

func (t *Task) grace() time.Duration {
	if t.Grace > 0 {
		return t.Grace
	}
	return DefaultGrace
}

func (t *Task) where() string {
	if t.Where != "" {
		return t.Where
	}
	return "this host"
}
