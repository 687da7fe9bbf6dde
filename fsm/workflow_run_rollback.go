package fsm

// This file decides whether a rollback also applies to the build that follows its run.

import "slices"

// followsRollback reports whether b follows a run that is part of a rollback to a commit of b's own ref.
func (b *Build) followsRollback() bool {
	s := b.Source
	return b.Commit.run() != nil && s != nil && s.Rollback != nil && s.Trigger == "" && s.Ref == b.Commit.Ref
}

// rollsBackOneService reports whether a rollback has run a deployment, but not all jobs of its run. A build that follows
// the run may deploy another service.
func (tx *txn) rollsBackOneService(run []*Job) bool {
	isOutside := func(j *Job) bool { return j.TakenFrom != nil || tx.rollbackOf(j) == nil }
	deploys := func(j *Job) bool {
		return !isOutside(j) && (j.mayHaveDeployed() && !tx.onlyWaitedForTests(j) || tx.hasUsedCredential(j))
	}
	return slices.ContainsFunc(run, isOutside) && slices.ContainsFunc(run, deploys)
}

func (j *Job) mayHaveDeployed() bool { return j.Status != Skipped && j.mayDeploy() }

// hasUsedCredential reports whether j has run steps with its own means to change another system.
func (tx *txn) hasUsedCredential(j *Job) bool {
	if j.Kind != KindRun || j.IsTrigger() || j.StartedAt.IsZero() || j.SkipsAllSteps() {
		return false
	}

	p := tx.policy()
	return p.mayPublishWith(tx.buildOf(j), j, p.usedSecrets(j), slices.Values([]*Node(nil)))
}

// onlyWaitedForTests reports whether j is a trigger that has waited for a build that leads to no deployment.
func (tx *txn) onlyWaitedForTests(j *Job) bool {
	if j.Downstream == 0 || !j.Spec.Trigger.Wait || j.Environment() != "" || j.Spec.When.Manual {
		return false
	}

	r, ok := tx.repos.Get(nameKey(j.Spec.Trigger.Repo))
	if !ok {
		return false
	}

	leadsToDeployment := func(j *Job) bool { return j.mayHaveDeployed() || j.Kind == KindRun && r.asksForRunOf(j, "") }
	jobs := collect(&tx.jobs, j.Downstream.key())
	return len(jobs) > 0 && !slices.ContainsFunc(jobs, leadsToDeployment) // an archived build has no jobs here
}
