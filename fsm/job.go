package fsm

import (
	"slices"
	"time"

	"github.com/codepr/narwhal/internal/job/buildcache"
	"github.com/codepr/narwhal/internal/job/failedstart"
	"github.com/codepr/narwhal/pipeline"
)

// JobKind distinguishes plan jobs from the jobs that they create.
type JobKind string

// The job kinds.
const (
	KindPlan JobKind = "plan" // fetch the commit, read narwhal.yml, propose the jobs
	KindRun  JobKind = "run"  // run the steps
)

// PlanName is the display name of a build's plan job.
const PlanName = "plan"

// Job is the unit of placement: one node, one workspace.
type Job struct {
	ID       JobID         `json:"id"`
	Name     string        `json:"name"`
	Kind     JobKind       `json:"kind"`
	Repo     string        `json:"repo"`
	Spec     *pipeline.Job `json:"spec"`            // immutable; nil for the first plan job
	Needs    []uint32      `json:"needs,omitempty"` // Seq of the jobs it needs
	Priority int           `json:"priority,omitempty"`

	Status   Status    `json:"status"`
	Cause    Cause     `json:"cause,omitempty"`
	Message  string    `json:"message,omitempty"`
	Attempts []Attempt `json:"attempts,omitempty"` // the last one is the current one

	// CanceledBy is set when a cancellation is requested. If the job is placed, its node then stops it and reports
	// the result.
	CanceledBy string `json:"canceled_by,omitempty"`
	// CanceledAlone is true if a user canceled this job and not its build. The job then ends as canceled even if its
	// attempt passes before the node has stopped it, so that its dependents do not run.
	CanceledAlone bool `json:"canceled_alone,omitempty"`
	// Abandoned is true if a user has canceled a deployment that would otherwise wait; see AwaitsSilentNode.
	Abandoned bool `json:"abandoned,omitempty"`
	// FailedSibling is the name of the job whose failure canceled this one through fail_fast, if any.
	FailedSibling string `json:"failed_sibling,omitempty"`
	// ReplacedBy is the newer build in the same concurrency group that canceled the job, if any.
	ReplacedBy BuildID `json:"replaced_by,omitempty"`
	// RunCanceled is set if the run of the job's workflow was canceled before the job ended. The job may still run.
	RunCanceled *runCancel `json:"run_canceled,omitempty"`
	// ApprovedBy is the user who approved the held job.
	ApprovedBy string `json:"approved_by,omitempty"`
	// NeedsApprover is true if the job's environment requires an approval by one of its approvers.
	NeedsApprover bool `json:"needs_approver,omitempty"`
	// Interrupted is true if the job was held because of Build.Interrupted, or for changes from before a restore.
	Interrupted bool `json:"interrupted,omitempty"`
	// HeldPromotion is true if the job follows a deployment, and blocks its commit only because of such changes. The request
	// for its approval stays with this build, because a new one would repeat that deployment.
	HeldPromotion bool `json:"held_promotion,omitempty"`
	// Privileged is true if an attempt was placed with a restricted secret or a protected environment.
	Privileged bool `json:"privileged,omitempty"`
	// StartsOnce is true for a deployment that is not rerun after a step has started, unless its file asks for that. It
	// is set when an attempt is placed.
	StartsOnce bool `json:"starts_once,omitempty"`
	// RejectedBy is the user who rejected the held job.
	RejectedBy string `json:"rejected_by,omitempty"`
	// Comment is the latest comment on a decision about the job or one of its steps.
	Comment string `json:"comment,omitempty"`
	// Rollback is set if the job was approved, or retried within its build, as a rollback.
	Rollback *Rollback `json:"rollback,omitempty"`
	// RollbackWarning is set if the job deploys an older commit to an environment that does not require a rollback.
	RollbackWarning string `json:"rollback_warning,omitempty"`
	// Overtaken is set if a newer commit was deployed, or a rollback began, while the job ran. It is stopped, and ends with
	// this message whatever the result of its attempt is.
	Overtaken string `json:"overtaken,omitempty"`

	// Requested is the Seq of the audit event of the job's last approval or reopening, or 0.
	Requested uint64 `json:"requested,omitempty"`
	// After lists the builds that must end before a plan job starts; see earlierBuilds.
	After []BuildID `json:"after,omitempty"`

	// Downstream is the build that a trigger job has started, or 0.
	Downstream BuildID `json:"downstream,omitempty"`
	// Delayed is true if a server has delayed the start of that build. Other jobs record that in their attempts.
	Delayed bool `json:"delayed,omitempty"`
	// Checkpoints is sorted by step. When an attempt is placed, it holds those that the attempt may continue from.
	Checkpoints []Checkpoint `json:"checkpoints,omitempty"`
	// FromStep is the index of the first step to run, if the job is a retry from a checkpoint. Otherwise it is 0.
	FromStep int `json:"from_step,omitempty"`
	// Durations is set in the first job of a parallel job; see State.Durations.
	Durations *DurationRecord `json:"durations,omitempty"`

	// Sized replaces Spec.Resources if the job has automatic resources. It changes only while the job is queued.
	Sized *pipeline.Resources `json:"sized,omitempty"`
	// MemoryLimit is the limit of a job with automatic memory, and changes with Sized. If it is 0, the reservation is
	// the limit.
	MemoryLimit int64 `json:"memory_limit,omitempty"`
	// RetriedOOM is true if the job has had its one retry with more memory.
	RetriedOOM bool `json:"retried_oom,omitempty"`

	// TakenFrom is the job of an earlier build whose result was reused when only some jobs were re-run. It is
	// nil if the job was not reused. Until the logs of its attempts are sealed, they are stored under that job's ID.
	TakenFrom *JobID `json:"taken_from,omitempty"`
	// ReusedFrom is the job that supplied the result of a job with "reuse". It is nil if the job ran its steps.
	ReusedFrom *JobID `json:"reused_from,omitempty"`

	// EarlierRuns has an entry for each retry that reopened the job before its build ended; see retry_reopen_apply.go.
	EarlierRuns []earlierRun `json:"earlier_runs,omitempty"`

	// Parent is the Seq of the job that added this one to the running build, or 0 if the first plan did.
	Parent uint32 `json:"parent,omitempty"`
	// Placeholder is the Spec that a follow-up plan job had while it was blocked; see plan_follow_up_apply.go.
	Placeholder *pipeline.Job `json:"placeholder,omitempty"`
	// PlanBytes is the encoded size of the jobs that a follow-up plan job added.
	PlanBytes int `json:"plan_bytes,omitempty"`

	// Outputs, Summary and Generated come from the Outcome of the last attempt. They are set when the job ends.
	Outputs   map[string]string `json:"outputs,omitempty"`
	Summary   string            `json:"summary,omitempty"`
	Generated []byte            `json:"generated,omitempty"`
	// Commits is as in Outcome, for all runs of the job in this build that were no rollback. CommittedInRollback is true
	// if one of the others has created a commit.
	Commits             []string `json:"commits,omitempty"`
	CommittedInRollback bool     `json:"committed_in_rollback,omitempty"`
	// CheckedOut is for the last run that has passed.
	CheckedOut checkoutRecord `json:"checked_out,omitzero"`
	// LiteralOutputs and TestList are as in Outcome. TestList is set only if a parallel job has passed.
	LiteralOutputs []string `json:"literal_outputs,omitempty"`
	TestList       string   `json:"test_list,omitempty"`

	// WaitsUntil is set while a queued job waits for a server that is down. It is the time of its last try.
	WaitsUntil time.Time `json:"waits_until,omitzero"`

	NotBefore time.Time `json:"not_before,omitzero"` // earliest start of a retry
	QueuedAt  time.Time `json:"queued_at,omitzero"`
	StartedAt time.Time `json:"started_at,omitzero"`
	EndedAt   time.Time `json:"ended_at,omitzero"`

	// EndIndex is the index of the Raft log entry that ended the job. It is 0 before state version 12.
	EndIndex uint64 `json:"end_index,omitempty"`
}

