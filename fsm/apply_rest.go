package fsm

import "slices"

// sinceRest is the state version from which a build that only waits for people rests: it
// has no place in a concurrency group, and its commit's status says what came of the
// others.
const sinceAwaitingApproval = 4

// settleRests looks at the builds of which a job has ended or gone on since it was last
// called, now that all that follows from it has been done.
func (tx *txn) updateAwaitingApproval() {
	slices.Sort(tx.dirtyBuilds)
	for _, id := range slices.Compact(tx.dirtyBuilds) {
		if b, ok := tx.builds.Get(id.key()); ok && !b.Status.Terminal() {
			tx.updateBuildAwaitingApproval(b)
		}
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
	}
}

// standing reports whether a build rests: all that is open of it waits for a person, or
// for a job that does. soFar is then what came of the others, but for those that a person
// has not let run.
func awaitingApproval(get jobLookup, b *Build) (awaiting bool, verdict Status) {
	verdict = Passed
	for seq := range b.Jobs {
		j, _ := get(JobID{Build: b.ID, Seq: seq}.key())
		switch {
		case j.Status == Held || j.Status == Blocked:
		case !j.Status.Terminal():
			return false, ""
		case j.CountsAsPassed() || j.Cause == CauseRejected || j.Cause == CauseNeeds: // what it needs speaks for itself
		case severity(j.Status) > severity(verdict):
			verdict = j.Status
		}
	}
	return true, verdict
}

// lastVerdict is what the forge shows of a build that has ended as canceled. What it was
// told while the build rested stays: nothing has run since.
func (tx *txn) finalVerdict(b *Build) Status {
	if b.Verdict != "" || b.CanceledBy != "" || tx.version < sinceAwaitingApproval {
		return b.Verdict
	}
	if _, verdict := awaitingApproval(tx.jobs.Get, b); verdict == Passed {
		return Passed
	}
	return ""
}

// raiseVersion has what is new since a version be done from here on, also with the builds
// there are.
func (tx *txn) raiseVersion(c *RaiseVersion) {
	if tx.version < sinceAwaitingApproval && c.Version >= sinceAwaitingApproval {
		tx.eachLive(func(b *Build) bool {
			tx.dirtyBuilds = append(tx.dirtyBuilds, b.ID)
			return true
		})
	}
	tx.version = max(tx.version, c.Version)
}
