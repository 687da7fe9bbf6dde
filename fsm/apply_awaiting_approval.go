package fsm

import "slices"

// sinceAwaitingApproval is the state version from which a build that only awaits approval releases its concurrency
// slots and reports the result of its other jobs as the commit status.
const sinceAwaitingApproval = 4

// updateAwaitingApproval updates the verdict, concurrency slots and job statuses of each build in which a job has
// ended or been approved since the last call. It runs after all other effects of a command have been applied.
func (tx *txn) updateAwaitingApproval() {
	slices.Sort(tx.dirtyBuilds)
	for _, id := range slices.Compact(tx.dirtyBuilds) {
		if b, ok := tx.builds.Get(id.key()); ok && !b.Status.Terminal() {
			tx.updateBuildAwaitingApproval(b)
		}
		tx.notifyJobs(id)
	}
	tx.dirtyBuilds = nil
}

func (tx *txn) updateBuildAwaitingApproval(b *Build) {
	awaiting, verdict := awaitingApproval(tx.jobs.Get, b)
	next := *b
	if next.Verdict = verdict; awaiting {
		next.Entered = nil
	}
	if next.Verdict == b.Verdict && len(next.Entered) == len(b.Entered) {
		return
	}
	tx.putBuild(&next)
	if next.Verdict != b.Verdict {
		tx.notifyForge(&next)
		tx.notifyVerdict(&next)
	}
}

// awaitingApproval reports whether every open job of a build is held or is blocked behind a held job. If so, verdict
// is the combined status of the ended jobs, ignoring those that were rejected. A fork's build that is not approved
// has no verdict, because nothing has run.
func awaitingApproval(get jobLookup, b *Build) (awaiting bool, verdict Status) {
	if b.unapproved() {
		return false, ""
	}
	verdict = Passed
	for seq := range b.Jobs {
		j, _ := get(JobID{Build: b.ID, Seq: seq}.key())
		switch {
		case j.Status == Held || j.Status == Blocked:
		case !j.Status.Terminal():
			return false, ""
		case j.CountsAsPassed() || j.Cause == CauseRejected || j.Cause == CauseNeeds: // the dependency's own status counts instead
		case severity(j.Status) > severity(verdict):
			verdict = j.Status
		}
	}
	return true, verdict
}

// finalVerdict returns the commit status of a build that has ended as canceled. A verdict that was reported while
// the build awaited approval is kept, because nothing has run since.
func (tx *txn) finalVerdict(b *Build) Status {
	if b.Verdict != "" || b.CanceledBy != "" || tx.version < sinceAwaitingApproval {
		return b.Verdict
	}
	if _, verdict := awaitingApproval(tx.jobs.Get, b); verdict == Passed {
		return Passed
	}
	return ""
}

// raiseVersion enables the behavior of a newer state version, also for existing builds.
func (tx *txn) raiseVersion(c *RaiseVersion) {
	if tx.version < sinceAwaitingApproval && c.Version >= sinceAwaitingApproval {
		tx.eachLive(func(b *Build) bool {
			tx.dirtyBuilds = append(tx.dirtyBuilds, b.ID)
			return true
		})
	}
	hadRepos, hadTrust := tx.version >= sinceRepos, tx.version >= sinceTrust
	hadOutcomes := tx.version >= sinceOutcomes
	tx.version = max(tx.version, c.Version)
	if !hadOutcomes && tx.version >= sinceOutcomes {
		tx.applyInheritedNeeds()
	}
	if !hadRepos && tx.version >= sinceRepos {
		tx.migrateRepos()
	}
	if !hadTrust && tx.version >= sinceTrust {
		tx.migrateProtectedBranches()
	}
}
