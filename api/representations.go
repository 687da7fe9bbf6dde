package api

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/buildcache"
	"github.com/codepr/narwhal/pipeline"
)

// Build is the API representation of a build.
type Build struct {
	ID          fsm.BuildID       `json:"id"`
	Repo        string            `json:"repo"`
	SHA         string            `json:"sha"`
	Ref         string            `json:"ref"`
	RefState    fsm.RefState      `json:"ref_state,omitempty" doc:"Absent if the commit was the head of ref; otherwise unchecked, behind, off_ref or superseded"`
	Branch      string            `json:"branch,omitempty"`
	Event       fsm.Event         `json:"event"`
	Action      string            `json:"action,omitempty" doc:"Action of the event, such as labeled or published, if the build runs only the jobs that ask for it"`
	Subject     string            `json:"subject,omitempty" doc:"What the action is about: the labels, the comment with its issue and sender, or the workflow with its build"`
	WhenEvent   fsm.Event         `json:"when_event,omitempty" doc:"Event that the conditions of a manual build see, if its user chose one"`
	Workflow    string            `json:"workflow,omitempty" doc:"The only workflow that runs, because a user or its schedule has started it"`
	PullRequest int               `json:"pull_request,omitempty" doc:"Pull request number"`
	Message     string            `json:"message,omitempty" doc:"Commit message"`
	Author      string            `json:"author,omitempty"`
	Status      fsm.Status        `json:"status" enum:"queued,running,passed,failed,errored,canceled"`
	Cause       fsm.Cause         `json:"cause,omitempty"`
	Reason      string            `json:"reason,omitempty" doc:"Human-readable reason why the build did not pass"`
	FailedJob   string            `json:"failed_job,omitempty" doc:"Name of the job that gave the build the result failed or errored; absent if the build could not be planned"`
	RetryOf     fsm.BuildID       `json:"retry_of,omitempty"`
	TriggeredBy *TriggeredBy      `json:"triggered_by,omitempty" doc:"Job of another repository that started the build"`
	Merge       fsm.Merge         `json:"merge,omitzero" doc:"Set if the pull request is built as its merge result"`
	Inputs      map[string]string `json:"inputs,omitempty"`
	CanceledBy  string            `json:"canceled_by,omitempty"`
	JobsTotal   uint32            `json:"jobs_total" doc:"Number of jobs, including the plan job"`
	JobsOpen    uint32            `json:"jobs_open" doc:"Number of unfinished jobs"`
	Bundle      string            `json:"bundle,omitempty" doc:"SHA-256 of the bundle, if the commit came from narwhal push"`
	CreatedAt   time.Time         `json:"created_at"`
	StartedAt   time.Time         `json:"started_at,omitzero"`
	EndedAt     time.Time         `json:"ended_at,omitzero"`
	Links       ForgeLinks        `json:"links,omitzero" doc:"Pages on the forge; absent if the forge is unknown"`
	Jobs        []Job             `json:"jobs,omitempty" doc:"Jobs of the build; omitted in lists"`
	Warnings    []Warning         `json:"warnings,omitempty" doc:"Lint warnings, and warnings of jobs, which have no position; omitted in lists"`

	Outcome      fsm.Status    `json:"outcome,omitempty" enum:"queued,running,awaiting_approval,passed,failed,errored,canceled,skipped" doc:"Same as status, but awaiting_approval if only held jobs and manual steps are left, and skipped if the build passed although nothing ran"`
	Result       fsm.Status    `json:"result,omitempty" enum:"queued,running,passed,failed,errored,canceled,skipped" doc:"Same as status, but without the jobs that await approval or were rejected; skipped if nothing ran"`
	Duration     time.Duration `json:"duration,omitempty" doc:"Time since started_at without waits for approval, in nanoseconds; absent while jobs are queued or running"`
	ApprovalWait time.Duration `json:"approval_wait,omitempty" doc:"Total of the waits for approval that have ended, in nanoseconds"`
	NotRunHere   int           `json:"not_run_here,omitempty" doc:"Number of jobs that were skipped with the cause not_run_here, such as those for Windows"`
	NothingToRun bool          `json:"nothing_to_run,omitempty" doc:"True if the build has not ended, but its conditions exclude every job or all its steps; omitted in lists"`

	Runs         []fsm.WorkflowRun `json:"runs,omitempty" doc:"Runs of its workflows; absent until the build is planned"`
	SourceBranch string            `json:"source_branch,omitempty" doc:"Branch of the pull request"`

	Fork             bool   `json:"fork,omitempty" doc:"True if the commit comes from a fork"`
	AwaitingApproval bool   `json:"awaiting_approval,omitempty" doc:"True while the commit of a fork waits for an approval. To decide, approve or reject the build's plan job, such as 42.0"`
	ApprovedBy       string `json:"approved_by,omitempty" doc:"User who approved the commit of a fork"`

	Verification   fsm.Verification `json:"verification,omitempty" doc:"Whether the remote confirmed the commit for ref: verified, on_branch (a pull request whose commit is only on a branch), not_on_ref or remote_failed; absent if it was not asked"`
	CountsAsManual bool             `json:"counts_as_manual,omitempty" doc:"True if restrictions treat the build as manual although it has another event"`
	Trust          fsm.TrustLevel   `json:"trust,omitempty" doc:"Trust level under the current settings: protected, repository or fork; omitted in lists"`
}

