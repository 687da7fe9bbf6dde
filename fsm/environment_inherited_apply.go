package fsm

// A branch also runs jobs for changes that it has not made; see pipeline.Job.Inherited. Its files for such a job may be older
// than the published ones. This file keeps the job from publishing them without an approval. It uses no job's name.

import (
	"fmt"
	"slices"
)

func (j *Job) isInherited() bool {
	spec := j.declared().Spec
	return spec != nil && spec.Inherited
}

// isInheritedRun reports whether only inherited changes have selected the jobs of a run.
func isInheritedRun(run []*Job) bool {
	isOwn := func(j *Job) bool { return j.Status != Skipped && !j.isInherited() }
	return slices.ContainsFunc(run, (*Job).isInherited) && !slices.ContainsFunc(run, isOwn)
}

// mayPublishOlder reports whether an inherited job may replace files that its commit lacks. In an environment, the commit
// must contain the current deployments of all other refs. Elsewhere there is no record, so it must be the head of the default
// branch.
func (tx *txn) mayPublishOlder(j *Job) bool {
	if !j.isInherited() {
		return false
	}

	b := tx.buildOf(j)
	if !tx.policy().publishesUnapproved(b, j, tx.withPools(tx.Nodes())) || tx.rollbackOf(j) != nil {
		return false
	}

	if c, ok := tx.findConflict(j); ok && c.env.RequireRollback { // refuseOlder ends it
		return false
	}

	sha := b.Commit.SHA
	if b.Source != nil { // the job may check out the commit of its run
		sha = b.Source.SHA
	} else if env, ok := tx.policy().environment(j.Repo, j.Environment()); ok {
		deletedAt := tx.branchOf(&b.Commit).DeletedAt
		return slices.ContainsFunc(env.active(), func(d *Deployment) bool {
			isOwn := d.Ref == b.Commit.Ref && d.Job.Build >= deletedAt // the branch may be reset, or far ahead of it
			return !isOwn && d.SHA != sha && !b.History.hasAncestor(d.SHA)
		})
	}

	head := tx.defaultHead(b.Commit)
	return head != "" && head != sha
}

// followsInherited reports whether j would deploy the service of other, an inherited job of another ref in its
// environment that no user has approved. That job must not end last.
func (tx *txn) followsInherited(j, other *Job) bool {
	if !other.isInherited() || other.ApprovedBy != "" {
		return false
	}

	own, theirs := tx.deploymentOf(j), tx.deploymentOf(other)
	return own.Ref != theirs.Ref && !j.SkipsAllSteps() && !other.SkipsAllSteps() && theirs.competesWith(own)
}

// defaultHead returns the last planned push of the default branch of c's repository, or "".
func (tx *txn) defaultHead(c Commit) string {
	head, _ := tx.defaultBranchOf(c).plan("")
	return head.SHA
}

// BaseHead returns the last planned push of the default branch, if b is for the push of another branch. Otherwise it returns "".
func (s *State) BaseHead(b *Build) string {
	tx := begin(s, s.index)
	if b.Commit.Event != EventPush || b.Commit.Ref == tx.defaultRef(b.Commit.Repo) {
		return ""
	}
	return tx.defaultHead(b.Commit)
}

// holdIfInherited holds a queued job if its environment has since got a deployment that the job's commit lacks. A job that
// is between two attempts ends instead, because it may have changed the environment, and a hold would hide that.
func (tx *txn) holdIfInherited(j *Job) (changed bool) {
	if j.Status != Queued || j.Kind != KindRun || tx.buildOf(j).Source != nil || !tx.mayPublishOlder(j) {
		return false
	}

	if len(j.runAttempts()) == 0 {
		tx.holdQueued(j)
		return true
	}

	message := fmt.Sprintf("%sthis branch has not changed the job's files, and lacks a commit that %s has got since; "+
		"to deploy them anyway, run `narwhal retry %s` and approve the job", notDeployed, j.Environment(), j.ID)
	tx.endJob(j, Outcome{Status: Errored, Cause: CauseDenied, Message: message})
	return true
}
