package fsm

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// Event is the trigger of a build.
type Event string

// The events that every pipeline runs for. A file can also ask for release, issue_comment, issues and workflow_run.
const (
	EventPush        Event = "push"
	EventTag         Event = "tag"
	EventPullRequest Event = "pull_request"
	EventManual      Event = "manual"   // API or `narwhal push`
	EventSchedule    Event = "schedule" // a cron schedule
)

// Commit is the input of a build: a repository at a SHA, and the event that triggered the build.
type Commit struct {
	Repo     string `json:"repo"`      // the repository's name, such as "acme/api"
	CloneURL string `json:"clone_url"` // the URL that git fetches from
	SHA      string `json:"sha"`       // 40 or 64 hexadecimal digits
	Ref      string `json:"ref"`       // such as "refs/heads/main"
	Event    Event  `json:"event"`
	Message  string `json:"message,omitempty"` // first line only
	Author   string `json:"author,omitempty"`
	Forge    string `json:"forge,omitempty"` // kind of forge that reported it, such as "github", if any

	PullRequest int    `json:"pull_request,omitempty"` // number of the pull request, or 0
	Fork        bool   `json:"fork,omitempty"`         // the commit comes from a fork of Repo
	Base        string `json:"base,omitempty"`         // target branch of a pull request
	Before      string `json:"before,omitempty"`       // base SHA for the list of changed files; empty if unknown

	// ReceivedAt is when the webhook arrived. It is zero if there was no webhook.
	ReceivedAt time.Time `json:"received_at,omitzero" since:"4" optional:"true"`

	// Previous is the SHA that Ref pointed to before this push, according to the forge. It is
	// all zeros if the push created the ref, and empty if the forge does not send it.
	Previous string `json:"previous,omitempty" since:"6" optional:"true"`
	// Delivery is the forge's ID of the webhook delivery, if it sent one.
	Delivery string `json:"delivery,omitempty" since:"6" optional:"true"`
	// Reopened is true if the event reopened the pull request.
	Reopened bool `json:"reopened,omitempty" since:"6" optional:"true"`
	// Unverified is true if an API request named Ref, and not a forge's webhook. The plan job
	// then checks that the commit is on that ref of the remote.
	Unverified bool `json:"unverified,omitempty" since:"6" optional:"true"`

	// NeedsApproval is true if a user must approve this commit of a fork before it is built. The node that receives the
	// webhook sets it, and so does Apply, so that a change of the setting in between cannot skip the approval.
	NeedsApproval bool `json:"needs_approval,omitempty" since:"8"`

	// SourceBranch is the branch that a pull request comes from, if the forge reported it. It may be a fork's branch, so
	// no rule may trust it.
	SourceBranch string `json:"source_branch,omitempty" since:"9" optional:"true"`

	// Pusher is the forge's login of the user who pushed, or the token that reported the push. It may be empty.
	Pusher string `json:"pusher,omitempty" since:"11" optional:"true"`
	// PushedBy is the login that has put SHA on Ref according to the forge, also if another user has caused this event.
	// Apply sets it. It is empty if no webhook has said so.
	PushedBy string `json:"pushed_by,omitempty" since:"12" optional:"true"`
	// TokenAccount is the login to which the repository's stored secret GITHUB_TOKEN belongs, if the forge has told the leader.
	TokenAccount string `json:"token_account,omitempty" since:"12" optional:"true"`
	// SentByJob is the Outcome.SentByJob of the build's plan. Apply sets it.
	SentByJob bool `json:"sent_by_job,omitempty" since:"12" optional:"true"`

	// Action is the webhook's action under GitHub's name, such as "labeled". It is empty for a push.
	Action string `json:"action,omitempty" since:"11" optional:"true"`
	// Labels holds the labels that the pull request or the issue had.
	Labels []string `json:"labels,omitempty" since:"11" optional:"true"`
	// Activity is set if the build runs only the jobs that ask for its event; see activity.go. In a command, such a
	// commit may lack SHA and Ref.
	Activity *activity.Activity `json:"activity,omitempty" since:"11"`

	// PipelinePath is the repository's setting pipeline-path at the time of the build, if it had one. Apply sets it.
	PipelinePath string `json:"pipeline_path,omitempty" since:"7" optional:"true"`
	// Pipeline is the pipeline.Schedule.Pipeline of the schedule that started the build.
	Pipeline string `json:"pipeline,omitempty" since:"9"`
	// WhenEvent replaces Event in the pipeline's conditions and variables, and nowhere else. Only a manual build has it.
	WhenEvent Event `json:"when_event,omitempty" since:"11"`
	// Workflow is the path of the workflow that a user or its schedule has started. Nothing else runs in such a build.
	Workflow string `json:"workflow,omitempty" since:"11"`
	// Cron is the expression of that schedule.
	Cron string `json:"cron,omitempty" since:"11"`
	// Payload is the compressed body of the forge's webhook; see package internal/workflow/payload. The plan job may
	// complete or drop it. Its text is not trusted, and only the build's jobs receive it.
	Payload []byte `json:"payload,omitempty" since:"11" optional:"true"`
	// RepoUnconfirmed is true if the repository is linked, and the webhook did not have its ID. Apply sets it. The plan
	// job then asks the forge whether the clone URL still leads to that repository.
	RepoUnconfirmed bool `json:"repo_unconfirmed,omitempty" since:"11" optional:"true"`
	// Facts is set only in a command, and only for a forge's webhook.
	Facts RepoFacts `json:"repo_facts,omitzero" since:"7" optional:"true"`

	// Bundle and Holders are set for a commit uploaded by `narwhal push`. They are the SHA-256 of a git bundle and
	// the nodes that store it. CloneURL is empty in that case.
	Bundle  string   `json:"bundle,omitempty"`
	Holders []NodeID `json:"holders,omitempty"`
	// BundleBases lists the earlier bundles that have the objects which Bundle omits, oldest first. The list is
	// complete, so the build does not depend on the builds that uploaded them.
	BundleBases []Blob `json:"bundle_bases,omitempty" since:"10"`
}

