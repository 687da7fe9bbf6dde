package fsm

// This file keeps a deployment from starting twice by itself. Its steps change another system, so only a person or the
// job's own file can decide that they are safe to repeat.

import (
	"fmt"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

// startsOnce returns the value of Job.StartsOnce for a job that is being placed.
func (p policy) startsOnce(j *Job) bool {
	if p.version < stateversion.SafeDefaults || j.Kind != KindRun || j.Environment() == "" {
		return false
	}

	env, exists := p.environment(j.Repo, j.Environment())
	return j.workflow() != nil || !exists || env.StartsOnce
}

// Exclusive reports whether the job must never run twice at once. Its node stops it before the leader can declare it
// lost. A deployment is not exclusive by default, because a short time without a leader would stop it in mid-step.
func (j *Job) Exclusive() bool { return j.Spec != nil && j.Spec.OnNodeLoss == pipeline.NodeLossFail }

// FailsOnNodeLoss reports whether the job ends, instead of running again, if its node is lost during a step.
func (j *Job) FailsOnNodeLoss() bool {
	return j.Exclusive() || j.StartsOnce && !j.asksForRerun(CauseNodeLost, 0)
}

// AwaitsSilentNode reports whether a placed job stays on a node that has stopped responding. That applies to a deployment
// in a concurrency group: it may still be running, so the group's next job must not start. A user ends the wait by
// canceling the job.
func (j *Job) AwaitsSilentNode() bool {
	if !j.StartsOnce || j.Abandoned || j.Exclusive() || j.movesOnNodeLoss() {
		return false
	}

	if a, _ := j.Current(); a.Preparing {
		return false
	}

	_, grouped := j.Group()
	w := j.workflow()
	return grouped || w != nil && len(w.Groups) > 0
}

// endPreparation allows the node of an attempt to start its steps.
func (tx *txn) endPreparation(ref AttemptRef) error {
	j, a, err := tx.attempt(ref)
	if err != nil {
		return err
	}
	if a.Status.Terminal() {
		return ErrStale
	}

	a.Preparing = false
	tx.putJob(j)
	return nil
}

// endAllPreparations assumes that every placed deployment may have started, because the log has lost entries.
func (tx *txn) endAllPreparations() {
	for _, j := range collect(&tx.placed, nil) {
		if a, _ := j.Current(); a.Preparing {
			_ = tx.endPreparation(j.Ref(a)) // the attempt is the current one, and has not ended
		}
	}
}

// abandonDeployments sets Abandoned for the jobs that a user cancels. prefix is the key of a job or a build.
func (tx *txn) abandonDeployments(prefix []byte) {
	for _, j := range collect(&tx.jobs, prefix) {
		if j.Status.Placed() && j.CanceledBy != "" && j.AwaitsSilentNode() {
			next := *j
			next.Abandoned = true
			tx.putJob(&next)
		}
	}
}

// movesOnNodeLoss reports whether the job's file has on_node_loss: rerun or resume.
func (j *Job) movesOnNodeLoss() bool {
	return j.Spec.ExplicitRerun || j.Spec.OnNodeLoss == pipeline.NodeLossResume
}

// asksForRerun reports whether the job's file asks for another attempt after this kind of failure.
func (j *Job) asksForRerun(cause Cause, exitCode int) bool {
	if cause == CauseNodeLost && j.movesOnNodeLoss() {
		return true
	}

	r := j.Spec.Retry
	if r == nil || r.Max == 0 {
		return false
	}
	if len(r.When) == 0 && len(r.ExitCodes) > 0 && cause != CauseFailure { // only those codes are known to be safe
		return false
	}
	return policyCovers(r, cause, exitCode)
}

// refuseRerun reports whether a job must not start again by itself after an attempt that ended with o. If so, it adds
// the reason to o.Message. Every automatic rerun of an attempt that a node may have accepted must pass this check.
func (tx *txn) refuseRerun(j *Job, o *Outcome) bool {
	if !j.StartsOnce || o.startedNoStep() || j.asksForRerun(o.Cause, o.ExitCode) {
		return false
	}
	if tx.repeatsInterruptedAttempt(j) { // queue holds it for a new approval
		return false
	}

	if o.Message != "" {
		o.Message += "; "
	}
	o.Message += fmt.Sprintf("not rerun, because a step may already have changed environment %s; "+
		"to deploy again, run `narwhal retry %s`", j.Environment(), j.ID)
	if j.Spec.When.Manual || tx.policy().needsApprover(j) {
		o.Message += ", which needs a new approval"
	}
	return true
}

// startedNoStep reports whether it is certain that no step of the attempt has started. The attempt's status cannot show
// that, because a node starts the steps before it reports the start.
func (o *Outcome) startedNoStep() bool {
	// A worker of release 211aa235 does not set Unstarted.
	failedInSetup := (o.Cause == CauseCheckout || o.Cause == CauseImagePull) && len(o.Steps) == 0
	return o.Unstarted || o.FailedStart != "" || failedInSetup
}
