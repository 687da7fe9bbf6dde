package fsm

// Each pull request has its own preview, but the builds for their merges can all deploy the base branch. Only its script
// knows whether the job of a merge does that or removes a preview, so all such jobs are compared. Their builds run in
// order, which keeps a clean-up from being late.

import (
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// isPreviewRef reports whether a ref is neither a branch nor a tag, as that of a pull request is.
func isPreviewRef(ref string) bool { return cutRef(ref, "refs/heads/")+cutRef(ref, "refs/tags/") == "" }

// isPreview returns Deployment.Preview for the jobs of c.
func (c *Commit) isPreview() bool {
	return isPreviewRef(c.Ref) && (c.Activity == nil || !c.Activity.Merged)
}

// followsMerge reports whether d is of a pull request that was merged.
func (d *Deployment) followsMerge() bool { return isPreviewRef(d.Ref) && !d.Preview }

// isOtherPreview reports whether j and d are of different pull requests, and one of them only changes a preview.
func (tx *txn) isOtherPreview(j *Job, d *Deployment) bool {
	c := &tx.buildOf(j).Commit
	if tx.version < stateversion.SafeDefaults || c.Ref == d.Ref || !isPreviewRef(c.Ref) || !isPreviewRef(d.Ref) {
		return false
	}
	return c.isPreview() || d.Preview
}

// mayRemovePreview reports whether j is of a merged pull request that has used its environment before.
func (tx *txn) mayRemovePreview(j *Job) bool {
	c := &tx.buildOf(j).Commit
	env, ok := tx.policy().environment(j.Repo, j.Environment())
	if !ok || tx.version < stateversion.SafeDefaults || !isPreviewRef(c.Ref) || c.isPreview() {
		return false
	}

	isOwnPreview := func(own *Deployment) bool { return own.Ref == c.Ref && own.SHA != c.SHA }
	return slices.ContainsFunc(env.Deployments, isOwnPreview)
}

// followsMerge reports whether c is of a pull request that was merged.
func (c *Commit) followsMerge() bool { return c.closesPullRequest() && !c.isPreview() }

// earlierMerge returns the build of a merge for which the plan of b must wait, or nil. That is a merge into either branch
// of b's pull request. The plan waits instead of a job, because it holds no concurrency group that the earlier build may need.
func (tx *txn) earlierMerge(b *Build) (earlier *Build) {
	c := &b.Commit
	r, ok := tx.repos.Get(nameKey(c.Repo))
	if !ok || !c.followsMerge() || b.RetryOf != 0 || !slices.ContainsFunc(r.Environments, (*Environment).ordersCleanups) {
		return nil
	}

	tx.eachLive(func(other *Build) bool {
		isContained := other.Commit.Repo == c.Repo && (other.Commit.Base == c.Base || other.Commit.Base == c.SourceBranch)
		isActive := other.ID < b.ID && other.Outcome() != AwaitingApproval
		if isContained && isActive && other.Commit.followsMerge() && !tx.policy().isFork(other) {
			earlier = other
		}
		return earlier == nil && other.ID < b.ID
	})
	return earlier
}

// ordersCleanups reports whether e has had previews, and would refuse a late clean-up.
func (e *Environment) ordersCleanups() bool {
	return e.RequireRollback && slices.ContainsFunc(e.Deployments, func(d *Deployment) bool { return d.Preview })
}
