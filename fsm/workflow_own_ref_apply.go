package fsm

// This file records the commits that OwnRefRule reads.

import (
	"maps"
	"slices"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// storeCommits adds the commits of an outcome to those of the job's earlier runs. It limits their size, because a job
// can write its own outcome.
func (tx *txn) storeCommits(j *Job, o *Outcome) {
	const maxSHA = 64

	commits := slices.Clip(j.Commits)
	for _, sha := range o.Commits[:min(len(o.Commits), jobspec.MaxCommits)] {
		if len(sha) <= maxSHA {
			commits = append(commits, sha)
		}
	}
	j.Commits = commits[max(0, len(commits)-jobspec.MaxCommits):]

	if o.Status == Passed && o.CheckedOut != "" && len(o.CheckedOut) <= maxSHA && tx.isOwnCheckout(j, o.CheckedOut) {
		j.CheckedOut = o.CheckedOut
	}
}

// isOwnCheckout reports whether an Outcome.CheckedOut is from the job's build. An ordinary job can get another user's
// push, which may be the one that a rollback replaces.
func (tx *txn) isOwnCheckout(j *Job, sha string) bool {
	b := tx.buildOf(j)
	if sha == b.Commit.SHA || sha == jobspec.SeveralCommits || b.RetryOf != 0 { // a retry gets no other push
		return true
	}

	hasCreated := func(job *Job) bool { return slices.Contains(job.Commits, sha) }
	return hasCreated(j) || slices.ContainsFunc(collect(&tx.jobs, b.ID.key()), hasCreated)
}

// dropCommitsOfRollback removes the commits from the copy of a job that ran in a rollback. The copy does not show that.
func (tx *txn) dropCommitsOfRollback(j *Job) {
	if src, ok := tx.jobs.Get(j.TakenFrom.key()); ok && tx.rollbackOf(src) != nil {
		j.Commits = nil
	}
}

// checkedOutBy returns the Build.CheckedOut of a retry of b. The retry needs a copy, because b can be archived.
func (tx *txn) checkedOutBy(b *Build) map[string]string {
	commits := make(map[string]string)
	maps.Copy(commits, b.CheckedOut)
	each(tx.jobs.Root(), b.ID.key(), func(j *Job) {
		if j.CheckedOut != "" {
			commits[j.Name] = j.CheckedOut
		}
	})

	if len(commits) == 0 {
		return nil
	}
	return commits
}
