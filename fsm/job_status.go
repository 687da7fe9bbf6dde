package fsm

// Status is the state of a build, job or attempt.
type Status string

// The statuses. Passed, Failed, Errored, Canceled and Skipped are terminal.
const (
	Blocked  Status = "blocked"  // waiting for its dependencies
	Held     Status = "held"     // awaiting approval
	Queued   Status = "queued"   // waiting for a node
	Assigned Status = "assigned" // placed, but not yet confirmed by the node
	Running  Status = "running"
	Passed   Status = "passed"
	Failed   Status = "failed"   // the user's commands failed
	Errored  Status = "errored"  // it could not be started or completed
	Canceled Status = "canceled" // by a user or a newer build, or because a dependency did not pass
	Skipped  Status = "skipped"  // its "when" condition was not met
)

// AwaitingApproval is a value of Build.Outcome. No build, job or attempt has it as its status.
const AwaitingApproval Status = "awaiting_approval"

// Terminal reports whether s is a final status.
func (s Status) Terminal() bool {
	return s == Passed || s == Failed || s == Errored || s == Canceled || s == Skipped
}

// Placed reports whether a job with status s is placed on a node.
func (s Status) Placed() bool { return s == Assigned || s == Running }

// Cause says why a job or attempt did not pass.
type Cause string

// The causes. ImagePull, Checkout, Engine and NodeLost are infrastructure failures and are retried by default. The
// others are retried only if the job's retry policy covers them.
const (
	CauseFailure   Cause = "failure"    // a step exited with a non-zero code
	CauseTimeout   Cause = "timeout"    // the job or a step timed out
	CauseOOM       Cause = "oom"        // it exceeded its memory limit
	CauseImagePull Cause = "image_pull" // the image could not be pulled
	CauseCheckout  Cause = "checkout"   // the commit could not be fetched
	CauseEngine    Cause = "engine"     // the container engine refused to create or start a container
	CauseNodeLost  Cause = "node_lost"  // the node was lost during the attempt, or ran out of memory
	CauseCanceled  Cause = "canceled"   // a user canceled it
	CauseConfig    Cause = "config"     // narwhal.yml is missing or invalid
	CauseNeeds     Cause = "needs"      // a dependency did not pass
	CauseRejected  Cause = "rejected"   // approval was denied or expired, or a deployment needed a rollback
	CauseDenied    Cause = "denied"     // its environment or one of its secrets refused the build
	CauseReplaced  Cause = "replaced"   // a newer build in its concurrency group or on its ref replaced it
	CauseSkipped   Cause = "skipped"    // the commit message has a marker such as [skip ci]

	CauseFailFast   Cause = "fail_fast"  // another job of its matrix or parallel job failed
	CauseDownstream Cause = "downstream" // the build of a trigger job did not pass, or could not be created

	CauseNotRunHere  Cause = "not_run_here"  // skipped: it needs Windows, macOS or GitHub, or a rule leaves it out; passed: up to such a step
	CauseNeedsNotRun Cause = "needs_not_run" // errored: it needs a job that is not run here
)
