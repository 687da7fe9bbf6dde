package fsm

import (
	"time"

	"github.com/codepr/narwhal/pipeline"
)

// Command is one change to the state. Exactly one of its pointers is set. Commands are idempotent: each carries an
// identity, and those that report on an attempt carry its fence token.
//
// Field numbers are part of the wire format and must never be reused. A node that reads an unknown number stops with
// ErrUpgrade; it never skips the command. Some fields keep the former name of their type, for API compatibility.
type Command struct {
	At time.Time `cbor:"1,keyasint"` // the proposer's clock
	// Unsettled is how far At is ahead because of recent jumps of the clock. That time does not count when Apply deletes
	// something for its age.
	Unsettled time.Duration `cbor:"400,keyasint,omitempty" since:"12" optional:"true"`

	AddBuild      *AddBuild       `cbor:"2,keyasint,omitempty"`
	AssignJob     *AssignJob      `cbor:"3,keyasint,omitempty"`
	StartAttempt  *StartAttempt   `cbor:"4,keyasint,omitempty"`
	FinishAttempt *FinishAttempt  `cbor:"5,keyasint,omitempty"`
	LoseAttempt   *LoseAttempt    `cbor:"6,keyasint,omitempty"`
	CancelBuild   *CancelBuild    `cbor:"7,keyasint,omitempty"`
	UpsertNode    *UpsertNode     `cbor:"8,keyasint,omitempty"`
	DrainNode     *DrainNode      `cbor:"9,keyasint,omitempty"`
	RemoveNode    *RemoveNode     `cbor:"10,keyasint,omitempty"`
	SetSinks      *SetSinks       `cbor:"11,keyasint,omitempty"`
	SetLeaseBound *SetLeaseBound  `cbor:"120,keyasint,omitempty" since:"7"`
	AckEvents     *AckEvents      `cbor:"12,keyasint,omitempty"`
	RaiseEpoch    *RaiseEpoch     `cbor:"13,keyasint,omitempty"`
	SetSecret     *SetSecret      `cbor:"14,keyasint,omitempty"`
	RemoveSecret  *RemoveSecret   `cbor:"15,keyasint,omitempty"`
	DecideJob     *DecideJob      `cbor:"16,keyasint,omitempty"`
	ExpireAttempt *ExpireAttempt  `cbor:"17,keyasint,omitempty"`
	FireSchedule  *FireSchedule   `cbor:"18,keyasint,omitempty"`
	SaveCache     *SaveCache      `cbor:"19,keyasint,omitempty"`
	UseCache      *UseCache       `cbor:"20,keyasint,omitempty"`
	DropCache     *DropCache      `cbor:"21,keyasint,omitempty"`
	SealLog       *SealLog        `cbor:"22,keyasint,omitempty"`
	DecideStep    *DecideStep     `cbor:"23,keyasint,omitempty"`
	DropSchedules *DropSchedules  `cbor:"30,keyasint,omitempty"`
	RehomeBlob    *SetBlobHolders `cbor:"29,keyasint,omitempty"`
	MoveAttempt   *MoveAttempt    `cbor:"31,keyasint,omitempty"`
	SeeHeads      *UpdateRefs     `cbor:"35,keyasint,omitempty" since:"2"`
	RaiseVersion  *RaiseVersion   `cbor:"36,keyasint,omitempty" since:"2"`
	AddGrant      *AddAPIToken    `cbor:"45,keyasint,omitempty" since:"3"`
	RemoveGrant   *RemoveAPIToken `cbor:"46,keyasint,omitempty" since:"3"`

	RemoveDeadNode *RemoveDeadNode `cbor:"70,keyasint,omitempty" since:"7"`

	SetACMEFile *ACMEFile `cbor:"130,keyasint,omitempty" since:"8"`
	LockACME    *LockACME `cbor:"131,keyasint,omitempty" since:"8"`

	AddRepo     *AddRepo     `cbor:"100,keyasint,omitempty" since:"7"`
	ChangeRepo  *ChangeRepo  `cbor:"101,keyasint,omitempty" since:"7"`
	ObserveRepo *ObserveRepo `cbor:"102,keyasint,omitempty" since:"7"`
	RenameRepo  *RenameRepo  `cbor:"103,keyasint,omitempty" since:"7"`
	RemoveRepo  *RemoveRepo  `cbor:"104,keyasint,omitempty" since:"7"`

	StartKeyRotation  *StartKeyRotation  `cbor:"75,keyasint,omitempty" since:"7"`
	UpdateKeyRotation *UpdateKeyRotation `cbor:"76,keyasint,omitempty" since:"7"`
	Reseal            *Reseal            `cbor:"77,keyasint,omitempty" since:"7"`

	SetListener    *SetNotificationTarget    `cbor:"40,keyasint,omitempty" since:"3"`
	RemoveListener *RemoveNotificationTarget `cbor:"41,keyasint,omitempty" since:"3"`
	SettleNotice   *RecordDelivery           `cbor:"42,keyasint,omitempty" since:"3"`
	NoteVisit      *RecordShellSession       `cbor:"50,keyasint,omitempty" since:"3"`

	SetJobStatuses *SetJobStatuses `cbor:"170,keyasint,omitempty" since:"8"`

	ChangeSettings *ChangeSettings `cbor:"60,keyasint,omitempty" since:"7"`
	RecordAudit    *RecordAudit    `cbor:"61,keyasint,omitempty" since:"7"`

	SetSignInProvider    *SetSignInProvider    `cbor:"150,keyasint,omitempty" since:"8"`
	RemoveSignInProvider *RemoveSignInProvider `cbor:"151,keyasint,omitempty" since:"8"`
	ChangeAllowRules     *ChangeAllowRules     `cbor:"155,keyasint,omitempty" since:"8"`
	OpenSession          *OpenSession          `cbor:"152,keyasint,omitempty" since:"8"`
	RefreshPerson        *RefreshPerson        `cbor:"153,keyasint,omitempty" since:"8"`
	EndSessions          *EndSessions          `cbor:"154,keyasint,omitempty" since:"8"`
	RestrictSecret       *RestrictSecret       `cbor:"160,keyasint,omitempty" since:"8"`
	SetEnvironment       *SetEnvironment       `cbor:"161,keyasint,omitempty" since:"8"`
	RemoveEnvironment    *RemoveEnvironment    `cbor:"162,keyasint,omitempty" since:"8"`

	SaveCheckpoint *SaveCheckpoint `cbor:"260,keyasint,omitempty" since:"10"`

	SetHealth *SetHealth `cbor:"270,keyasint,omitempty" since:"12"`

	ClearRepo *ClearRepo `cbor:"275,keyasint,omitempty" since:"11"`

	ForgetLostBuilds *ForgetLostBuilds `cbor:"430,keyasint,omitempty" since:"12"`

	SetBackups *Backups `cbor:"290,keyasint,omitempty" since:"11"`

	ConfirmRestore *ConfirmRestore `cbor:"295,keyasint,omitempty" since:"12"`

	SetIssuerKeys *SetIssuerKeys `cbor:"310,keyasint,omitempty" since:"11"`

	SetJobToken *JobToken `cbor:"320,keyasint,omitempty" since:"11"`

	ChangeWorkerToken *ChangeWorkerToken `cbor:"330,keyasint,omitempty" since:"11"`

	SetPools   *SetPools   `cbor:"340,keyasint,omitempty" since:"11"`
	ChangePool *ChangePool `cbor:"341,keyasint,omitempty" since:"11"`

	CancelJob *CancelJob `cbor:"110,keyasint,omitempty" since:"7"`

	TriggerBuild *TriggerBuild `cbor:"220,keyasint,omitempty" since:"9"`

	ChangeHistory *ChangeHistory `cbor:"85,keyasint,omitempty" since:"7"`
}

