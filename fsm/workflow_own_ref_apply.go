package fsm

// This file records the commits that OwnRefRule reads.

import (
	"maps"
	"slices"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// maxSHA limits the size of a reported commit, because a job can write its own outcome.
const maxSHA = 64

// checkoutRecord says what a job got from the checkout steps that name the build's own branch or tag.
type checkoutRecord struct {
	// SHA is the Outcome.CheckedOut of the job's last pass. After has the commits that its dependencies had created by then.
	SHA   string   `json:"sha,omitempty"`
	After []string `json:"after,omitempty"`
	// Refused is true if the job has not passed, and was refused because of a commit that a rollback had created.
	Refused bool `json:"refused,omitempty"`
}

func (r checkoutRecord) isZero() bool { return r.SHA == "" && !r.Refused }

// createdSince returns those commits of the job's dependencies that are newer than the record.
func (r checkoutRecord) createdSince(commits []string) (newer []string) {
	for _, sha := range commits {
		if !slices.Contains(r.After, sha) {
			newer = append(newer, sha)
		}
	}
	return newer
}

// lastCheckout returns the record of a job of b, or else that of the job in the builds that b retries.
func (b *Build) lastCheckout(j *Job) checkoutRecord {
	if j.CheckedOut.isZero() {
		return b.CheckedOut[j.Name]
	}
	return j.CheckedOut
}

// storeCommits adds the commits of an outcome to those of the job's earlier runs, and records its checkout.
func (tx *txn) storeCommits(j *Job, o *Outcome) {
	if len(o.Commits) > 0 && tx.isPartOfRollback(j, tx.neededJobs(j)) {
		j.CommittedInRollback = true
	} else {
		j.Commits = withCommits(j.Commits, o.Commits)
	}

	b := tx.buildOf(j)
	switch sha := o.CheckedOut; {
	case sha == jobspec.Refused:
		j.CheckedOut = b.lastCheckout(j)
		j.CheckedOut.Refused = j.CheckedOut.SHA == ""
	case o.Status == Passed && sha != "" && len(sha) <= maxSHA && tx.isOwnCheckout(j, sha):
		j.CheckedOut = checkoutRecord{SHA: sha, After: createdCommits(tx.withOtherRuns(b, tx.neededJobs(j)))}
	}
}

// withCommits returns the last of the earlier and the reported commits.
func withCommits(earlier, reported []string) []string {
	commits := slices.Clip(earlier)
	for _, sha := range reported[:min(len(reported), jobspec.MaxCommits)] {
		if len(sha) <= maxSHA {
			commits = append(commits, sha)
		}
	}
	return commits[max(0, len(commits)-jobspec.MaxCommits):]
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

// checkedOutBy returns the Build.CheckedOut of a retry of b. The retry needs a copy, because b can be archived.
func (tx *txn) checkedOutBy(b *Build) map[string]checkoutRecord {
	commits := make(map[string]checkoutRecord)
	maps.Copy(commits, b.CheckedOut)
	each(tx.jobs.Root(), b.ID.key(), func(j *Job) {
		if !j.CheckedOut.isZero() {
			commits[j.Name] = j.CheckedOut
		}
	})

	if len(commits) == 0 {
		return nil
	}
	return commits
}