// Current returns the latest attempt. ok is false if there is none, or if a retry has reopened the job since.
func (j *Job) Current() (a Attempt, ok bool) {
	if len(j.runAttempts()) == 0 {
		return Attempt{}, false
	}
	return j.Attempts[len(j.Attempts)-1], true
}

// Losses counts the attempts whose node was lost.
func (j *Job) Losses() int { return j.countEnded(CauseNodeLost) }

func (j *Job) needs(seq uint32) bool { return slices.Contains(j.Needs, seq) }

func (j *Job) countEnded(cause Cause) int {
	n := 0
	for _, a := range j.runAttempts() {
		if a.Status.Terminal() && a.Cause == cause && a.FailedStart == "" && !j.isFreeShortage(&a) {
			n++
		}
	}
	return n
}

// Attempt is one placement of a job.
type Attempt struct {
	N           int    `json:"n"` // starts at 1
	Node        NodeID `json:"node"`
	Incarnation uint64 `json:"incarnation"` // the node's incarnation at assignment
	// WorkerName is set if Node is a worker, because workers leave the state when they stop.
	WorkerName string `json:"worker_name,omitempty" since:"11"`
	Token      Token  `json:"token"`

	Status   Status       `json:"status"`
	Cause    Cause        `json:"cause,omitempty"`
	ExitCode int          `json:"exit_code,omitempty"`
	Message  string       `json:"message,omitempty"`
	Steps    []StepResult `json:"steps,omitempty"`
	LogBytes int64        `json:"log_bytes,omitempty"`
	Log      *Blob        `json:"log,omitempty"` // nil until sealed; until then the node and one replica store the log

	// LogOneCopy is Outcome.LogOneCopy. It is cleared when the whole log is sealed and has a second copy.
	LogOneCopy bool `json:"log_one_copy,omitempty"`
	// LogMissing is the number of bytes by which the sealed log, of LogBytes, is shorter than the result recorded.
	LogMissing int64 `json:"log_missing,omitempty"`
	// LogEndUnknown is set if no result recorded the length of the log, and another node has sealed it from a replica.
	LogEndUnknown bool `json:"log_end_unknown,omitempty"`
	// LogUnwritten is Outcome.LogUnwritten. No copy of the log has these bytes, and LogBytes does not count them.
	LogUnwritten int64 `json:"log_unwritten,omitempty"`

	PeakMemory int64         `json:"peak_memory,omitempty"` // bytes, across all containers; 0 if unknown
	CPUTime    time.Duration `json:"cpu_time,omitempty"`    // total of all steps
	Tests      *TestReport   `json:"tests,omitempty"`
	Coverage   *Coverage     `json:"coverage,omitempty"`
	Artifacts  *Artifacts    `json:"artifacts,omitempty"`

	Resources *pipeline.Resources `json:"resources,omitempty"` // the job's Sized when the attempt was placed
	Throttled time.Duration       `json:"throttled,omitempty"` // see Outcome.Throttled

	MemoryLimit    int64 `json:"memory_limit,omitempty"`    // the job's MemoryLimit when the attempt was placed
	MemoryShortage bool  `json:"memory_shortage,omitempty"` // see Outcome.MemoryShortage

	FailedStart failedstart.Kind `json:"failed_start,omitempty"` // see Outcome.FailedStart

	BuildCache []buildcache.ToolUsage `json:"build_cache,omitempty"`

	EnvironmentURL string `json:"environment_url,omitempty"` // see Outcome.EnvironmentURL

	// Preparing is true while it is certain that no step of a deployment can have started; see AssignJob.Preparing.
	Preparing bool `json:"preparing,omitempty"`

	Moved string `json:"moved,omitempty"` // why its node must stop it so that the job can run elsewhere

	Waiting   []string       `json:"waiting,omitempty"`   // steps that await approval; empty once the attempt has ended
	Decisions []StepDecision `json:"decisions,omitempty"` // decisions on its manual steps, oldest first

	AssignedAt time.Time `json:"assigned_at"`
	StartedAt  time.Time `json:"started_at,omitzero"`
	EndedAt    time.Time `json:"ended_at,omitzero"`
	EndIndex   uint64    `json:"end_index,omitempty"` // see Job.EndIndex
}

