package fsm

// This file ends the results of refs that are gone, and bounds the records.

import (
	"cmp"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// maxBranchRecords limits the branchRecords of a repository.
const maxBranchRecords = 500

// recentSources is how many sources of a branch outlast their builds. Its badge shows an earlier commit until the head
// has a result.
const recentSources = 8

// forgetRef applies the deletion of a branch or tag, whose head must still be stored.
func (tx *txn) forgetRef(repo, ref string) {
	remote, ok := tx.remotes.Get(nameKey(repo))
	if !ok || tx.version < stateversion.SafeDefaults {
		return
	}

	c := &Commit{Repo: repo, CloneURL: remote.CloneURL, Ref: ref}
	if r := tx.branchOf(c); r.Updated != 0 {
		r = &branchRecord{Repo: r.Repo, Host: r.Host, Ref: r.Ref, Updated: r.Updated, DeletedAt: tx.nextBuild}
		r.Unplanned.Build = tx.nextBuild - 1 // the next push is a first one, even if the deletion was reported late
		tx.branchRecords.Insert(r.key(), r)
	}

	if head, ok := tx.heads.Get(nameKey(repo, ref)); ok {
		c.SHA = head.SHA
	}
	tx.markRefGone(*c)
}

// forgetTag applies the webhook for a deleted tag. That may arrive after the one for a new tag of the same name, so it
// leaves the head, and the results of such a tag while it is being built.
func (tx *txn) forgetTag(repo, ref string) {
	remote, ok := tx.remotes.Get(nameKey(repo))
	if !ok {
		return
	}

	pushes := tx.pushesOf(&Commit{Repo: repo, CloneURL: remote.CloneURL, Ref: ref})
	if len(pushes) < 2 || !tx.lacksResult(pushes[0]) {
		tx.forgetRef(repo, ref)
	}
}

// markRefGone calls markGone for c, and for the recent commits of its ref.
func (tx *txn) markRefGone(c Commit) {
	tx.markGone(&c)
	for _, push := range tx.pushesOf(&c) {
		c.SHA = push.Commit.SHA
		tx.markGone(&c)
	}
}

// markGone makes the results of c's ref yield to those that other refs have for c. A ref that has passed needs no mark.
func (tx *txn) markGone(c *Commit) {
	results := tx.resultsOf(c)
	own := tx.decide(results, c.Repo, func(id *sourceID) bool { return id.Ref == c.Ref }, nil)
	if status, _ := own.overall(); status == Passed || status == Skipped || slices.Contains(results.Gone, c.Ref) {
		return
	}

	r, _ := tx.endedResults(c)
	r.Gone = append(r.Gone, c.Ref)
	tx.putCommitRecord(r)

	notified := make(map[sourceID]bool)
	for _, b := range slices.Backward(tx.buildsOfCommit(c)) {
		if id := tx.sourceOf(b); id.Ref != c.Ref && !notified[id] && !b.Unreported {
			notified[id] = true
			tx.notifyForge(b)
			tx.notifyJobs(b.ID)
		}
	}
}

// unmarkGone reverses markGone if a new build has created or reopened its ref.
func (tx *txn) unmarkGone(b *Build) {
	c := &b.Commit
	old, ok := tx.commitRecords.Get(recordKey(tx.repoID(c.Repo), c.host(), c.SHA))
	if !ok || !slices.Contains(old.Gone, c.Ref) || !b.IsPush() {
		return
	}

	r, _ := tx.endedResults(c)
	r.Gone = slices.DeleteFunc(r.Gone, func(ref string) bool { return ref == c.Ref })
	tx.putCommitRecord(r)
}

// sweepCommitRecords deletes the records of commits that have no build in the state. It keeps the recent ones of
// branches, and those with a ref that is gone, which no archived build shows.
func (tx *txn) sweepCommitRecords() {
	each(tx.repos.Root(), nil, func(repo *Repo) {
		records := collect(&tx.commitRecords, seqKey(uint64(repo.ID)))
		slices.SortStableFunc(records, func(a, b *commitRecord) int { return cmp.Compare(b.Updated, a.Updated) })

		kept, newer := 0, make(map[string]int)
		for _, r := range records {
			maySetBadge := false
			for _, s := range r.Sources {
				if head, ok := tx.heads.Get(nameKey(repo.Name, s.ID.Ref)); ok && s.ID.SetsBadge {
					maySetBadge = maySetBadge || head.SHA == r.SHA || newer[s.ID.Ref] < recentSources
					newer[s.ID.Ref]++
				}
			}

			switch {
			case len(collect(&tx.commits, nameKey(r.SHA, ""))) > 0:
			case kept < maxArchivedCommits && (len(r.Gone) > 0 || maySetBadge):
				kept++
			default:
				tx.commitRecords.Delete(r.key())
			}
		}
	})
}

// evictBranchRecord deletes the least recently changed record of a repository that has too many. Protected branches go
// last, so that pushes to others cannot erase their failures.
func (tx *txn) evictBranchRecord(repo string) {
	records := collect(&tx.branchRecords, seqKey(uint64(tx.repoID(repo))))
	if len(records) <= maxBranchRecords {
		return
	}

	protected := append([]string{tx.defaultRef(repo)}, tx.policy().protectedRefs(repo)...)
	age := func(r *branchRecord) BuildID {
		if matchRef(protected, r.Ref) {
			return r.Updated + tx.nextBuild
		}
		return r.Updated
	}
	oldest := slices.MinFunc(records, func(a, b *branchRecord) int { return cmp.Compare(age(a), age(b)) })
	tx.branchRecords.Delete(oldest.key())
}