// RepoFacts holds the properties of a repository that a forge reports in a webhook. Each is empty if it is unknown.
type RepoFacts struct {
	ID            string `json:"id,omitempty"` // the forge's ID, which survives a rename or transfer
	DefaultBranch string `json:"default_branch,omitempty"`
	// IsFork and Private are "true" or "false".
	IsFork  string `json:"fork,omitempty" since:"12" optional:"true"`
	Private string `json:"private,omitempty" since:"12" optional:"true"`
}

// Merge is the result of merging a pull request into its base branch. Unless it is Published, the commit is not on the
// remote. Each node then creates it from Base and the pull request's head, and checks that it gets the same SHA.
type Merge struct {
	Base string `json:"base" doc:"The commit of the base branch that was merged"`
	SHA  string `json:"sha" doc:"The merge commit"`

	Published bool `json:"published,omitempty" since:"12" doc:"The forge has created the commit. Otherwise it exists only in workspaces."`
}

// Branch returns the branch name, or "" if Ref is not a branch.
func (c Commit) Branch() string { return cutRef(c.Ref, "refs/heads/") }

// Tag returns the tag name, or "" if Ref is not a tag.
func (c Commit) Tag() string { return cutRef(c.Ref, "refs/tags/") }

// LacksMetadata reports whether a pushed commit has neither a message nor an author. This happens if the push was
// found by polling or reported by a script.
func (c Commit) LacksMetadata() bool {
	return (c.Event == EventPush || c.Event == EventTag) && c.Message == "" && c.Author == ""
}

func cutRef(ref, prefix string) string {
	if name, ok := strings.CutPrefix(ref, prefix); ok {
		return name
	}
	return ""
}

