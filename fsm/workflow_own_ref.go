package fsm

// This file decides which commits a checkout step may get if it names the build's own branch or tag.

import (
	"cmp"
	"math"
	"slices"
	"time"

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
	case s.rollsBackOwnCommit(b, j):
		return jobspec.RefRule{Fixed: true, Commits: s.commitsBeforeRollback(j)}
	}

	isRetry := b.RetryOf != 0 || len(j.EarlierRuns) > 0
	if !isRetry && !s.hasApproval(b) && !s.leadsToDeployment(j) {
		return jobspec.RefRule{}
	}

	own := []*Job{j} // their pushes are what j is meant to get
	findDependency(s.jobs.Get, j, func(need *Job) (stop bool) {
		if need.Kind != KindPlan {
			own = append(own, need)
		}
		return false
	})

	pushers := s.withOtherRuns(b, own)
	rule := jobspec.RefRule{Guarded: true, Commits: createdCommits(pushers)}
	rule.Standalone = len(own) == 1 && !isRetry && len(j.Attempts) <= 1
	if !rule.Standalone {
		rule.Later = s.laterCommits(b, j, pushers)
	}
	return rule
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
		w := other.declared().workflow()
		mayDeploy := other.declared().Environment() != "" || w != nil && len(w.Environments) > 0
		if mayDeploy && !other.Status.Terminal() {
			all.Needs = append(all.Needs, other.ID.Seq)
		}
	}
	return j.Environment() != "" || findDependency(s.jobs.Get, all, func(need *Job) bool { return need.ID == j.ID }) != nil
}

// withOtherRuns returns some jobs of b with the rest of their matrices, also from the builds that b retries.
func (s *State) withOtherRuns(b *Build, jobs []*Job) (all []*Job) {
	names := make(map[string]bool)
	for _, j := range jobs {
		names[j.nameInFile()] = true
	}

	for ok := true; ok; b, ok = s.Build(b.RetryOf) {
		for j := range s.Jobs(b.ID) {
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

// rollsBackOwnCommit reports whether j belongs to a rollback to b's commit. If a rollback only starts a build of a ref's
// head, that is an ordinary build.
func (s *State) rollsBackOwnCommit(b *Build, j *Job) bool {
	r := s.RollbackOf(j)
	return r != nil && (b.Source == nil || r != b.Source.Rollback || b.Source.SHA == b.Commit.SHA)
}

// commitsBeforeRollback returns the commits that the dependencies of j have created before its rollback. A newer one may
// contain the commit that the rollback replaces.
func (s *State) commitsBeforeRollback(j *Job) (commits []string) {
	findDependency(s.jobs.Get, j, func(need *Job) (stop bool) {
		if need.TakenFrom != nil || s.RollbackOf(need) == nil {
			commits = append(commits, need.Commits...)
		}
		return false
	})
	return commits
}

// laterCommits returns the commits of the pushes that have followed b's commit, for as long as each has its own run of j
// and cannot come from one of the pushers. A gap may hide the push of a job.
func (s *State) laterCommits(b *Build, j *Job, pushers []*Job) (commits []string) {
	head := b.Commit.SHA
	pushes := pushesOf(s.pushes.Root(), s.builds.Get, &b.Commit, math.MaxUint64)
	for {
		i := slices.IndexFunc(pushes, func(push *Build) bool {
			return push.Commit.previous() == head && !push.Commit.Unverified && s.alsoRuns(push, j)
		})
		if i < 0 || slices.ContainsFunc(pushers, func(job *Job) bool { return job.mayHavePushed(pushes[i].CreatedAt) }) {
			return commits
		}

		head = pushes[i].Commit.SHA
		commits = append(commits, head)
		pushes = slices.Delete(pushes, i, i+1) // a ref can return to an earlier commit
	}
}

// maxPushDelay is how long after a push its build may be created.
const maxPushDelay = 5 * time.Minute

// mayHavePushed reports whether the job had credentials to push, and ran shortly before a build was created.
func (j *Job) mayHavePushed(created time.Time) bool {
	secrets := j.Spec.SecretNames()
	if w := j.workflow(); w != nil {
		secrets = slices.Concat(secrets, w.Secrets)
	}

	hasSecret := slices.ContainsFunc(secrets, func(name string) bool { return name != credential.ForgeTokenName })
	hasSecret = hasSecret || j.workflow() != nil && j.workflow().AllSecrets
	mayWrite := j.Spec.Credentials.WantsIDTokens() || j.Spec.Credentials.ForgePermissions().Of("contents") == credential.Write

	return (hasSecret || mayWrite) && slices.ContainsFunc(j.Attempts, func(a Attempt) bool {
		return !created.Before(a.AssignedAt) && (a.EndedAt.IsZero() || created.Before(a.EndedAt.Add(maxPushDelay)))
	})
}

// alsoRuns reports whether a build has the job j of another build, and no condition can skip it.
func (s *State) alsoRuns(b *Build, j *Job) bool {
	for other := range s.Jobs(b.ID) {
		isExpanded := other.Kind == KindPlan && other.Status == Passed // the jobs that it has added decide
		if other.nameInFile() != j.nameInFile() || isExpanded || other.mayBeSkipped() {
			continue
		}
		if len(other.Attempts) > 0 || findDependency(s.jobs.Get, other, (*Job).mayBeSkipped) == nil {
			return true
		}
	}
	return false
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

// mayBeSkipped reports whether a condition has skipped the job, or may still do so although its dependencies pass.
func (j *Job) mayBeSkipped() bool {
	if j.Status.Terminal() {
		return j.Status == Skipped && j.Cause != CauseNeeds
	}
	return j.IsFollowUp() || j.workflow() != nil && !runsAfterSuccess(j.workflow())
}
