package fsm

import (
	"cmp"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// storeResults records a build that has ended or was recalled.
func (tx *txn) storeResults(b *Build) {
	c := &b.Commit
	if tx.version < stateversion.SafeDefaults || b.Unreported || b.StatusWithheld || c.Bundle != "" {
		return
	}
	if _, stored := tx.commitRecords.Get(recordKey(tx.repoID(c.Repo), c.host(), c.SHA)); !stored && len(tx.buildsOfCommit(c)) < 2 {
		return
	}

	r, stored := tx.endedResults(c)
	if stored {
		tx.addResults(r, b)
	}
	tx.putCommitRecord(r)
}

// storeEarlierResults records the first build of a commit that is built again, because it can be archived before the
// second ends.
func (tx *txn) storeEarlierResults(c *Commit) {
	if tx.version < stateversion.SafeDefaults || c.Bundle != "" {
		return
	}

	if r, stored := tx.endedResults(c); !stored && len(r.Sources) > 0 {
		tx.putCommitRecord(r)
	}
}

func (tx *txn) putCommitRecord(r *commitRecord) {
	if len(r.Sources) > maxResultSources {
		slices.SortStableFunc(r.Sources, func(a, b *resultSource) int {
			return cmp.Or(b.ID.Level.rank()-a.ID.Level.rank(), cmp.Compare(b.Origin, a.Origin))
		})
		r.Sources = r.Sources[:maxResultSources]
	}

	for _, s := range r.Sources {
		if len(s.Jobs) > maxRecordedJobs {
			s = r.modify(s.ID)
			s.Jobs = slices.DeleteFunc(s.Jobs, func(j *jobRecord) bool { return !j.hasFailed() && j.Origin < s.Origin })
			s.Jobs = s.Jobs[:min(len(s.Jobs), maxRecordedJobs)]
		}
	}

	r.Gone = r.Gone[max(0, len(r.Gone)-maxResultSources):]
	r.Updated = tx.nextBuild
	tx.commitRecords.Insert(r.key(), r)
}