// Warning is a place in a pipeline file that is valid but probably a mistake.
type Warning pipeline.Error

// String formats w as file:line:column: message.
func (w Warning) String() string { return pipeline.Error(w).Error() }

// Included reports whether w is in an included file.
func (w Warning) Included() bool { return pipeline.Error(w).Included() }

// Job is the API representation of a job.
type Job struct {
	ID         fsm.JobID           `json:"id" example:"42.1"`
	Build      fsm.BuildID         `json:"build"`
	Name       string              `json:"name"`
	Kind       fsm.JobKind         `json:"kind" enum:"plan,run"`
	Repo       string              `json:"repo"`
	Status     fsm.Status          `json:"status" enum:"blocked,held,queued,assigned,running,passed,failed,errored,canceled,skipped"`
	Cause      fsm.Cause           `json:"cause,omitempty"`
	Reason     string              `json:"reason,omitempty" doc:"Human-readable reason why the job did not pass, or why it ran no step"`
	Needs      []string            `json:"needs,omitempty" doc:"Names of the jobs that this job depends on"`
	Image      string              `json:"image,omitempty"`
	Labels     map[string]string   `json:"labels,omitempty"`
	Resources  *pipeline.Resources `json:"resources,omitempty" doc:"CPU in millicores, memory and disk in bytes"`
	Steps      []string            `json:"steps,omitempty" doc:"Step names, in order"`
	StepTitles []string            `json:"step_titles,omitempty" doc:"For display, in order: each step's name, or its command if it has no name"`
	Priority   int                 `json:"priority,omitempty"`
	Node       fsm.NodeID          `json:"node,omitempty" doc:"Node of the current attempt"`
	CanceledBy string              `json:"canceled_by,omitempty"`
	ApprovedBy string              `json:"approved_by,omitempty"`
	Of         string              `json:"of,omitempty" doc:"Name of the job in the pipeline file, if matrix or parallel expanded it into several jobs"`
	Matrix     map[string]string   `json:"matrix,omitempty"`
	Trigger    *Trigger            `json:"trigger,omitempty" doc:"Set if the job starts a build of another repository instead of running steps"`
	Allowed    bool                `json:"allow_failure,omitempty" doc:"True if the build continues when this job fails or errors"`
	Group      string              `json:"group,omitempty" doc:"Concurrency group"`
	Waiting    []string            `json:"waiting,omitempty" doc:"Steps that are awaiting approval"`
	Attempts   []Attempt           `json:"attempts,omitempty"`
	TakenFrom  *fsm.JobID          `json:"taken_from,omitempty" doc:"Job whose result was reused, if this build reruns only some jobs of another build"`
	ReusedFrom *fsm.JobID          `json:"reused_from,omitempty" doc:"Job that supplied the result, if this job has reuse and did not run because their inputs are the same"`
	NotBefore  time.Time           `json:"not_before,omitzero"`
	QueuedAt   time.Time           `json:"queued_at,omitzero"`
	StartedAt  time.Time           `json:"started_at,omitzero"`
	EndedAt    time.Time           `json:"ended_at,omitzero"`

	Environment string   `json:"environment,omitempty" doc:"Environment that the job deploys to"`
	Approvers   []string `json:"approvers,omitempty" doc:"For a held job: the approvers of its environment, if it has any"`
	Refusal     string   `json:"refusal,omitempty" doc:"For a held job: the rule that forbids it to run, if it cannot be approved"`
	Comment     string   `json:"comment,omitempty" doc:"Latest comment on an approval or rejection of the job or one of its steps"`

	Deployment *DeploymentPreview `json:"deployment,omitempty" doc:"While a job with an environment or one of its steps awaits approval: what it would change"`

	Checkpoints []string `json:"checkpoints,omitempty" doc:"Steps that have checkpoint: true"`
	FromStep    string   `json:"from_step,omitempty" doc:"Step at which the job starts, if it is a retry from a checkpoint"`
	RetrySteps  []string `json:"retry_steps,omitempty" doc:"For a finished job: the steps from which it can be retried, because it has a checkpoint before them"`

	GeneratedBy string            `json:"generated_by,omitempty" doc:"Name of the job that generated this job"`
	Outputs     map[string]string `json:"outputs,omitempty" doc:"Values that the steps wrote to $NARWHAL_OUTPUT, with secrets masked"`
	Summary     string            `json:"summary,omitempty" doc:"Markdown that the steps wrote to $NARWHAL_SUMMARY, with secrets masked; not sanitized"`

	Workflow string `json:"workflow,omitempty" doc:"File of the job's workflow. Once an attempt has ended, steps lists the steps that it reached, with pre and post steps"`
	Title    string `json:"title,omitempty" doc:"For display: the names of the job's workflow and of the job, as GitHub shows them"`

	CPUBurst    bool                 `json:"cpu_burst,omitempty" doc:"True if resources.cpu is only a reservation, and the job may use idle CPUs"`
	Suggestions []ResourceSuggestion `json:"suggestions,omitempty" doc:"Better values for resources, if the job was throttled or far oversized"`
}

