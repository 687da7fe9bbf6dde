package fsm

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

// The audit actions for environments and restricted secrets.
const (
	AuditEnvironmentSet     AuditAction = "environment_set"
	AuditEnvironmentRemoved AuditAction = "environment_removed"
	AuditSecretRestricted   AuditAction = "secret_restricted"
	AuditSecretUnrestricted AuditAction = "secret_unrestricted"
)

func (tx *txn) setEnvironment(c *SetEnvironment) error {
	if tx.version < stateversion.Trust {
		return fmt.Errorf("%w: upgrade all nodes before you create an environment", ErrVersionTooNew)
	}
	if err := pipeline.CheckEnvironmentName(c.Name); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	r, ok := tx.repos.Get(nameKey(c.Repo))
	if !ok {
		return ErrUnknownRepo
	}
	env := Environment{Name: c.Name, RequireRollback: tx.version >= stateversion.Outcomes}
	env.StartsOnce = tx.version >= stateversion.SafeDefaults
	if i, found := r.findEnvironment(c.Name); found {
		env = *r.Environments[i]
	} else if len(r.Environments) >= maxEnvironments {
		return fmt.Errorf("%w: %s has %d environments, which is the limit; remove one first", ErrInvalid, c.Repo, maxEnvironments)
	}
	env.Restriction, env.Approvers, env.By, env.At = nil, c.Approvers, c.By, tx.now
	if c.RequireRollback != nil {
		env.RequireRollback = *c.RequireRollback
	}
	if c.ForbidSelfApproval != nil {
		env.ForbidSelfApproval = *c.ForbidSelfApproval
	}
	if c.Restriction.Restricts() {
		env.Restriction = c.Restriction
	}
	if c.Restriction.Restricts() || len(env.Approvers) > 0 && tx.version >= stateversion.Outcomes {
		tx.pinCloneURL(c.Repo, c.By)
	}
	tx.putEnvironment(c.Repo, &env)
	tx.audit(AuditEvent{Did: AuditEnvironmentSet, By: c.By, On: c.Name, Repo: c.Repo})
	return nil
}

// putEnvironment stores an environment of an existing repository.
func (tx *txn) putEnvironment(repo string, env *Environment) {
	old, _ := tx.repos.Get(nameKey(repo))
	r := *old
	r.Environments = slices.Clone(old.Environments)
	if i, found := r.findEnvironment(env.Name); found {
		r.Environments[i] = env
	} else {
		r.Environments = slices.Insert(r.Environments, i, env)
	}
	tx.putRepo(&r)
	tx.recheckDeployments(repo)
}

func (tx *txn) removeEnvironment(c *RemoveEnvironment) error {
	old, ok := tx.repos.Get(nameKey(c.Repo))
	if !ok {
		return nil
	}
	i, found := old.findEnvironment(c.Name)
	if !found {
		return nil
	}
	r := *old
	r.Environments = slices.Concat(old.Environments[:i], old.Environments[i+1:])
	tx.putRepo(&r)
	deleteAll(&tx.secrets, nameKey(c.Repo, EnvironmentSecret(c.Name, "")))
	tx.audit(AuditEvent{Did: AuditEnvironmentRemoved, By: c.By, On: c.Name, Repo: c.Repo})
	return nil
}

// needsApprover reports whether the job's environment has approvers.
func (p policy) needsApprover(j *Job) bool {
	env, ok := p.environment(j.Repo, j.Environment())
	return ok && len(env.Approvers) > 0
}

// refuseJob ends a runnable job if a rule forbids it to run, and reports whether it did. A manual job is held instead,
// because most are never meant to run; its approval then fails.
func (tx *txn) refuseJob(j *Job) bool {
	if tx.version < stateversion.Trust && j.Environment() == "" {
		return false
	}
	j.NeedsApprover = tx.policy().needsApprover(j)
	reason := tx.policy().refusal(tx.buildOf(j), j)
	if reason == "" || j.Spec.When.Manual {
		return false
	}
	tx.endJob(j, Outcome{Status: Errored, Cause: CauseDenied, Message: reason})
	return true
}

// checkApproval returns an error that wraps ErrDenied if a held job could not run after its approval.
func (tx *txn) checkApproval(j *Job) error {
	if reason := tx.policy().refusal(tx.buildOf(j), j); reason != "" {
		return fmt.Errorf("%w: %s", ErrDenied, reason)
	}
	return nil
}

// recordDeployment adds or updates the deployment of a job that has started or ended. A job that ends without having
// run, or that has no step to run, is not a deployment.
func (tx *txn) recordDeployment(j *Job) {
	old, ok := tx.policy().environment(j.Repo, j.Environment())
	if !ok {
		return
	}
	a, _ := j.Current()
	if j.StartedAt.IsZero() && j.Status != Passed && len(a.Steps) == 0 {
		return
	}
	if j.Interrupted && j.QueuedAt.IsZero() { // its attempts are from before it was held, and have their own record
		return
	}
	// A job that runs again after it has ended is a new deployment.
	i := slices.IndexFunc(old.Deployments, func(d *Deployment) bool { return d.Job == j.ID && d.Status == Running })
	if i < 0 && tx.version >= stateversion.Outcomes && j.SkipsAllSteps() {
		return
	}
	b := tx.buildOf(j)
	d := &Deployment{
		Job: j.ID, JobName: j.Name, SHA: b.Commit.SHA, Ref: b.Commit.Ref, Verified: b.Verification == Verified,
		Event: b.TrustedEvent(), Message: b.Commit.Message, Author: b.Commit.Author, StartedBy: b.By,
		ApprovedBy: j.ApprovedBy, URL: cmp.Or(a.EnvironmentURL, j.Spec.EnvironmentURL), Status: j.Status,
		StartedAt: cmp.Or(j.StartedAt, a.AssignedAt), EndedAt: j.EndedAt,
	}
	env := *old
	env.Deployments = slices.Clone(old.Deployments)
	var earlier *Deployment
	if i >= 0 {
		earlier, env.Deployments[i] = env.Deployments[i], d
	} else {
		env.Deployments = slices.Insert(env.Deployments[:min(len(env.Deployments), maxDeployments-1)], 0, d)
	}
	if tx.version >= stateversion.Outcomes {
		tx.describeRollback(old, j, d, earlier)
		if d.Status == Passed && (a.ranNoStep() || j.wasNotRunHere()) {
			d.Status = Skipped
		}
	}
	d.UsedBuild = d.Source != nil && tx.usesBuildAfterRun(j)
	if d.Status == Passed {
		current := *d
		env.Current = &current
	}
	if d.Status == Passed && tx.version >= stateversion.SafeDefaults {
		tx.rerunAfterRollback(old, j)
		env.setDeployed(d)
	}
	if d.Status.Terminal() {
		d.History = nil
	}
	if d.Status.Terminal() && d.Source != nil {
		d.Source = new(*d.Source)
		d.Source.History = nil
	}
	tx.putEnvironment(j.Repo, &env)
}

// ranNoStep reports whether the attempt has results of steps, and each step was skipped or rejected.
func (a *Attempt) ranNoStep() bool {
	ran := func(s StepResult) bool { return s.Status != Skipped && s.Cause != CauseRejected }
	return len(a.Steps) > 0 && !slices.ContainsFunc(a.Steps, ran)
}
