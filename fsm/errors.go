package fsm

import (
	"errors"
	"fmt"
)

// The errors with which commands are rejected.
var (
	// ErrUpgrade is returned when an entry contains a command or field that this version does not know. The node
	// must stop, because skipping the entry would make its state diverge.
	ErrUpgrade = errors.New("the Raft log contains a command that this version does not support: upgrade this node")
	// ErrUnknownBuild is returned when the build does not exist or has been pruned.
	ErrUnknownBuild = errors.New("no such build")
	// ErrUnknownJob is returned when there is no such job.
	ErrUnknownJob = errors.New("no such job")
	// ErrUnknownNode is returned when the node has never registered or has been removed.
	ErrUnknownNode = errors.New("no such node")
	// ErrEnded is returned when the build has ended and can no longer change.
	ErrEnded = errors.New("the build has ended")
	// ErrUnfinished is returned on a request to re-run some jobs that cannot be re-run until their build has ended.
	ErrUnfinished = errors.New("the build has not ended")
	// ErrNoneFailed is returned on a request to re-run the failed jobs of a build that passed.
	ErrNoneFailed = errors.New("the build has no failed jobs")
	// ErrNotRunnable is returned on a request to retry a job that was skipped or whose dependencies did not pass.
	ErrNotRunnable = errors.New("the job would not run")
	// ErrNoCheckpoint is returned on a request to retry a job from a step that has no usable checkpoint before it.
	ErrNoCheckpoint = errors.New("the job has no checkpoint")
	// ErrQueueFull is returned when a repository has reached its limit of unfinished builds.
	ErrQueueFull = errors.New("the queue is full")
	// ErrNotEnded is returned on a request to seal the log of an attempt that has not ended.
	ErrNotEnded = errors.New("the attempt has not ended")
	// ErrStale is returned when a report is not about the current attempt. The caller must discard the attempt's
	// result.
	ErrStale = errors.New("the attempt has been superseded")
	// ErrNotQueued is returned when the job to be placed is not queued.
	ErrNotQueued = errors.New("the job is not queued")
	// ErrNodeChanged is returned when the node was restarted or drained since the
	// placement was planned.
	ErrNodeChanged = errors.New("the node has been restarted or drained")
	// ErrNoRoom is returned when the node has too few free resources.
	ErrNoRoom = errors.New("the node has too few free resources for the job")
	// ErrGroupFull is returned when the job's concurrency group is at its limit.
	ErrGroupFull = errors.New("the job's concurrency group is full")
	// ErrNotHeld is returned when the job is not awaiting approval.
	ErrNotHeld = errors.New("the job is not awaiting approval")
	// ErrJobEnded is returned on a request to cancel a job that has ended, or to decide on one of its steps.
	ErrJobEnded = errors.New("the job has ended")
	// ErrNotPlaced is returned for a decision on a step of a job that has no active attempt.
	ErrNotPlaced = errors.New("the job is not assigned to a node yet; steps are approved separately for each attempt")
	// ErrNoStep is returned when the job has no step of that name.
	ErrNoStep = errors.New("the job has no such step")
	// ErrNotManual is returned when the step does not require approval.
	ErrNotManual = errors.New("the step does not require approval: it is skipped or does not have \"when: manual\"")
	// ErrDecided is returned when the step already has the opposite decision.
	ErrDecided = errors.New("the step already has the opposite decision")
	// ErrTokenConflict is returned when a token's name or value is in use, or the token limit is reached.
	ErrTokenConflict = errors.New("cannot create the token")
	// ErrUnknownRepo is returned when there is no such repository.
	ErrUnknownRepo = errors.New("no such repository")
	// ErrRepoExists is returned when a repository's name is in use.
	ErrRepoExists = errors.New("the repository already exists")
	// ErrRepoDisabled is returned for a new build of a disabled repository.
	ErrRepoDisabled = errors.New("the repository is disabled")
	// ErrRepoBusy is returned when the repository to be removed has a running job.
	ErrRepoBusy = errors.New("the repository has a running job")
	// ErrRepoChanged is returned when a secret was set while its repository was being renamed.
	ErrRepoChanged = errors.New("the repository changed during the rename")
	// ErrUnknownSecret is returned when there is no such secret.
	ErrUnknownSecret = errors.New("no such secret")
	// ErrDenied is returned for the approval of a job that a restriction forbids to run.
	ErrDenied = errors.New("the job may not run")
	// ErrNodeBusy is returned when the node to be removed still has jobs.
	ErrNodeBusy = errors.New("the node still has jobs placed on it")
	// ErrNotApproved is returned when some jobs of a fork's build are re-run, but its commit lacks an approval.
	ErrNotApproved = errors.New("the commit of this fork needs an approval")
	// ErrTooMany is returned when the limit on forges and webhooks is reached.
	ErrTooMany = errors.New("the limit of 100 forges and webhooks is reached: remove one first")
	// ErrVersionTooNew is returned when a command needs a state version that some node with a copy of the Raft log
	// does not support.
	ErrVersionTooNew = errors.New("not all nodes support this feature yet")
	// ErrTooLarge is returned by a proposer when a command does not fit in a Raft log entry. The command was not
	// proposed.
	ErrTooLarge = errors.New("the command exceeds the size limit of a Raft log entry (256 KiB)")
	// ErrNotRunning is returned on a request to open a shell in a job that is neither running nor failed.
	ErrNotRunning = errors.New("the job is not running")
	// ErrInvalid is returned when a command is malformed.
	ErrInvalid = errors.New("invalid command")
)

func attemptName(job JobID, n int) string { return fmt.Sprintf("%s#%d", job, n) }