// Attempt is one run of a job on a node.
type Attempt struct {
	N          int                `json:"n"`
	Node       fsm.NodeID         `json:"node"`
	NodeName   string             `json:"node_name,omitempty"`
	Status     fsm.Status         `json:"status"`
	Cause      fsm.Cause          `json:"cause,omitempty"`
	ExitCode   int                `json:"exit_code,omitempty"`
	Reason     string             `json:"reason,omitempty"`
	Steps      []fsm.StepResult   `json:"steps,omitempty"`
	LogBytes   int64              `json:"log_bytes,omitempty"`
	PeakMemory int64              `json:"peak_memory,omitempty" doc:"Peak memory of all containers of the attempt, in bytes"`
	CPUTime    time.Duration      `json:"cpu_time,omitempty" doc:"CPU time in nanoseconds"`
	Tests      *fsm.TestReport    `json:"tests,omitempty"`
	Artifacts  *fsm.Artifacts     `json:"artifacts,omitempty"`
	Decisions  []fsm.StepDecision `json:"decisions,omitempty" doc:"Approvals and rejections of manual steps"`
	AssignedAt time.Time          `json:"assigned_at"`
	StartedAt  time.Time          `json:"started_at,omitzero"`
	EndedAt    time.Time          `json:"ended_at,omitzero"`

	Resources *pipeline.Resources `json:"resources,omitempty" doc:"The attempt's reservation, if the job has automatic resources"`
	Throttled time.Duration       `json:"throttled,omitempty" doc:"Delay caused by the CPU limit in nanoseconds, summed over all cores"`

	BuildCache []buildcache.ToolUsage `json:"build_cache,omitempty" doc:"Each tool's use of the build cache; sizes are before compression"`

	LogOneCopy      bool  `json:"log_one_copy,omitempty" doc:"True if no second node had the end of the log when the result was reported, until the whole log has two copies"`
	LogMissingBytes int64 `json:"log_missing_bytes,omitempty" doc:"Number of bytes that the stored log lacks"`

	Outage bool `json:"outage,omitempty" doc:"True if the attempt did not start because a server was down or rate-limited"`
}

