package fsm

import (
	"cmp"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// updateAwaitingApproval updates the verdict, concurrency slots and job statuses of each build in which a job has
// ended, been approved or reached a manual step since the last call. It runs after all other effects of a command
// have been applied.
func (tx *txn) updateAwaitingApproval() {
	for len(tx.dirtyBuilds) > 0 { // a verdict can end a trigger job of another build
		dirty := tx.dirtyBuilds
		tx.dirtyBuilds = nil
		slices.Sort(dirty)
		for _, id := range slices.Compact(dirty) {
			tx.settleGates(id)
			if b, ok := tx.builds.Get(id.key()); ok && !b.Status.Terminal() {
				tx.updateBuildAwaitingApproval(b)
			}
			tx.stopIfOutwaited(id)
			tx.updateOverrides(id)
			tx.updateBranch(id)
			tx.notifyJobs(id)
		}
		tx.startWorkflowRuns()
		tx.checkDeployments()
	}
}

func (tx *txn) updateBuildAwaitingApproval(b *Build) {
	if j, ok := tx.waitingJob(b); ok && tx.version >= stateversion.Outcomes {
		tx.dirtyBuilds = append(tx.dirtyBuilds, j.ID.Build)
	}
	awaiting, verdict := awaitingApproval(tx.jobs.Get, tx.builds.Get, b, tx.version)
	next := *b
	next.Verdict = verdict
	next.StatusWithheld = b.StatusWithheld && (verdict == "" || verdict == Skipped) && nothingRan(tx.jobs.Get, b)
	atStep := awaiting && hasPlacedJob(tx.jobs.Get, b)
	if !awaiting {
		next.endApprovalWait(tx.now)
	} else if !atStep { // a job that has started keeps the build's slots
		next.Entered = nil
	}
	if awaiting && tx.version >= stateversion.Outcomes && !b.StartedAt.IsZero() && b.AwaitingSince.IsZero() {
		next.AwaitingSince = tx.now
		if b.Verdict != "" { // the wait began before the version was raised
			next.AwaitingSince = tx.lastActivity(b).at
		}
	}
	if tx.version >= stateversion.Outcomes {
		next.LastVerdict = cmp.Or(verdict, b.LastVerdict)
	}
	statusChanged := next.Verdict != b.Verdict || next.StatusWithheld != b.StatusWithheld
	sameWait := next.AwaitingSince.Equal(b.AwaitingSince) && next.LastVerdict == b.LastVerdict
	if !statusChanged && awaiting && tx.hasEndedBlockingJob(b) { // it has kept the commit pending
		tx.notifyForge(b)
	}
	if !statusChanged && sameWait && len(next.Entered) == len(b.Entered) {
		return
	}
	tx.putBuild(&next)
	reclassified := b.Verdict == Passed && verdict == Skipped // by raising the version; no job has changed
	earlyPass := atStep && severity(verdict) == 0             // a required check must not pass in the middle of a job
	if statusChanged && !reclassified && !earlyPass {
		tx.notifyForge(&next)
		tx.notifyVerdict(&next)
	}
	if next.failedSoFar(tx.version) {
		tx.endUpstream(&next)
	}
}

// hasEndedBlockingJob reports whether this command has ended a blocking job of b. Those exist only from
// stateversion.SafeDefaults on.
func (tx *txn) hasEndedBlockingJob(b *Build) bool {
	return slices.ContainsFunc(tx.endedJobs, func(id JobID) bool {
		j, ok := tx.jobs.Get(id.key())
		return ok && id.Build == b.ID && j.blocksCommit()
	})
}

// clearVerdict removes the verdict of j's build, because it does not include the result that j is about to get.
func (tx *txn) clearVerdict(j *Job) {
	if b := *tx.buildOf(j); b.Verdict != "" {
		b.Verdict = ""
		tx.putBuild(&b)
		if tx.version >= stateversion.Outcomes { // j's result can let other jobs run
			tx.notifyForge(&b)
		}
	}
}

// awaitingApproval reports whether every open job of a build is held, waits at a manual step or for a build that
// awaits approval, or is blocked behind such a job. If so, verdict is the combined status of the ended jobs, ignoring
// those that were rejected, or Skipped if nothing ran or a blocking inherited job is held. A fork's build that is not
// approved has no verdict, because the forge must not get a success.
func awaitingApproval(get jobLookup, builds buildLookup, b *Build, version uint) (awaiting bool, verdict Status) {
	if b.unapproved() {
		return false, ""
	}
	verdict = Passed
	ran := false
	mayHideFailure := false // of the default branch
	for seq := range b.Jobs {
		j, _ := get(JobID{Build: b.ID, Seq: seq}.key())
		if version >= stateversion.SafeDefaults && b.waitsForCombination(j) && len(j.EarlierRuns) == 0 {
			continue // the other combinations decide; a retried job may have a failure that still counts
		}

		mayHideFailure = mayHideFailure || j.Status == Held && j.isInherited() && j.blocksCommit()
		j = j.lastRun().withRunCancel()
		downstream := downstreamVerdict(get, builds, j, version)
		ran = ran || downstream != Skipped && j.doesWork()
		switch {
		case j.unreleased(): // if a dependency has failed, its own status counts instead
		case version >= stateversion.Outcomes && j.awaitsStep(), downstream == Passed, downstream == Skipped:
			if old := j.previousRun(); !old.Allowed() && severity(old.Status) > severity(verdict) {
				verdict = old.Status
			}
		case !j.Status.Terminal():
			return false, ""
		case j.CountsAsPassed(), version < stateversion.Outcomes && j.Cause == CauseRejected:
		case severity(j.Status) > severity(verdict):
			verdict = j.Status
		}
	}
	if verdict == Passed && version >= stateversion.Outcomes && (!ran || mayHideFailure) {
		return true, Skipped
	}
	return true, verdict
}

// downstreamVerdict returns the verdict of the build that j waits for, or "" if there is none.
func downstreamVerdict(get jobLookup, builds buildLookup, j *Job, version uint) (verdict Status) {
	if version < stateversion.Outcomes || !j.AwaitsDownstream() {
		return ""
	}
	if b, ok := builds(j.Downstream.key()); ok {
		_, verdict = awaitingApproval(get, builds, b, version)
	}
	return verdict
}

// finalVerdict returns the verdict of a build that ends with the given status. It cannot pass without a blocking job.
func (tx *txn) finalVerdict(b *Build, status Status) Status {
	verdict := tx.lastVerdict(b, status)
	isUnapproved := func(j *Job) bool { return j.blocksCommit() && j.Status == Canceled }
	if status == Canceled && severity(verdict) == 0 && slices.ContainsFunc(collect(&tx.jobs, b.ID.key()), isUnapproved) {
		return ""
	}
	return verdict
}

// lastVerdict is finalVerdict without blocking jobs. A canceled build keeps a verdict that was reported while it awaited
// approval, because nothing has run since.
func (tx *txn) lastVerdict(b *Build, status Status) Status {
	if status == Canceled && (b.Verdict != "" || b.CanceledBy != "" || tx.version < stateversion.AwaitingApproval) {
		return b.Verdict
	}
	_, verdict := awaitingApproval(tx.jobs.Get, tx.builds.Get, b, tx.version)
	if verdict == Skipped || status == Canceled && verdict != Canceled {
		return verdict
	}
	return ""
}