// AddBuild creates a build for a commit. Result.Build is the new build, or the existing one if the request is a
// duplicate (Result.Known). It fails with ErrQueueFull if the repository has too many unfinished builds.
type AddBuild struct {
	Key     string  `json:"key"` // Commit.Key(), or a client-chosen key for a manual build
	Commit  Commit  `json:"commit"`
	RetryOf BuildID `json:"retry_of,omitempty"`
	// Inputs are validated against the pipeline file only when the build is planned.
	Inputs map[string]string `json:"inputs,omitempty"`
	// Missed is true if the push was found by polling the remote and no webhook reported it.
	Missed bool `json:"missed,omitempty" since:"2"`
	// By is the name of the person or API token that started a manual build.
	By string `json:"by,omitempty" since:"3"`
	// Failed re-runs only the jobs of RetryOf that did not pass, and reuses its plan and passed jobs. Commit and
	// Inputs must be those of RetryOf. The command then fails with ErrUnknownBuild, ErrUnfinished or ErrNoneFailed
	// if that build cannot be re-run.
	Failed bool `json:"failed,omitempty" since:"3"`
	// RetryJob is like Failed, but re-runs the job of RetryOf with this Seq and its dependents, and reuses all other
	// jobs whatever their status. The command then fails with ErrUnknownBuild, ErrUnknownJob, ErrUnfinished or
	// ErrNotRunnable if that job cannot be re-run.
	//
	// If RetryOf has not ended, both run the jobs again in that build, which is then Result.Build.
	RetryJob uint32 `json:"retry_job,omitempty" since:"7"`
	// RetryRun is like RetryJob, for the jobs of the workflow with this path. With Failed, it is for its failed jobs.
	RetryRun string `json:"retry_run,omitempty" since:"12"`
	// Debug turns on debug logging in the workflows that run.
	Debug bool `json:"debug,omitempty" since:"12"`
	// FromStep makes RetryJob start at the step with this index, from the checkpoint of the step before it. The
	// command fails with ErrNoCheckpoint if the job has no such checkpoint.
	FromStep int `json:"from_step,omitempty" since:"10"`
	// Rollback allows the jobs that run to deploy a commit that is older than the current deployment. Without it, the
	// command fails with ErrRollback if RetryJob is such a deployment.
	Rollback bool `json:"rollback,omitempty" since:"11"`
	// Dispatcher is the running attempt that requests the build; see Job.Dispatch. The command then fails with ErrEnded,
	// or with ErrInvalid and the rule that forbids it.
	Dispatcher *AttemptRef `json:"dispatcher,omitempty" since:"12"`
	// Acknowledged is true if the sender of a webhook has already been told that its commit will be built. The queue
	// limit then does not apply.
	Acknowledged bool `json:"acknowledged,omitempty" since:"7" optional:"true"`
}

