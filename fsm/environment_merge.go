package fsm

// Each pull request has its own preview, but the builds for their merges can all deploy the base branch. This file decides
// which deployments of different pull requests are compared. A script can test for the merge, so a job that is not
// known to remove a preview is compared.

import (
	"slices"
	"strings"
	"unicode"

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
	return c.isPreview() || d.Preview || j.isNamedCleanup() && tx.mayRemovePreview(j)
}

// mayRemovePreview reports whether j is of a merged pull request that has used its environment before, and appears to
// treat every closing alike.
func (tx *txn) mayRemovePreview(j *Job) bool {
	c := &tx.buildOf(j).Commit
	env, ok := tx.policy().environment(j.Repo, j.Environment())
	if !ok || tx.version < stateversion.SafeDefaults || !isPreviewRef(c.Ref) || c.isPreview() {
		return false
	}

	isOwnPreview := func(own *Deployment) bool { return own.Ref == c.Ref && own.SHA != c.SHA }
	return slices.ContainsFunc(env.Deployments, isOwnPreview) && !tx.dependsOnMerge(j)
}

// isNamedCleanup reports whether the job's own name, without its file and matrix, says that it only removes something.
func (j *Job) isNamedCleanup() bool {
	name, _, _ := strings.Cut(strings.ToLower(j.declared().Name), " (")
	name = name[strings.LastIndex(name, "/")+1:]

	words := strings.FieldsFunc(name, func(r rune) bool { return !unicode.IsLetter(r) })
	has := func(wanted ...string) bool {
		return slices.ContainsFunc(words, func(word string) bool { return slices.Contains(wanted, word) })
	}
	return has("cleanup", "clean", "teardown", "destroy", "remove", "delete", "undeploy", "stop") && !has("and", "or", "apply")
}

// dependsOnMerge reports whether j, a job that has added it, or one of their dependencies has ReadsMerged.
func (tx *txn) dependsOnMerge(j *Job) bool {
	reads := func(j *Job) bool {
		spec := j.declared().Spec
		return spec != nil && spec.ReadsMerged
	}

	for ok := true; ok && j.ID.Seq != 0; j, ok = tx.jobs.Get(JobID{Build: j.ID.Build, Seq: j.Parent}.key()) {
		if reads(j) || findDependency(tx.jobs.Get, j, reads) != nil {
			return true
		}
	}
	return false
}