// Node is the API representation of a node: its membership status and its capacity for jobs.
type Node struct {
	ID           fsm.NodeID          `json:"id"`
	Name         string              `json:"name"`
	Alive        bool                `json:"alive"`
	Leader       bool                `json:"leader"`
	Role         string              `json:"role" doc:"voter, nonvoter or none"`
	Addr         string              `json:"addr,omitempty"`
	APIAddr      string              `json:"api_addr,omitempty"`
	TLS          bool                `json:"tls,omitempty" doc:"True if api_addr serves HTTPS"`
	Version      string              `json:"version,omitempty"`
	Protocol     uint32              `json:"protocol" doc:"Newest node-to-node protocol version that the node supports"`
	StateVersion uint32              `json:"state_version" doc:"Newest state version that the node can apply; a version is used only when all nodes support it"`
	Executor     string              `json:"executor,omitempty" doc:"docker or process; empty if the node runs no jobs"`
	Labels       map[string]string   `json:"labels,omitempty"`
	ReservedFor  []string            `json:"reserved_for,omitempty" doc:"Patterns of --reserve-for: the node runs only the jobs of these repositories and environments"`
	Allow        []string            `json:"allow,omitempty" doc:"Values of --allow: the capabilities that jobs may use on the node"`
	DiskFull     bool                `json:"disk_full" doc:"True if the disk is full; the node accepts no jobs until space is freed"`
	Bucket       *NodeBucket         `json:"bucket,omitempty" doc:"Bucket to which the node uploads blobs; absent if it has none"`
	Drained      bool                `json:"drained"`
	DrainedBy    string              `json:"drained_by,omitempty"`
	DrainUntil   time.Time           `json:"drain_until,omitzero" doc:"When the remaining jobs are stopped and rescheduled; absent if there is no deadline"`
	Capacity     *pipeline.Resources `json:"capacity,omitempty"`
	Reserved     *pipeline.Resources `json:"reserved,omitempty"`
	Used         *NodeUsage          `json:"used,omitempty" doc:"Resource usage of the host; absent if the node runs no jobs, or is not connected to the leader"`
	Jobs         int                 `json:"jobs" doc:"Number of jobs placed on the node"`
	JoinedAt     time.Time           `json:"joined_at,omitzero"`

	Paused *fsm.Pause `json:"paused,omitempty" doc:"Why the host is broken and gets no jobs; absent if it is healthy"`

	PlanOnly bool    `json:"plan_only,omitempty" doc:"True if the node runs only plan jobs; its capacity is then zero"`
	Worker   *Worker `json:"worker,omitempty" doc:"Absent for a member of the cluster"`
}

// NodeUsage is the total resource usage of a node's host, as reported a few seconds ago. The scheduler uses
// reservations, not these values.
type NodeUsage struct {
	CPU      int64 `json:"cpu" doc:"CPU usage in millicores"`
	Memory   int64 `json:"memory" doc:"Memory usage in bytes"`
	DiskFree int64 `json:"disk_free" doc:"Free space for the data directory, in bytes"`
}