// Key identifies a commit on a ref. A redelivery has the same key, and so does a later push that
// returns the ref to the same commit. Each activity has its own key.
func (c Commit) Key() string {
	if c.Activity != nil {
		return digest(c.Repo, string(c.Event), c.Action, c.Activity.ID)
	}
	return digest(c.Repo, c.SHA, string(c.Event), c.Ref)
}

func digest(parts ...string) string {
	h := sha256.New()
	for _, part := range parts {
		h.Write([]byte(part))
		h.Write([]byte{0})
	}
	return hex.EncodeToString(h.Sum(nil)[:16])
}

// Build is one run of a commit's pipeline.
type Build struct {
	ID      BuildID `json:"id"`
	Key     string  `json:"key"` // Commit.Key() for a push, otherwise unique
	Commit  Commit  `json:"commit"`
	Status  Status  `json:"status"`
	Cause   Cause   `json:"cause,omitempty"`
	Message string  `json:"message,omitempty"` // why it did not pass, for display
	Jobs    uint32  `json:"jobs"`              // number of jobs, including the plan job
	Open    uint32  `json:"open"`              // number of jobs that have not ended
	RetryOf BuildID `json:"retry_of,omitempty"`
	// NotRunHere is the number of its jobs with CauseNotRunHere.
	NotRunHere int `json:"not_run_here,omitempty"`
	// RetryJob is the Seq of the job of RetryOf that was retried by itself, or 0.
	RetryJob uint32 `json:"retry_job,omitempty"`
	// Replans is true for a retry of some jobs that has its own plan job, because their error came from the plan.
	Replans bool `json:"replans,omitempty"`
	// FromStep is the index of the step at which RetryJob starts, or 0.
	FromStep int `json:"from_step,omitempty"`
	// RetryRun is the workflow of RetryOf that was retried by itself. With RetryRunFailed, only its failed jobs were.
	RetryRun       string `json:"retry_run,omitempty"`
	RetryRunFailed bool   `json:"retry_run_failed,omitempty"`
	// Debug is true if the build is a retry with debug logging.
	Debug bool `json:"debug,omitempty"`
	// CheckedOut has the last Job.CheckedOut of each job, by name, in the builds that this one retries.
	CheckedOut map[string]checkoutRecord `json:"checked_out,omitempty"`
	// Runs has the runs of its workflows. A build from before state version 12 has none.
	Runs []WorkflowRun `json:"runs,omitempty"`
	// Numbering is set until the build has a plan; see run_number_apply.go.
	Numbering *jobspec.Numbering `json:"numbering,omitempty"`
	// Upstream is set if a trigger job started the build.
	Upstream *Upstream `json:"upstream,omitempty"`
	// DispatchedBy is set if a step of that job started the build.
	DispatchedBy *JobID `json:"dispatched_by,omitempty"`
	// Source is set if another build started this one, or the one that it retries.
	Source *buildSource `json:"source,omitempty"`
	// Inputs are the inputs given by a user or a schedule.
	Inputs map[string]string `json:"inputs,omitempty"`

	// By is the user who started a manual build, if known.
	By         string `json:"by,omitempty"`
	CanceledBy string `json:"canceled_by,omitempty"`
	// ApprovedBy is the user who approved the commit of a fork, in this build or in the one that it retries.
	ApprovedBy string `json:"approved_by,omitempty"`
	// ReplacedBy is the newer build in the same concurrency group that canceled this one, if any.
	ReplacedBy BuildID `json:"replaced_by,omitempty"`
	// Unscheduled is true if the build's plan must not define schedules, because its branch was deleted or its
	// schedules were disabled after the build was accepted.
	Unscheduled bool `json:"unscheduled,omitempty"`
	// Entered lists the build-level concurrency groups in which the build holds a slot.
	Entered []string `json:"entered,omitempty"`
	// Claims lists the places of the build's workflows in their concurrency groups; see workflow_gates.go.
	Claims []groupClaim `json:"claims,omitempty"`
	// Verdict, if set, is sent to the forge as the commit status instead of Status. It is the combined status of all
	// jobs except those that await approval or were rejected. It is Skipped if nothing ran, also in a build that passed.
	Verdict Status `json:"verdict,omitempty"`
	// LastVerdict is the latest Verdict of a build that has not ended. It remains while an approved or retried job runs.
	LastVerdict Status `json:"last_verdict,omitempty"`
	// Warnings are the lint warnings of its pipeline file, followed by those of its jobs; see build_warnings_apply.go.
	Warnings pipeline.Errors `json:"warnings,omitempty"`

	// Merge is the commit that jobs with clone.merge check out instead of Commit.SHA.
	Merge Merge `json:"merge,omitzero"`

	// Subscriptions lists the activities of its pull request or tag that the build's files ask for.
	Subscriptions activity.Subscriptions `json:"subscriptions,omitempty"`

	// History is set if the build may deploy, or is for a push that has a skip marker and had no webhook.
	History *CommitHistory `json:"history,omitempty"`
	// HeadAt orders the commits of a ref: it is the build that made or found Commit the head. It is 0 if there is no such
	// build, or if this one cannot deploy.
	HeadAt BuildID `json:"head_at,omitempty"`
	// Rollback is set if the build was started or retried as a rollback.
	Rollback *Rollback `json:"rollback,omitempty"`
	// Interrupted is true if the build was unfinished or due when the cluster was restored or recovered, or if it
	// follows from such a build. Its deployments may have run already, so each needs a new approval.
	Interrupted bool `json:"interrupted,omitempty"`
	// StartedBy lists the users besides By who started or retried this build or one that it retries. For an activity,
	// it also has the pusher of the commit, and the users of the build that it follows.
	StartedBy []string `json:"started_by,omitempty"`

	// RefState says how Commit relates to its ref.
	RefState RefState `json:"ref_state,omitempty"`
	// Verification says whether git has confirmed that the commit is on its ref.
	Verification Verification `json:"verification,omitempty"`
	// OnBase is RefVerification.OnBase. An environment then also admits the build as one of that branch, as on GitHub.
	OnBase bool `json:"on_base,omitempty"`
	// CountsAsManual is true if restrictions treat the build as manual although it has another event.
	CountsAsManual bool `json:"counts_as_manual,omitempty"`
	// OutOfOrder is true if the push did not continue the recorded chain of SHAs of its ref.
	OutOfOrder bool `json:"out_of_order,omitempty"`
	// Missed is true if the push was found on the remote and no webhook had reported it.
	Missed bool `json:"missed,omitempty"`
	// Unreported is true while the forge must not get a status. A webhook's build is unreported until
	// it is planned, and remains so if it is skipped, is superseded or has no pipeline file.
	Unreported bool `json:"unreported,omitempty"`
	// StatusWithheld is true while the forge gets no status because nothing has run; see withholdsStatus.
	StatusWithheld bool `json:"status_withheld,omitempty"`
	// JobStatuses records which job statuses have been enqueued for the forge, with one byte for each; see
	// statusUnsent. It is empty once the build has ended.
	JobStatuses string `json:"job_statuses,omitempty"`
	// WorkflowStatuses is JobStatuses for the jobs of workflows.
	WorkflowStatuses string `json:"workflow_statuses,omitempty"`

	CreatedAt time.Time `json:"created_at"`
	StartedAt time.Time `json:"started_at,omitzero"` // when its plan job was placed
	EndedAt   time.Time `json:"ended_at,omitzero"`

	// AwaitingSince is set while a build that has started awaits approval.
	AwaitingSince time.Time `json:"awaiting_since,omitzero"`
	// ApprovalWait is the total of the earlier waits for approval since StartedAt.
	ApprovalWait time.Duration `json:"approval_wait,omitempty"`
}
