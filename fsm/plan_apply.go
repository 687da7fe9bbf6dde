package fsm

import (
	"cmp"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

// concludePlan ends a plan job and adds the jobs of its pipeline, unless the build is superseded or
// skipped.
func (tx *txn) concludePlan(j *Job, o Outcome) {
	if o.Ref != nil || o.Plan != nil {
		tx.applyRefCheck(tx.buildOf(j), o.Ref)
		tx.replaceUnapproved(tx.buildOf(j))
	}
	tx.applyVerification(tx.buildOf(j), &o)
	tx.recordHistory(tx.buildOf(j), &o)
	b := tx.buildOf(j)
	if b.RefState == RefSuperseded {
		tx.endJob(j, Outcome{Status: Canceled, Cause: CauseReplaced, Message: tx.supersededMessage(b)})
		return
	}
	if reason := cmp.Or(tx.whyNotBuilt(b), tx.whyTooLate(b)); reason != "" {
		tx.endJob(j, Outcome{Status: Canceled, Cause: CauseSkipped, Message: reason})
		return
	}
	if tx.refreshSchedules(j, &o) {
		tx.setCommitText(b, o.Text)
		message := "skipped: " + b.Commit.Branch() + " no longer has this schedule"
		tx.endJob(j, Outcome{Status: Canceled, Cause: CauseSkipped, Message: message})
		return
	}
	tx.recordSubscriptions(b, &o)
	b = tx.buildOf(j)
	skip := tx.version >= stateversion.Order && o.SkipMarker != "" && b.Commit.Event == EventPush && b.RetryOf == 0
	if b.Unreported && !skip && !o.NoPipeline && !tx.mayBeLate(b) && b.Commit.sendsStatus() {
		reported := *b
		reported.Unreported = false
		tx.putBuild(&reported)
		tx.notifyForge(&reported)
	}
	if o.Plan != nil {
		tx.setCommitText(tx.buildOf(j), o.Text)
		tx.setPayload(tx.buildOf(j), o.Payload)
	}
	switch {
	case skip:
		tx.findCreator(tx.buildOf(j))
		if skipped := tx.buildOf(j); !tx.mayHidePushes(skipped) {
			tx.recordSkippedPush(skipped)
		}
		tx.endJob(j, Outcome{Status: Canceled, Cause: CauseSkipped, Message: "skipped: the commit message contains " + o.SkipMarker})
	case o.Plan != nil:
		planned := *tx.buildOf(j)
		planned.Merge = o.Merge
		planned.Commit.SentByJob = o.SentByJob && tx.version >= stateversion.SafeDefaults
		tx.addJobs(&planned, o.Plan)
		tx.recordIdleWorkflows(tx.buildOf(j), o.Plan)
		tx.endJob(j, o)
		tx.enterGroups(j.ID.Build)
	default:
		tx.endJob(j, o)
	}
	if o.Plan != nil { // schedules build the head of the branch, even if its push was skipped
		tx.updateSchedules(tx.buildOf(j), o.Plan)
	}
}

// mayHidePushes reports whether b was found on the remote, and may follow commits that have no build and that no job has
// created. Path filters must then see its changes, even if a job has pushed the last commit.
func (tx *txn) mayHidePushes(b *Build) bool {
	if !b.Missed || b.History == nil {
		return b.Missed
	}

	created := tx.branchOf(&b.Commit).JobPushes.Created
	for _, c := range b.History.Log {
		if c.SHA != b.Commit.SHA && !slices.Contains(created, c.SHA) {
			return c.SHA != b.Commit.Before
		}
	}
	return true
}

// skipIfNoPipeline returns o, or a plan without jobs if the push of a branch or tag such as gh-pages has no files to run.
// The error stays for the default branch, until another push has a plan, and if a pending status would become a success.
func (tx *txn) skipIfNoPipeline(j *Job, o Outcome) Outcome {
	if tx.version < stateversion.SafeDefaults || j.ID.Seq != 0 || o.Status != Errored || !o.NoPipeline {
		return o
	}

	b := tx.buildOf(j)
	c := &b.Commit
	isOtherRef := b.IsPush() && c.Event != EventPullRequest && c.Ref != tx.defaultRef(c.Repo)
	_, hasForge := tx.forgeOf(c)
	if !isOtherRef || hasForge && !b.Unreported || !tx.hasPlannedPush(c.Repo) {
		return o
	}

	o.Status = Passed
	o.Cause = ""
	o.Plan = new(pipeline.Pipeline)
	return o
}

func (tx *txn) hasPlannedPush(repo string) bool {
	records := collect(&tx.branchRecords, seqKey(uint64(tx.repoID(repo))))
	return slices.ContainsFunc(records, func(r *branchRecord) bool { return len(r.Plans) > 0 })
}

// mayBeLate reports whether b was never checked and its commit has an earlier build on the same ref.
// A status for b would then overwrite the verdict of that build.
func (tx *txn) mayBeLate(b *Build) bool {
	if b.RefState != RefUnchecked {
		return false
	}
	for _, earlier := range tx.pushesOf(&b.Commit) {
		if earlier.ID < b.ID && earlier.Commit.SHA == b.Commit.SHA {
			return true
		}
	}
	return false
}