func buildView(s *fsm.State, b *fsm.Build) Build {
	c := b.Commit
	if c.Activity == nil {
		c.Action = ""
	}
	return Build{
		ID: b.ID, Repo: c.Repo, SHA: c.SHA, Ref: c.Ref, Branch: c.Branch(), Event: c.Event, WhenEvent: c.WhenEvent,
		Workflow: c.Workflow, Action: c.Action, Subject: subjectOf(&c),
		PullRequest: c.PullRequest, Message: c.Message, Author: c.Author, RefState: b.RefState, Status: b.Status,
		Cause: b.Cause, Reason: b.Message, RetryOf: b.RetryOf, Merge: b.Merge, Inputs: b.Inputs, CanceledBy: b.CanceledBy,
		JobsTotal: b.Jobs, JobsOpen: b.Open, Bundle: c.Bundle, CreatedAt: b.CreatedAt, StartedAt: b.StartedAt,
		EndedAt: b.EndedAt, Links: ForgeLinksOf(c), Verification: b.Verification, CountsAsManual: b.CountsAsManual,
		Fork: c.Fork, AwaitingApproval: b.AwaitsForkApproval(), ApprovedBy: b.ApprovedBy,
		TriggeredBy: triggeredByView(b), Outcome: b.Outcome(), Result: b.Result(), Duration: b.Duration(),
		ApprovalWait: b.ApprovalWait, FailedJob: failedJobName(s, b), NotRunHere: b.NotRunHere,
		Runs: b.Runs, SourceBranch: c.SourceBranch,
	}
}

// subjectOf returns Build.Subject.
func subjectOf(c *fsm.Commit) string {
	a := c.Activity
	switch {
	case a == nil:
		return ""
	case a.Run != nil:
		return fmt.Sprintf("%s in build %d: %s", a.Subject(), a.Run.Build, a.Run.Conclusion)
	case a.Issue != 0:
		return strings.TrimSuffix(fmt.Sprintf("%s on #%d: %s", c.Pusher, a.Issue, strings.Join(a.Subjects, ", ")), ": ")
	}
	return strings.Join(a.Subjects, ", ")
}

func buildWithWarnings(s *fsm.State, b *fsm.Build) Build {
	v := buildView(s, b)
	for _, w := range b.Warnings {
		v.Warnings = append(v.Warnings, Warning(w))
	}
	return v
}

// buildWithJobs returns the detailed representation of a build.
func buildWithJobs(s *fsm.State, b *fsm.Build) Build {
	v := buildWithWarnings(s, b)
	v.Trust, v.NothingToRun = s.Trust(b), !b.Status.Terminal()
	for j := range s.Jobs(b.ID) {
		v.NothingToRun = v.NothingToRun && runsNothing(j)
		v.Jobs = append(v.Jobs, jobView(s, j))
		if j.RollbackWarning != "" {
			v.Warnings = append(v.Warnings, Warning{Message: "job " + j.Name + ": " + j.RollbackWarning})
		}
	}
	return v
}

