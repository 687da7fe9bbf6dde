package fsm

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// decideStep approves or rejects a manual step of the current attempt. The node receives the decision with its next
// list of assignments.
func (tx *txn) decideStep(c *DecideStep) error {
	old, ok := tx.jobs.Get(c.Job.key())
	switch {
	case !ok:
		return ErrUnknownJob
	case old.Status.Terminal():
		return ErrJobEnded
	}
	if err := old.checkManualStep(c.Step); err != nil {
		return err
	}
	if !old.Status.Placed() {
		return ErrNotPlaced
	}
	a, _ := old.Current()
	if c.N != 0 && c.N != a.N { // for an earlier attempt; each attempt needs its own approval
		return ErrStale
	}
	for _, d := range a.Decisions {
		switch {
		case d.Step != c.Step:
		case d.Approve != c.Approve:
			return ErrDecided
		default:
			return nil // a duplicate is not an error
		}
	}
	if c.Approve && old.Overtaken != "" {
		return fmt.Errorf("%w: it is being %s", ErrDenied, old.Overtaken)
	}
	j := *old
	j.Comment = cmp.Or(c.Comment, j.Comment)
	j.Rollback = cmp.Or(tx.newRollback(c.Rollback && c.Approve, j.Repo, c.By), j.Rollback)
	if conflict, ok := tx.findStepConflict(&j, c.Step); ok && c.Approve {
		if conflict.env.RequireRollback {
			return fmt.Errorf("%w: %s", ErrRollback, conflict.refusal("approve", j.ID))
		}
		j.RollbackWarning = conflict.warning(j.Repo)
	}
	j.Attempts = slices.Clone(old.Attempts)
	last := &j.Attempts[len(j.Attempts)-1]
	last.Decisions = append(slices.Clip(a.Decisions), StepDecision{Step: c.Step, Approve: c.Approve, By: c.By, At: tx.now})
	if j.Rollback != old.Rollback && tx.version >= stateversion.SafeDefaults {
		j.Requested = j.Rollback.At.Audit
		tx.recheckDeployments(j.Repo)
	}
	tx.putJob(&j)
	tx.auditStepDecision(c, &j)
	return nil
}

// needsApprovalOf reports whether the job has a manual step with that name, and its current attempt has no approval for it.
func (j *Job) needsApprovalOf(step string) bool {
	a, _ := j.Current()
	approved := slices.ContainsFunc(a.Decisions, func(d StepDecision) bool { return d.Step == step && d.Approve })
	return !approved && j.checkManualStep(step) == nil
}

// auditStepDecision records a decision that has a comment or concerns a deployment.
func (tx *txn) auditStepDecision(c *DecideStep, j *Job) {
	if tx.version < stateversion.Outcomes || c.Comment == "" && j.Environment() == "" {
		return
	}
	action := AuditJobRejected
	if c.Approve {
		action = AuditJobApproved
	}
	tx.audit(AuditEvent{
		Did: action, By: c.By, On: j.ID.String() + " step " + c.Step, Repo: j.Repo, Build: j.ID.Build, Comment: c.Comment,
	})
}

// checkManualStep returns an error unless the job has a manual step with the given name.
func (j *Job) checkManualStep(step string) error {
	if j.Spec == nil {
		return ErrNoStep
	}
	err := ErrNoStep
	for i := range j.Spec.Steps {
		s := &j.Spec.Steps[i]
		switch {
		case s.Name != step:
		case s.When.Manual && s.Skip == "":
			return nil
		default:
			err = ErrNotManual
		}
	}
	return err
}