// AssignJob places a queued job on a node. It fails with ErrNotQueued, ErrUnknownNode, ErrNodeChanged, ErrNoRoom or
// ErrGroupFull. If the job needs an approval to run on that node, it is held instead.
type AssignJob struct {
	Job         JobID  `json:"job"`
	N           int    `json:"n"` // number of the new attempt: the last one plus 1
	Node        NodeID `json:"node"`
	Incarnation uint64 `json:"incarnation"`
	// Preparing is true if the node will start no step until its StartAttempt with Ready has been applied.
	Preparing bool `json:"preparing,omitempty" since:"12" optional:"true"`
}

// StartAttempt reports that a node has persisted an attempt and is running it. The node sends it again whenever the
// set of steps that await approval changes.
type StartAttempt struct {
	Ref     AttemptRef `json:"ref"`
	Waiting []string   `json:"waiting,omitempty"` // names of the steps that await approval
	// Ready only clears Attempt.Preparing. The command then fails with ErrStale if the attempt has ended.
	Ready bool `json:"ready,omitempty" since:"12"`
}

// FinishAttempt reports the outcome of an attempt.
type FinishAttempt struct {
	Ref     AttemptRef `json:"ref"`
	Outcome Outcome    `json:"outcome"`
}

// LoseAttempt declares that an attempt's node is gone or has no record of the attempt.
type LoseAttempt struct {
	Ref     AttemptRef `json:"ref"`
	Message string     `json:"message"`
	// NeverStarted is true if the node has no record of the attempt and so never started it. The job is requeued,
	// and no node loss is counted.
	NeverStarted bool `json:"never_started,omitempty"`
	// IfPreparing makes the command do nothing unless the attempt still has Preparing.
	IfPreparing bool `json:"if_preparing,omitempty" since:"12"`
}

// CancelBuild cancels a build. Waiting jobs end immediately, and nodes are asked to stop running jobs.
type CancelBuild struct {
	Build BuildID `json:"build"`
	By    string  `json:"by"`
	// Run, if set, is the path of the only workflow to cancel. The command fails with ErrEnded if its jobs have ended.
	Run string `json:"run,omitempty" since:"12"`
	// Force also stops the jobs of workflows that run after a cancellation, such as those with "if: always()".
	Force bool `json:"force,omitempty" since:"11" optional:"true"`
}