func jobView(s *fsm.State, j *fsm.Job) Job {
	v := Job{
		ID: j.ID, Build: j.ID.Build, Name: j.Name, Kind: j.Kind, Repo: j.Repo, Status: j.Status, Cause: j.Cause,
		Reason: j.Message, TakenFrom: j.TakenFrom, Priority: j.Priority, CanceledBy: j.CanceledBy,
		ApprovedBy: j.ApprovedBy, NotBefore: j.NotBefore, QueuedAt: j.QueuedAt, StartedAt: j.StartedAt,
		EndedAt: j.EndedAt, Environment: j.Environment(), Outputs: j.Outputs, Summary: j.Summary, ReusedFrom: j.ReusedFrom,
	}
	v.Comment, v.Deployment = j.Comment, deploymentPreview(s, j)
	v.addApprovalRules(s, j)
	if spec := j.Spec; spec != nil {
		if resources := j.Request(); j.Kind != fsm.KindPlan {
			v.Resources, v.CPUBurst, v.Suggestions = &resources, spec.CPUBurst, resourceSuggestions(s, j)
		}
		v.Image, v.Labels, v.Needs, v.GeneratedBy = spec.Image, spec.Labels, needNames(s, j), spec.GeneratedBy
		v.Of, v.Matrix, v.Trigger = spec.Of, spec.Matrix, triggerView(j)
		v.Allowed = spec.AllowFailure && (j.Status != fsm.Errored || j.Allowed())
		if spec.Concurrency != nil {
			v.Group = spec.Concurrency.Group
		}
		for i := range spec.Steps {
			v.Steps = append(v.Steps, spec.Steps[i].Name)
			if spec.Steps[i].Checkpoint {
				v.Checkpoints = append(v.Checkpoints, spec.Steps[i].Name)
			}
		}
		v.StepTitles, v.RetrySteps = stepTitles(j), retrySteps(j, s.Now())
		v.Reason = cmp.Or(v.Reason, skippedStepsReason(j, v.StepTitles))
		if j.FromStep > 0 {
			v.FromStep = uniqueStepName(spec.Steps, j.FromStep)
		}
	}
	v.addWorkflow(j)
	for _, a := range j.Attempts {
		attempt := Attempt{
			N: a.N, Node: a.Node, Status: a.Status, Cause: a.Cause, ExitCode: a.ExitCode, Reason: a.Message,
			Steps: a.Steps, LogBytes: a.LogBytes, PeakMemory: a.PeakMemory, CPUTime: a.CPUTime, Tests: a.Tests,
			Artifacts: a.Artifacts, Decisions: a.Decisions, AssignedAt: a.AssignedAt, StartedAt: a.StartedAt,
			EndedAt: a.EndedAt, Resources: a.Resources, Throttled: a.Throttled, BuildCache: a.BuildCache,
		}
		attempt.LogOneCopy, attempt.LogMissingBytes = logCondition(s, j, a)
		attempt.Outage = a.FailedStart.Waits()
		attempt.NodeName = nodeNameOf(s, &a)
		v.Node, v.Waiting = a.Node, a.PendingApprovals()
		v.Attempts = append(v.Attempts, attempt)
	}
	return v
}

// needNames returns the names of a job's dependencies, including those that were added to the running build. It omits
// plan jobs that have passed.
func needNames(s *fsm.State, j *fsm.Job) (names []string) {
	for _, seq := range j.Needs {
		need, ok := s.Job(fsm.JobID{Build: j.ID.Build, Seq: seq})
		if !ok { // the build is archived
			return j.Spec.Needs
		}
		if !need.IsFollowUp() || need.Status != fsm.Passed {
			names = append(names, need.Name)
		}
	}
	return names
}

// nodeViews merges the gossip members with the nodes in the replicated state. It omits workers.
func nodeViews(s *fsm.State, members []Member) []Node {
	var out []Node
	seen := make(map[fsm.NodeID]bool)
	for _, m := range members {
		if s.NodeRemoved(m.ID) {
			continue // gossip learns of a removal after the state
		}
		v := Node{
			ID: m.ID, Name: m.Name, Alive: m.Alive, Leader: m.Leader, Role: m.Role, Addr: m.Addr, APIAddr: m.APIAddr,
			Version: m.Version, DiskFull: m.Full, Bucket: m.Bucket, Used: m.Used, Protocol: m.Protocol,
			StateVersion: m.StateVersion, TLS: m.TLS,
		}
		if n, ok := s.Node(m.ID); ok {
			v.fillFromState(n)
		}
		seen[m.ID] = true
		out = append(out, v)
	}
	for n := range s.Nodes() {
		if !seen[n.ID] && n.Worker == nil { // gone from gossip, but not yet removed from the state
			v := Node{ID: n.ID, Role: "none"}
			v.fillFromState(n)
			out = append(out, v)
		}
	}
	return out
}

func (v *Node) fillFromState(n *fsm.Node) {
	capacity, reserved := n.Capacity, n.Reserved
	if n.PlanOnly {
		v.PlanOnly, capacity = true, pipeline.Resources{}
	}
	v.Name, v.Executor, v.Version, v.Labels, v.Allow = n.Name, n.Executor, n.Version, n.Labels, n.Allow
	v.Drained, v.DrainedBy, v.DrainUntil = n.Drained, n.DrainedBy, n.DrainUntil
	v.Paused = n.Paused
	v.ReservedFor = n.Renamed.Resolve(n.ReservedFor)
	v.Capacity, v.Reserved, v.Jobs, v.JoinedAt = &capacity, &reserved, n.Placed, n.JoinedAt
}