// Ref returns the reference that identifies attempt a in reports and records.
func (j *Job) Ref(a Attempt) AttemptRef { return AttemptRef{Job: j.ID, N: a.N, Token: a.Token} }

// AttemptRef identifies an attempt. The token distinguishes it from any other attempt with the same number.
type AttemptRef struct {
	Job   JobID `json:"job"`
	N     int   `json:"n"`
	Token Token `json:"token"`
}

// String returns a form such as "42.1#2", which is attempt 2 of job 42.1.
func (r AttemptRef) String() string { return attemptName(r.Job, r.N) }

// StepDecision approves or rejects all steps with one name, for one attempt.
type StepDecision struct {
	Step    string    `json:"step"`
	Approve bool      `json:"approve"`
	By      string    `json:"by"`
	At      time.Time `json:"at"`
}

// StepResult is the result of a step.
type StepResult struct {
	Name      string    `json:"name"`
	Status    Status    `json:"status"`
	Cause     Cause     `json:"cause,omitempty"`
	ExitCode  int       `json:"exit_code"`
	StartedAt time.Time `json:"started_at,omitzero"`
	EndedAt   time.Time `json:"ended_at,omitzero"`

	Tries      int           `json:"tries,omitempty"`       // number of runs; 0 if it ran at most once
	Allowed    bool          `json:"allowed,omitempty"`     // it failed with allow_failure, so the job continued
	PeakMemory int64         `json:"peak_memory,omitempty"` // bytes, of its largest process; 0 if not above the supervisor's own peak
	CPUTime    time.Duration `json:"cpu_time,omitempty"`    // user and system time of all reaped processes

	// Title is the masked command of an unnamed step. It is set only in jobs that have secrets.
	Title string `json:"title,omitempty" since:"6" optional:"true"`
	// Restored is true if the step did not run in this attempt, and its result comes from a checkpoint.
	Restored bool `json:"restored,omitempty" since:"10"`
}
