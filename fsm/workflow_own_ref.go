package fsm

// This file decides which commits a checkout step may get if it names the build's own branch or tag.

import (
	"math"
	"slices"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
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

	rule := jobspec.RefRule{Guarded: j.Environment() != "" || b.RetryOf != 0 || len(j.EarlierRuns) > 0}
	for other := range s.Jobs(b.ID) {
		rule.Guarded = rule.Guarded || other.ApprovedBy != "" && other.Kind != KindPlan
	}
	if !rule.Guarded {
		return jobspec.RefRule{}
	}

	rule.Commits = slices.Clone(j.Commits) // of its earlier run
	rule.Standalone = true
	findDependency(s.jobs.Get, j, func(need *Job) (stop bool) {
		rule.Commits = append(rule.Commits, need.Commits...)
		rule.Standalone = rule.Standalone && need.Kind == KindPlan
		return false
	})

	if !rule.Standalone {
		rule.Later = s.laterCommits(b, j)
	}
	return rule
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

// laterCommits returns the commits of the pushes that have followed b's commit, for as long as each has its own run of j.
// The push of a job has none, because the workflow would start itself forever. A gap may hide such a push.
func (s *State) laterCommits(b *Build, j *Job) (commits []string) {
	head := b.Commit.SHA
	pushes := pushesOf(s.pushes.Root(), s.builds.Get, &b.Commit, math.MaxUint64)
	for {
		i := slices.IndexFunc(pushes, func(push *Build) bool {
			return push.Commit.previous() == head && !push.Commit.Unverified && s.alsoRuns(push, j)
		})
		if i < 0 {
			return commits
		}

		head = pushes[i].Commit.SHA
		commits = append(commits, head)
		pushes = slices.Delete(pushes, i, i+1) // a ref can return to an earlier commit
	}
}

// alsoRuns reports whether a build has the job j of another build, and no condition has skipped it.
func (s *State) alsoRuns(b *Build, j *Job) bool {
	for other := range s.Jobs(b.ID) {
		isSame := other.declared().Name == j.Name
		if w, own := other.declared().workflow(), j.workflow(); w != nil && own != nil { // a matrix may not be expanded yet
			isSame = w.File == own.File && w.Key == own.Key
		}

		if isSame && (other.Status != Skipped || other.Cause == CauseNeeds) {
			return true
		}
	}
	return false
}