// UpsertNode registers a node or updates its description. A new incarnation or capacity does not affect the jobs
// placed on it.
type UpsertNode struct {
	Node Node `json:"node"`
}

// DrainNode stops or resumes the placement of new jobs on a node. It overrides any earlier DrainNode, including its
// deadline.
type DrainNode struct {
	Node  NodeID `json:"node"`
	Drain bool   `json:"drain"`
	By    string `json:"by"`
	// Until is the deadline at which running jobs are moved to other nodes. Zero means no deadline.
	Until time.Time `json:"until,omitzero"`
}

// MoveAttempt asks a drained node to stop an attempt. Once it has stopped, the job is requeued, or ended if it must
// not run twice. An attempt that finishes first keeps its result.
type MoveAttempt struct {
	Ref AttemptRef `json:"ref"`
}

// RemoveNode deletes a node that has left the cluster. It fails with ErrNodeBusy if the node still has attempts, so
// declare them lost first.
type RemoveNode struct {
	Node NodeID `json:"node"`
}

// SetSinks selects the consumers of transitions. Without a sink, the outbox stays empty.
type SetSinks struct {
	Events bool `json:"events"` // the AMQP exchange narwhal.events
}

// AckEvents deletes the published events, up to and including Seq, from the outbox.
type AckEvents struct {
	Seq uint64 `json:"seq"`
}

// RaiseEpoch makes all future fence tokens larger than all earlier ones. The leader proposes it after the cluster
// was recovered from a single node: Raft log entries that only other nodes had are lost, and their indexes will be
// reused. The same applies to a restore. From state version 11 on, it also holds open deployments, ends all sessions
// and deletes the caches; see restore_apply.go. From version 12 on, it requires a ConfirmRestore.
type RaiseEpoch struct {
	Epoch uint64 `json:"epoch"` // ignored unless higher than the current epoch
}

// RaiseVersion records that every node that stores the Raft log supports a state version. From this entry on, all
// nodes use that version's behavior, also for commands that older versions know. For example, from version 2 on,
// AddBuild also records the head of the ref.
type RaiseVersion struct {
	Version uint `json:"version"` // ignored unless higher than the current version
}

// SetSecret stores a secret, replacing any secret with the same repository and name. If Secret.Restriction is nil,
// the existing restriction stays; an empty one removes it. For a secret of an environment, the command fails with
// ErrUnknownEnvironment.
type SetSecret struct {
	Secret Secret `json:"secret"`
}

// RemoveSecret deletes a secret. It is not an error if the secret does not exist.
type RemoveSecret struct {
	Repo string `json:"repo,omitempty"`
	Name string `json:"name"`
	By   string `json:"by,omitempty"`
}

// DecideJob approves or rejects a Held job. An approved job is queued, and a rejected job ends as Canceled with
// CauseRejected. It fails with ErrNotHeld if the job is not held, and an approval fails with ErrDenied if a restriction
// forbids the job to run, or with ErrRollback.
type DecideJob struct {
	Job     JobID  `json:"job"`
	Approve bool   `json:"approve"`
	By      string `json:"by"`
	// Rollback allows the job to deploy a commit that is older than the current deployment.
	Rollback bool   `json:"rollback,omitempty" since:"11"`
	Comment  string `json:"comment,omitempty" since:"11"`
}

// DecideStep approves or rejects a manual step of a job's current attempt. It may arrive before the step is reached,
// and the first decision wins. It fails with ErrNotPlaced, ErrJobEnded, ErrNoStep or ErrNotManual, or with
// ErrDecided if it contradicts the first decision.
type DecideStep struct {
	Job     JobID  `json:"job"`
	Step    string `json:"step"`        // applies to all steps with this name
	N       int    `json:"n,omitempty"` // attempt number; 0 means the current attempt
	Approve bool   `json:"approve"`
	By      string `json:"by"`
	// Rollback and Comment are as in DecideJob.
	Rollback bool   `json:"rollback,omitempty" since:"11"`
	Comment  string `json:"comment,omitempty" since:"11"`
}

// ExpireAttempt ends an attempt that has exceeded its timeout without a report from its node. The attempt ends as
// Failed with CauseTimeout.
type ExpireAttempt struct {
	Ref     AttemptRef `json:"ref"`
	Message string     `json:"message"`
}

