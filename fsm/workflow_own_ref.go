package fsm

// This file decides which commits a checkout step may get if it names the build's own branch or tag.

import (
	"cmp"
	"slices"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// OwnRefRule returns the rule for a job's checkout steps. A deployment, an approval and a retry are all about the build's
// commit, so another push must not replace it.
func (s *State) OwnRefRule(b *Build, j *Job) jobspec.RefRule {
	switch {
	case j.Kind == KindPlan:
		return jobspec.RefRule{}
	case b.Commit.Bundle != "":
		return jobspec.RefRule{Fixed: true}
	}

	tx := begin(s, s.index)
	needs := tx.neededJobs(j)
	if tx.isPartOfRollback(j, needs) {
		return tx.rollbackRule(b, j, needs)
	}

	isRetry := b.RetryOf != 0 || len(j.EarlierRuns) > 0
	if !isRetry && b.Rollback == nil && !s.hasApproval(b) && !s.leadsToDeployment(j) {
		return jobspec.RefRule{}
	}

	pushers := tx.withOtherRuns(b, append(needs, j))
	expectsPush := len(needs) > 0 && (!j.namesOwnRef() || slices.ContainsFunc(tx.withOtherRuns(b, needs), s.couldPush))

	return jobspec.RefRule{
		Guarded:    true,
		Commits:    createdCommits(pushers),
		Standalone: !expectsPush && !slices.ContainsFunc(pushers, j.followsInMatrix),
		Repeated:   isRetry || len(j.Attempts) > 1,
	}
}

// namesOwnRef reports whether the node prepares a checkout of the build's own branch or tag for j.
func (j *Job) namesOwnRef() bool {
	spec := j.stepRuntime()
	return spec != nil && slices.ContainsFunc(spec.Checkouts, func(c jobspec.Checkout) bool { return c.OwnRef })
}

// couldPush reports whether a job has had credentials with which it may have moved a ref, or access to those of a host.
func (s *State) couldPush(j *Job) bool {
	if j.IsTrigger() || j.ReusedFrom != nil || j.Spec.HasHostAccess() {
		return true
	}

	mayBeOnHost := func(a Attempt) bool {
		n, ok := s.Node(a.Node)
		return !ok || n.Executor != "docker"
	}
	if len(j.Attempts) == 0 || slices.ContainsFunc(j.Attempts, mayBeOnHost) {
		return len(j.Attempts) > 0
	}

	b, _ := s.Build(j.ID.Build)
	g := s.JobGrant(b, j)
	writes := g.ForgeToken != nil && len(g.ForgeToken.Permissions.Above(readsAll)) > 0
	return writes || g.Refusal != "" || len(g.Secrets) > 0 || g.Identity != nil
}

var readsAll = credential.Permissions{credential.AnyScope: credential.Read}

// neededJobs returns the direct and indirect dependencies of j, without plan jobs.
func (tx *txn) neededJobs(j *Job) (needs []*Job) {
	findDependency(tx.jobs.Get, j, func(need *Job) (stop bool) {
		if need.Kind != KindPlan {
			needs = append(needs, need)
		}
		return false
	})
	return needs
}

// isPartOfRollback reports whether j, or one of the jobs that it needs, belongs to a rollback.
func (tx *txn) isPartOfRollback(j *Job, needs []*Job) bool {
	return tx.rollsBackOwnCommit(j) || slices.ContainsFunc(needs, tx.rollsBackOwnCommit)
}

// rollbackRule returns the rule for a job that is part of a rollback. It gets what its build has pushed outside rollbacks.
func (tx *txn) rollbackRule(b *Build, j *Job, needs []*Job) jobspec.RefRule {
	pushers := tx.withOtherRuns(b, needs)
	commits := createdCommits(pushers)

	last := b.lastCheckout(j)
	if last.SHA != "" {
		return jobspec.RefRule{Fixed: true, Earlier: last.SHA, Commits: last.createdSince(commits)}
	}

	// A commit that was created during a rollback may contain the one that the rollback replaces. The job does not run
	// without it either, until the user has seen that refusal.
	if !last.Refused && slices.ContainsFunc(pushers, func(job *Job) bool { return job.CommittedInRollback }) {
		return jobspec.RefRule{Guarded: true, Commits: commits, AfterRollbackCommit: true}
	}
	return jobspec.RefRule{Fixed: true, Guarded: true, Commits: commits}
}

// followsInMatrix reports whether j has had to wait for another job, in a matrix that runs one at a time.
func (j *Job) followsInMatrix(other *Job) bool {
	w := j.workflow()
	if w == nil || other.Name == j.Name || len(other.Attempts) == 0 {
		return false
	}
	return w.MaxParallel == 1 || slices.ContainsFunc(w.Calls, func(c jobspec.Call) bool { return c.MaxParallel == 1 })
}

// hasApproval reports whether a user has approved a job of b, or must approve one of its steps.
func (s *State) hasApproval(b *Build) bool {
	isManual := func(step pipeline.Step) bool { return step.When.Manual }
	for j := range s.Jobs(b.ID) {
		if j.Kind != KindPlan && (j.ApprovedBy != "" || slices.ContainsFunc(j.Spec.Steps, isManual)) {
			return true
		}
	}
	return false
}

// leadsToDeployment reports whether j deploys, or is needed by a job that may deploy its files or its push.
func (s *State) leadsToDeployment(j *Job) bool {
	all := &Job{ID: j.ID} // it needs every deployment
	for other := range s.Jobs(j.ID.Build) {
		isLeftOut := other.Status == Skipped && other.Cause != CauseNeeds // any other job can still be retried
		if other.declared().mayDeploy() && !isLeftOut {
			all.Needs = append(all.Needs, other.ID.Seq)
		}
	}
	return j.Environment() != "" || findDependency(s.jobs.Get, all, func(need *Job) bool { return need.ID == j.ID }) != nil
}

// mayDeploy reports whether the job has an environment, a trigger or an approval, or may add a job that has one.
func (j *Job) mayDeploy() bool {
	if j.Spec == nil {
		return false
	}
	if w := j.workflow(); w != nil && len(w.Environments) > 0 {
		return true
	}
	return j.Environment() != "" || j.Spec.Trigger != nil || j.Spec.When.Manual || j.Spec.Generate != nil
}

// withOtherRuns returns some jobs of b with the rest of their matrices, also from the builds that b retries.
func (tx *txn) withOtherRuns(b *Build, jobs []*Job) (all []*Job) {
	names := make(map[string]bool)
	for _, j := range jobs {
		names[j.nameInFile()] = true
	}

	for ok := true; ok; b, ok = tx.builds.Get(b.RetryOf.key()) {
		for _, j := range collect(&tx.jobs, b.ID.key()) {
			if j.Kind != KindPlan && names[j.nameInFile()] {
				all = append(all, j)
			}
		}
		if b.RetryOf >= b.ID {
			break
		}
	}
	return all
}

// createdCommits returns the commits that some jobs have created with git.
func createdCommits(jobs []*Job) (commits []string) {
	for _, j := range jobs {
		commits = append(commits, j.Commits...)
	}

	slices.Sort(commits)
	return slices.Compact(commits)
}

// rollsBackOwnCommit reports whether j belongs to a rollback to its build's commit. If a rollback only starts a build of
// a ref's head, that is an ordinary build.
func (tx *txn) rollsBackOwnCommit(j *Job) bool {
	b := tx.buildOf(j)
	r := tx.rollbackOf(j)
	isOfHead := r == b.Rollback && b.RetryOf == 0 && b.RefState == RefCurrent
	return r != nil && !isOfHead && (b.Source == nil || r != b.Source.Rollback || b.Source.SHA == b.Commit.SHA)
}

// nameInFile identifies a job in the builds of a repository. The jobs of a matrix have the same one.
func (j *Job) nameInFile() string {
	j = j.declared()
	switch {
	case j.Spec == nil:
		return ""
	case j.workflow() != nil:
		return j.workflow().File + " " + j.workflow().Key
	}
	return cmp.Or(j.Spec.Of, j.Name)
}
