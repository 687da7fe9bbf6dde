package fsm

import (
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// cancelMergeGroup cancels the builds that GitHub has requested for a merge group that it has since discarded. It does
// not interrupt a deployment.
func (tx *txn) cancelMergeGroup(c *DropSchedules) {
	if c.Dequeued == "" || tx.version < stateversion.SafeDefaults {
		return
	}

	isDeploying := func(j *Job) bool { return j.Status.Placed() && j.Environment() != "" }
	for _, id := range collect(&tx.commits, nameKey(c.Dequeued, "")) {
		b, ok := tx.builds.Get(id.key())
		if !ok || b.Commit.Repo != c.Repo || b.Commit.Branch() != c.Branch {
			continue
		}

		isRequested := b.Commit.InMergeQueue() && b.Commit.Event != EventManual
		if isRequested && !slices.ContainsFunc(collect(&tx.jobs, id.key()), isDeploying) {
			tx.stopBuild(b, "the merge queue", 0)
		}
	}
}
