package fsm

// This file records the commits that OwnRefRule reads.

import (
	"maps"
	"slices"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// storeCommits adds the commits of an outcome to those of the job's earlier runs. It limits their size, because a job
// can write its own outcome.
func (j *Job) storeCommits(o *Outcome) {
	const maxSHA = 64

	commits := slices.Clip(j.Commits)
	for _, sha := range o.Commits[:min(len(o.Commits), jobspec.MaxCommits)] {
		if len(sha) <= maxSHA {
			commits = append(commits, sha)
		}
	}
	j.Commits = commits[max(0, len(commits)-jobspec.MaxCommits):]

	if o.Status == Passed && o.CheckedOut != "" && len(o.CheckedOut) <= maxSHA {
		j.CheckedOut = o.CheckedOut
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
