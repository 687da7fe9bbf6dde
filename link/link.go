// Package link implements the RPC stream between a node and its leader: the messages, the node's end (Client) and
// the leader's end (Server). It defines only the wire format. Package sched decides what a node should run, and
// package runner runs it.
//
// The stream is level-triggered, like a kubelet's. The leader sends the full set of attempts that the node should be
// running. The node sends its capacity, the attempts that it is running, and reports, which it repeats until they
// are acknowledged. After a stream breaks, the node reconnects and starts with a Hello that contains its full state,
// so neither side needs to remember the old stream.
//
// Start reading at the messages, Up and Down, and then at Handler and Session, which implement the two ends of a
// stream.
package link

import (
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// Up is a message from a node to the leader. Hello is set only in the first message of a stream.
type Up struct {
	Hello   *Hello   `json:"hello,omitempty"`
	Beat    *Beat    `json:"beat,omitempty"`
	Reports []Report `json:"reports,omitempty"`
}

// Hello identifies the node and lists its attempts.
type Hello struct {
	Node fsm.Node         `json:"node"` // ID, name, incarnation, capacity, labels, executor, version
	Runs []fsm.AttemptRef `json:"runs"` // attempts in the node's ledger whose end has not been acknowledged
	Have []string         `json:"have"` // repositories that the node has a mirror of

	Images   []string `json:"images,omitempty"` // the node's local images, as its container engine names them
	DiskFull bool     `json:"disk_full,omitempty"`
	Problem  string   `json:"problem,omitempty"` // as in Load
	NoExec   bool     `json:"no_exec,omitempty"` // as in Load

	// Lost is the node's own loss timeout, which it uses if the leader grants none. FenceGrace is the longest time
	// between SIGTERM and SIGKILL when its lease expires. Both are 0 if the node is too old to accept Down.Lost.
	Lost       time.Duration `json:"lost,omitempty"`
	FenceGrace time.Duration `json:"fence_grace,omitempty"`

	// StateVersion is the node's fsm.StateVersion. It is 0 before version 7.
	StateVersion uint `json:"state_version,omitempty"`
}

// Beat is the heartbeat that renews a node's lease, sent every two seconds by default. The leader responds with the
// same Seq, so that the node can compute the start of its lease on its own clock.
type Beat struct {
	Seq  uint64   `json:"seq"`
	Load Load     `json:"load"`
	Have []string `json:"have,omitempty"` // as in Hello; set only if changed since the last message

	Images []string `json:"images,omitempty"` // as in Hello; set only if changed since the last message
}

// Load is a node's measured usage, for display and metrics. Placement uses reservations instead.
type Load struct {
	CPU     float64 `json:"cpu"`    // used cores
	Memory  int64   `json:"memory"` // used bytes
	Disk    int64   `json:"disk"`   // free bytes in the data directory
	Running int     `json:"running"`
	// DiskFull is true if the node cannot accept jobs until it has freed disk space.
	DiskFull bool `json:"disk_full,omitempty"`
	// Problem is the error of the host's probe, if any. DiskFull is then set too, for a leader of an earlier release.
	Problem string `json:"problem,omitempty"`
	// NoExec is true if the data directory is mounted with noexec, so that a job cannot run a program in its workspace.
	NoExec bool `json:"no_exec,omitempty"`
}

// Report is a status update for one attempt. ID orders the reports of one incarnation of a node. A report is resent
// on each new stream until the leader acknowledges it.
type Report struct {
	ID      uint64         `json:"id"`
	Ref     fsm.AttemptRef `json:"ref"`
	Started bool           `json:"started,omitempty"`
	Waiting []string       `json:"waiting,omitempty"` // with Started: the steps that await approval
	Outcome *fsm.Outcome   `json:"outcome,omitempty"` // set when the attempt has ended

	Checkpoint *fsm.Checkpoint `json:"checkpoint,omitempty"` // set when the attempt has stored a checkpoint

	// Ready replaces Started before the first step of a deployment, which waits for the acknowledgement.
	Ready bool `json:"ready,omitempty"`
}

// Down is a message from the leader to a node.
type Down struct {
	Beat uint64 `json:"beat,omitempty"` // Seq of the last Beat received
	// Silent accompanies Beat. It lists the nodes that have missed heartbeats and how long each has been silent, so
	// that the next leader can continue their timeouts.
	Silent map[fsm.NodeID]time.Duration `json:"silent,omitempty"`
	// Lost and Interval accompany Beat. The node's lease lasts 80% of Lost, and it sends a heartbeat at least once per
	// Interval. Both are 0 if the leader is too old to send them.
	Lost     time.Duration `json:"lost,omitempty"`
	Interval time.Duration `json:"interval,omitempty"`

	Acks    []Ack   `json:"acks,omitempty"`
	Desired *Wanted `json:"desired,omitempty"`
	// Reserved confirms that the leader enforces the hello's Node.ReservedFor. Until then, such a node reports DiskFull.
	Reserved bool `json:"reserved,omitempty"`
	// Refused ends the stream with a reason, such as a node that has been removed.
	Refused string `json:"refused,omitempty"`
}

// Ack acknowledges a Report. Stale is true if the attempt has been superseded. The node must then stop its
// containers and discard its result.
type Ack struct {
	ID    uint64 `json:"id"`
	Stale bool   `json:"stale,omitempty"`
}

// Wanted is the full set of attempts that the node should be running, as of the state at Index. A running attempt
// that is not in the set has been superseded.
type Wanted struct {
	Epoch    uint64       `json:"epoch,omitempty"` // 0 if the leader is too old to send it
	Index    uint64       `json:"index"`
	Attempts []Assignment `json:"attempts"`
}

// Assignment is one attempt that a node should be running. Work is set only the first time the attempt is sent on a
// stream.
type Assignment struct {
	Ref    fsm.AttemptRef `json:"ref"`
	Cancel bool           `json:"cancel,omitempty"` // stop it and report Canceled
	// Decisions lists all approvals and rejections of the attempt's manual steps.
	Decisions []fsm.StepDecision `json:"decisions,omitempty"`
	Work      *Work              `json:"work,omitempty"`
}

// Work is everything that a node needs to run an attempt.
type Work struct {
	Kind   fsm.JobKind   `json:"kind"`
	Name   string        `json:"name"`
	Commit fsm.Commit    `json:"commit"`
	Spec   *pipeline.Job `json:"spec,omitempty"` // nil for a plan job

	Inputs map[string]string `json:"inputs,omitempty"` // the build's inputs, for a plan job
	// DefaultBranch is the repository's default branch, for a plan job. It is empty if it is not known.
	DefaultBranch string `json:"default_branch,omitempty"`
	// Build describes the job's build, for its variables.
	Build BuildInfo `json:"build,omitzero"`
	// Access holds the repository's encrypted credentials for Commit.CloneURL, if it has any.
	Access *fsm.CloneAccess `json:"access,omitempty"`
	// RepoID identifies the repository of a pushed commit, because its name can pass to another repository.
	RepoID fsm.RepoID `json:"repo_id,omitempty"`
	// GitPeers lists other nodes that probably have a mirror of the repository, best first.
	GitPeers []fsm.NodeID `json:"git_peers,omitempty"`
	// Includes lists the repositories whose files the pipeline may include, for a plan job.
	Includes []IncludeRepo `json:"includes,omitempty"`
	// Merge is the build's merge commit, for a job with clone.merge and for a follow-up plan job.
	Merge fsm.Merge `json:"merge,omitzero"`
	// FollowUp is set for a plan job that adds jobs to a running build.
	FollowUp *pipeline.FollowUp `json:"follow_up,omitempty"`
	// OtherBases lists commits that a plan job compares Commit with, besides Commit.Before.
	OtherBases []string `json:"other_bases,omitempty"`
	// BaseBranch is the branch that a plan job compares a new branch with.
	BaseBranch string `json:"base_branch,omitempty"`
	// BaseRepair is the last commit that has ended a failure on BaseBranch. A branch without it is also compared with it.
	BaseRepair string `json:"base_repair,omitempty"`
	// BaseHead is the last planned push of the default branch, or empty. It is set only for the push of another branch.
	BaseHead string `json:"base_head,omitempty"`
	// BaseDeployed has the entries of Deployed for the jobs that the default branch has deployed last. It is set only for
	// the push of another branch.
	BaseDeployed map[string]string `json:"base_deployed,omitempty"`
	// Pending is the pipeline.Facts.Pending of a plan job.
	Pending map[string]pipeline.Changes `json:"pending,omitempty"`
	// MayWait is true if the job waits when this attempt reports an outage.
	MayWait bool `json:"may_wait,omitempty"`
	// OutageTries is the number of earlier attempts that have found a server down.
	OutageTries int `json:"outage_tries,omitempty"`
	// CheckRef asks a plan job to look up the head of Commit.Ref on the remote.
	CheckRef bool `json:"check_ref,omitempty"`
	// VerifyRef asks a plan job to verify the commit with the remote; see fsm.Verification.
	VerifyRef bool `json:"verify_ref,omitempty"`
	// FindDefaultBranch asks a plan job for fsm.RefVerification.DefaultBranch.
	FindDefaultBranch bool `json:"find_default_branch,omitempty"`
	// Deployed maps each environment of the repository to its current commit, or to "". It is set for a first plan job.
	// It also has the commit of each job, under the name of the environment, a newline and the name of the job.
	Deployed map[string]string `json:"deployed,omitempty"`
	// Environments tells a plan job that all nodes support environments.
	Environments bool `json:"environments,omitempty"`
	// StateVersion is the cluster's state version, for a plan job, a deployment or a job with actions. It is 0 if the
	// leader's release predates version 9.
	// From version 12, a job with actions has it too.
	StateVersion uint `json:"state_version,omitempty"`
	// Refusal, if set, is the rule that forbids the job to run. The node reports it as the attempt's outcome.
	Refusal string `json:"refusal,omitempty"`
	// Reservation is the entry of the node's ReservedFor that admits the job. A reserved node starts no job without one.
	Reservation string `json:"reservation,omitempty"`
	// Engine gives the job a private Docker engine. A container with Host.Docker keeps the host's engine.
	Engine bool `json:"engine,omitempty"`
	// UnreservedMemory is the part of Spec.Resources.Memory, the job's limit, that is not reserved for it.
	UnreservedMemory int64 `json:"unreserved_memory,omitempty"`
	// NewestBuild is the highest build ID at the time of the assignment. A git fetch that starts after the
	// assignment covers all builds up to this ID, so the node does not need one fetch for each queued build.
	NewestBuild fsm.BuildID `json:"newest_build,omitempty"`
	// Secrets holds the secrets that Spec references, encrypted with the cluster key. Secrets that do not exist are
	// omitted.
	Secrets map[string][]byte `json:"secrets,omitempty"`
	// VaultSecrets names the secrets that the node requests from the leader before it starts the job.
	VaultSecrets []string `json:"vault_secrets,omitempty"`
	// ForgeToken is true if the job requests a token for its forge from the leader.
	ForgeToken bool `json:"forge_token,omitempty"`
	// RegistryToken says which entry of Secrets or Registries the job's logins to the forge's registry use, if any.
	RegistryToken grant.TokenSource `json:"registry_token,omitempty"`
	// Notices holds lines for the job's log that explain what it runs without.
	Notices []string `json:"notices,omitempty"`
	// PluginSecrets names the Secrets that are restricted to plugin images. Only the plugin steps that name them may
	// receive them.
	PluginSecrets []string `json:"plugin_secrets,omitempty"`
	// WithheldSecrets names the secrets that do not become variables of such a step, by its index.
	WithheldSecrets map[int][]string `json:"withheld_secrets,omitempty"`
	// PluginVariables names the Variables that those plugin steps receive.
	PluginVariables []string `json:"plugin_variables,omitempty"`
	// Registries holds the encrypted credentials for the images of Spec and Prefetch, by registry host.
	Registries map[string][]byte `json:"registries,omitempty"`
	// Prefetch lists images of the build's later jobs, which the node pulls while this job runs.
	Prefetch []string `json:"prefetch,omitempty"`
	// Artifacts holds the artifacts of the job's dependencies, by job name.
	Artifacts map[string]fsm.Artifacts `json:"artifacts,omitempty"`
	// ArtifactNames holds the names that the job has selected from an entry of Artifacts. Without any, it gets all files.
	ArtifactNames map[string][]string `json:"artifact_names,omitempty"`
	// Durations is the table by which a parallel job divides its tests.
	Durations fsm.DurationTable `json:"durations,omitempty"`
	// Checkpoints are those that the attempt may continue from, sorted by step. It uses the last one that is available.
	Checkpoints []fsm.Checkpoint `json:"checkpoints,omitempty"`
	// FromStep is the job's fsm.Job.FromStep. If it is not 0, the attempt must not run without a checkpoint.
	FromStep int `json:"from_step,omitempty"`
	// Scopes lists the cache scopes that the job may read. It writes to the first.
	Scopes []string `json:"scopes,omitempty"`
	// ResultScopes is like Scopes, for the results of a job with "reuse". If it is empty, the job runs and stores none.
	ResultScopes []string `json:"result_scopes,omitempty"`
	// PackageScope identifies the jobs that may share an image with installed packages. An older leader sends none.
	PackageScope string `json:"package_scope,omitempty"`
	// MustRun forbids the job to reuse a result, because it is a retry. It still stores its own.
	MustRun bool `json:"must_run,omitempty"`

	// Workflow is set for a plan job, and for a job whose Spec has a StepRuntime.
	Workflow *jobspec.Assignment `json:"workflow,omitempty"`

	// DetectReports makes the node search for the reports that Spec does not list, and for tests in the log.
	DetectReports bool `json:"detect_reports,omitempty"`

	// The settings of the repository. If one is zero, the node's flag or the default applies.
	Variables     map[string]string `json:"variables,omitempty"`      // the pipeline's env overrides them
	CABundle      string            `json:"ca_bundle,omitempty"`      // PEM certificates that git and the job also trust
	Protocols     []string          `json:"protocols,omitempty"`      // that git may fetch with
	DefaultImage  string            `json:"default_image,omitempty"`  // for a plan job
	DefaultCPU    int64             `json:"default_cpu,omitempty"`    // for a plan job, in milli-CPU
	DefaultMemory int64             `json:"default_memory,omitempty"` // for a plan job, in bytes
}

// Defaults for the heartbeat interval and the lease timeouts.
const (
	DefaultBeat    = 2 * time.Second
	DefaultSuspect = 6 * time.Second  // silence after which a node gets no new jobs
	DefaultLost    = 15 * time.Second // silence after which its attempts run elsewhere
)
