package fsm

import (
	"time"

	"github.com/codepr/narwhal/internal/job/buildcache"
	"github.com/codepr/narwhal/internal/job/failedstart"
	"github.com/codepr/narwhal/pipeline"
)

// Outcome describes how an attempt ended.
type Outcome struct {
	Status   Status       `json:"status"` // terminal
	Cause    Cause        `json:"cause,omitempty"`
	ExitCode int          `json:"exit_code,omitempty"`
	Message  string       `json:"message,omitempty"`
	Steps    []StepResult `json:"steps,omitempty"`
	LogBytes int64        `json:"log_bytes,omitempty"`

	PeakMemory int64         `json:"peak_memory,omitempty"` // bytes, across all containers; 0 if unknown
	CPUTime    time.Duration `json:"cpu_time,omitempty"`    // total of all steps
	Tests      *TestReport   `json:"tests,omitempty"`
	Artifacts  *Artifacts    `json:"artifacts,omitempty"`

	// DeletedArtifacts holds the IDs of the artifacts of other jobs that a workflow's job has deleted or overwritten.
	DeletedArtifacts []uint64 `json:"deleted_artifacts,omitempty" since:"11"`
	// Commits holds the last commits that the steps have created in their checkouts.
	Commits []string `json:"commits,omitempty" since:"12" optional:"true"`
	// CheckedOut is the commit of the checkout steps that name the build's own branch or tag, "several" or "refused".
	CheckedOut string `json:"checked_out,omitempty" since:"12" optional:"true"`

	Coverage   *Coverage              `json:"coverage,omitempty" since:"11" optional:"true"`
	BuildCache []buildcache.ToolUsage `json:"build_cache,omitempty" since:"11" optional:"true"`

	// LogOneCopy is set if the node could not store the end of the log on a second node, although it should have.
	LogOneCopy bool `json:"log_one_copy,omitempty" since:"11" optional:"true"`
	// LogUnwritten is the number of bytes that a full disk kept out of the log, and that the log does not mention.
	LogUnwritten int64 `json:"log_unwritten,omitempty" since:"11" optional:"true"`

	// Unstarted is set for a job with an environment if its node knows that no step has started or can still start.
	Unstarted bool `json:"unstarted,omitempty" since:"12" optional:"true"`
	// FailedStart is set if the attempt has errored before any process of the job ran, and another one may succeed.
	FailedStart failedstart.Kind `json:"failed_start,omitempty" since:"12" optional:"true"`
	// MemoryShortage means that the kernel killed a process while the job was below its memory limit. It counts only
	// with CauseNodeLost.
	MemoryShortage bool `json:"memory_shortage,omitempty" since:"12" optional:"true"`

	// Throttled is how long the CPU limit delayed the job's processes, summed over all cores.
	Throttled time.Duration `json:"throttled,omitempty" since:"10" optional:"true"`

	// Outputs and Summary are the contents of the steps' $NARWHAL_OUTPUT and $NARWHAL_SUMMARY, with secrets masked.
	Outputs map[string]string `json:"outputs,omitempty" since:"9" optional:"true"`
	Summary string            `json:"summary,omitempty" since:"9" optional:"true"`
	// LiteralOutputs names the outputs in which a step has written "***" itself. In any other output, including those
	// from older nodes, "***" replaces a secret.
	LiteralOutputs []string `json:"literal_outputs,omitempty" since:"11" optional:"true"`
	// EnvironmentURL is the evaluated environment.url of a workflow's job.
	EnvironmentURL string `json:"environment_url,omitempty" since:"11" optional:"true"`
	// TestList is a digest of the names that `narwhal split` has divided, or empty.
	TestList string `json:"test_list,omitempty" since:"11" optional:"true"`
	// Generated is the pipeline file that a job with "generate" wrote; see pipeline.PackGenerated.
	Generated []byte `json:"generated,omitempty" since:"9"`
	// Checkpoints repeats the attempt's checkpoints, because their own reports may be lost or arrive later.
	Checkpoints []Checkpoint `json:"checkpoints,omitempty" since:"10"`
	// Durations holds the test durations of a parallel job. They are stored in its repository, not in the attempt.
	Durations DurationTable `json:"durations,omitempty" since:"9" optional:"true"`
	// Reuse is set if the job has "reuse" and its node could identify all its inputs.
	Reuse *ReuseReport `json:"reuse,omitempty" since:"10"`

	// Plan is the result of a plan job: the build's jobs. It is set only if Status is Passed.
	Plan *pipeline.Pipeline `json:"plan,omitempty"`
	// Packed replaces Plan in the Raft log if the plan is large; see pipeline.Pack. DecodeEntry unpacks it into
	// Plan.
	Packed []byte `json:"packed,omitempty"`
	// Warnings are the lint warnings of a packed plan. They are stored outside Packed, so that the leader can drop
	// them for older nodes. For a job that runs steps, they are messages about lost data, which its build shows.
	Warnings pipeline.Errors `json:"warnings,omitempty" since:"6" optional:"true"`
	// Text is the commit's message and author. A plan job sets it if the push did not include them.
	Text *CommitText `json:"text,omitempty" since:"2"`
	// Payload replaces Commit.Payload. A plan job sets it to add facts from git, or empties it if nothing reads it.
	Payload *[]byte `json:"payload,omitzero" since:"12" optional:"true"`

	// Ref is the remote's response, if the plan job had to check the build's ref.
	Ref *RefCheck `json:"ref,omitempty" since:"6" optional:"true"`
	// Verification is set by a plan job that had to verify the build's commit.
	Verification *RefVerification `json:"verification,omitempty" since:"8" optional:"true"`
	// History is set by a plan job; see Build.History.
	History *CommitHistory `json:"history,omitempty" since:"11" optional:"true"`
	// Merge is the merge commit that a plan job created, if the pipeline has clone.merge.
	Merge Merge `json:"merge,omitzero" since:"8"`
	// SentByJob is true if a plan has started no workflow, because the token of a job has caused the build's event.
	SentByJob bool `json:"sent_by_job,omitempty" since:"12" optional:"true"`
	// SkipMarker is the marker, such as "[skip ci]", that a plan job found in the commit message.
	SkipMarker string `json:"skip_marker,omitempty" since:"6" optional:"true"`
	// NoPipeline is true if a plan job failed because the commit has no pipeline file. It is also true for a plan
	// without jobs, because the build starts none of the commit's workflows.
	NoPipeline bool `json:"no_pipeline,omitempty" since:"6" optional:"true"`
	// Schedules is set if the plan job of a scheduled build has read the pipeline file but could not plan it, for
	// example because the file no longer declares the schedule's inputs. It lists the file's schedules.
	Schedules *[]pipeline.Schedule `json:"schedules,omitzero" since:"11" optional:"true"`
	// Permanent marks an infrastructure error that would recur, such as an image that the
	// registry does not have. With CauseEngine, it would recur on the same node.
	Permanent bool `json:"permanent,omitempty" since:"6" optional:"true"`
}

// CommitText is the message and author of a commit.
type CommitText struct {
	Message string `json:"message,omitempty"` // first line only
	Author  string `json:"author,omitempty"`
}