// FireSchedule starts a schedule's build for the time Due and records that time. It does nothing if the schedule has
// already fired for that time or no longer exists.
type FireSchedule struct {
	Repo   string            `json:"repo"`
	Branch string            `json:"branch"`
	Spec   pipeline.Schedule `json:"spec"`
	Due    time.Time         `json:"due"`
}

// DropSchedules deletes a branch's schedules, because the branch was deleted or a user disabled them. Builds that
// are already accepted but not yet planned do not restore them; the next commit on the branch does.
type DropSchedules struct {
	Repo   string `json:"repo"`
	Branch string `json:"branch"`
	By     string `json:"by"`
	// Tag, instead of Branch, reports a deleted tag. It has no schedules, but its results stop counting.
	Tag string `json:"tag,omitempty" since:"12"`
	// Dequeued is the head of Branch if GitHub's merge queue has discarded it. Its builds are canceled.
	Dequeued string `json:"dequeued,omitempty" since:"12" optional:"true"`
}

// UpdateRefs records the result of polling a remote. Each update is a compare-and-swap on the stored SHA, so a push
// that was reported in the meantime wins. The command does nothing if the remote is unknown or its URL has changed.
type UpdateRefs struct {
	Repo     string      `json:"repo"`
	CloneURL string      `json:"clone_url"`
	Heads    []RefUpdate `json:"heads,omitempty"`
	Done     bool        `json:"done,omitempty"` // set on the last batch of a poll
}

// RefUpdate is a change to one ref, found by polling its remote. Deleting a branch also deletes its schedules.
type RefUpdate struct {
	Ref string `json:"ref"`
	Was string `json:"was,omitempty"` // the SHA expected in the state; empty for a new ref
	SHA string `json:"sha,omitempty"` // empty if the ref was deleted
}

// SaveCache stores a cache entry. If the key already exists in the scope, the existing entry is kept.
type SaveCache struct {
	Entry CacheEntry `json:"entry"`
}

// UseCache records that a cache was restored, for LRU eviction.
type UseCache struct {
	Repo  string `json:"repo"`
	Scope string `json:"scope"`
	Key   string `json:"key"`
}

// DropCache deletes a cache entry whose blob no node stores any more.
type DropCache struct {
	Repo   string `json:"repo"`
	Scope  string `json:"scope"`
	Key    string `json:"key"`
	Digest string `json:"digest"`
}

// SealLog records the blob that holds the complete job log of an ended attempt. If two nodes seal the same log, the
// longer one wins, because the other is a truncated replica. It fails with ErrNotEnded, or with ErrStale if the
// attempt is unknown.
type SealLog struct {
	Ref   AttemptRef `json:"ref"`
	Bytes int64      `json:"bytes"` // uncompressed size
	Log   Blob       `json:"log"`   // zstd
}

// SetBlobHolders replaces the list of nodes that store a blob. It does nothing if the reference no longer exists or
// now has another digest.
type SetBlobHolders struct {
	Ref     BlobRef  `json:"ref"`
	Digest  string   `json:"digest"`
	Holders []NodeID `json:"holders"`
}

// SetNotificationTarget adds or reconfigures a forge or webhook. The target is notified from the next transition on,
// and notifications that it rejected are retried. It fails with ErrTooMany, or with ErrVersionTooNew if some node
// cannot send notifications.
type SetNotificationTarget struct {
	Listener NotificationTarget `json:"listener"`
}

// RemoveNotificationTarget deletes a forge or webhook and its pending notifications.
type RemoveNotificationTarget struct {
	Name string `json:"name"`
	By   string `json:"by,omitempty"`
}

// RecordDelivery records the result of one attempt to deliver a notification. Try is the value of Notification.Tries
// when it was sent.
type RecordDelivery struct {
	To     string         `json:"to"`
	Seq    uint64         `json:"seq"`
	Try    int            `json:"try,omitempty"`
	Answer DeliveryResult `json:"answer"`
	// Unchanged drops the notification, and lets the target keep its last result and its backoff. It is for a status
	// that the forge already shows, and for a success of a request from before the backoff.
	Unchanged bool `json:"unchanged,omitempty" since:"11" optional:"true"`
}

// Result is the result of applying one command. If Err is set, it matches one of the sentinels in errors.go and the
// state is unchanged.
type Result struct {
	Index uint64  // index of the Raft log entry
	Build BuildID // set by AddBuild
	Known bool    // the build (AddBuild) or token (AddAPIToken) already existed
	Err   error
}
