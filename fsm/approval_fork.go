package fsm

// This file makes the builds of forks wait for approval. Such a build has only its plan job, which is Held. No node
// fetches or parses the commit before a user approves that job.

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

const (
	// BuildForksSetting is the name of the setting that decides whether pull requests from forks are built.
	BuildForksSetting = "build-forks"
	// ApproveForks is the value of BuildForksSetting with which each commit of a fork needs an approval.
	ApproveForks = "approve"
)

// Limits on the builds that await approval. Any user of the forge can add one with a pull request.
const (
	maxUnapprovedPerRef  = 5
	maxUnapprovedPerRepo = 200
)

// The audit actions for the builds of forks. AuditEvent.On is the commit's SHA.
const (
	AuditForkApproved AuditAction = "fork_approved"
	AuditForkRejected AuditAction = "fork_rejected"
)

// SupportsForkApproval reports whether the state version can hold the builds of forks.
func (s *State) SupportsForkApproval() bool { return s.version >= stateversion.Trust }

// AwaitsForkApproval reports whether the build is waiting for a user to approve its commit.
func (b *Build) AwaitsForkApproval() bool { return b.unapproved() && !b.Status.Terminal() }

// unapproved reports whether the build's commit needs an approval and has none. The build may have ended.
func (b *Build) unapproved() bool { return b.Commit.NeedsApproval && b.ApprovedBy == "" }

// forkApproval reports whether a new build needs an approval. If its sourceBuild was approved for the same commit,
// approvedBy is the user who approved that one.
func (tx *txn) forkApproval(c *Commit, retryOf BuildID) (needed bool, approvedBy string) {
	setting, ok := tx.setting(c.Repo, BuildForksSetting)
	if needed = c.NeedsApproval || c.fromFork() && ok && setting.Value == ApproveForks; !needed || tx.version < stateversion.Trust {
		return false, ""
	}
	if a := c.Activity; a != nil && (a.Merged || a.Run != nil) { // a user has merged the commit, or approved the run
		return false, ""
	}
	if old, ok := tx.sourceBuild(c, retryOf); ok && old.Commit.SHA == c.SHA && sameRef(&old.Commit, c) {
		return true, old.ApprovedBy
	}
	return true, ""
}

func sameRef(a, b *Commit) bool { return a.Repo == b.Repo && a.Ref == b.Ref && a.host() == b.host() }

// checkRerunApproved returns an error if c would reuse the plan of old, and so run jobs, without the approval that
// its commit needs. old may be nil.
func (tx *txn) checkRerunApproved(c *AddBuild, old *Build) error {
	if old == nil || old.Jobs == 1 {
		return nil
	}
	if needed, by := tx.forkApproval(&c.Commit, old.ID); needed && by == "" {
		return fmt.Errorf("%w: build %d ran before the setting %s was %q; retry the whole build and approve it",
			ErrNotApproved, old.ID, BuildForksSetting, ApproveForks)
	}
	return nil
}

// holdFork holds the plan job of a new build, and ends the waiting builds that it replaces.
func (tx *txn) holdFork(b *Build, plan *Job) {
	plan.Status = Held
	tx.putJob(plan)
	tx.emitJob(b, plan)
	tx.recordJob(plan, TimelineHeld)
	tx.replaceUnapproved(b)
	tx.limitUnapproved(b)
	if b.Unreported && tx.mayOverwriteVerdict(b) || !b.Commit.sendsStatus() {
		return
	}
	reported := *b
	reported.Unreported = false
	tx.putBuild(&reported)
	tx.notifyForge(&reported) // last, because a build that has just ended may have the same commit status
}

// mayOverwriteVerdict is mayBeLate for a build that awaits approval. An earlier build that never ran has no verdict.
func (tx *txn) mayOverwriteVerdict(b *Build) bool {
	return b.RefState == RefUnchecked && slices.ContainsFunc(tx.pushesOf(&b.Commit), func(earlier *Build) bool {
		return earlier.ID < b.ID && earlier.Commit.SHA == b.Commit.SHA && !earlier.unapproved()
	})
}

// awaitingForks returns the builds of c's repository that await approval, oldest first. Activities are counted apart,
// so that they displace no pull request.
func (tx *txn) awaitingForks(c *Commit) (list []*Build) {
	tx.eachLive(func(b *Build) bool {
		if b.AwaitsForkApproval() && b.Commit.Repo == c.Repo && (b.Commit.Activity == nil) == (c.Activity == nil) {
			list = append(list, b)
		}
		return true
	})
	return list
}

// replaceUnapproved cancels the older builds of b's pull request that await approval and are obsolete. If the order of
// the pushes is unknown, any of them may be the head, so they stay until a plan job has queried the remote.
func (tx *txn) replaceUnapproved(b *Build) {
	if !b.Commit.NeedsApproval || b.Commit.Activity != nil {
		return
	}
	isHead := b.IsPush() && b.RefState == RefCurrent
	for _, old := range tx.awaitingForks(&b.Commit) {
		obsolete := isHead || old.RefState == RefSuperseded || b.unapproved() && old.Commit.SHA == b.Commit.SHA
		if obsolete && old.ID < b.ID && sameRef(&old.Commit, &b.Commit) {
			tx.stopBuild(old, buildName(b.ID), b.ID)
		}
	}
}

// limitUnapproved rejects the oldest waiting build of b's pull request or repository, if there are too many.
func (tx *txn) limitUnapproved(b *Build) {
	ofRepo := tx.awaitingForks(&b.Commit)
	ofRef := slices.DeleteFunc(slices.Clone(ofRepo), func(other *Build) bool { return !sameRef(&other.Commit, &b.Commit) })
	switch {
	case len(ofRef) > maxUnapprovedPerRef:
		tx.expireFork(ofRef[0], maxUnapprovedPerRef, b.Commit.Ref)
	case len(ofRepo) > maxUnapprovedPerRepo:
		tx.expireFork(ofRepo[0], maxUnapprovedPerRepo, b.Commit.Repo)
	}
}

func (tx *txn) expireFork(b *Build, limit int, scope string) {
	held, _ := tx.jobs.Get(JobID{Build: b.ID}.key())
	plan := *held
	tx.recordJob(&plan, TimelineRejected)
	tx.endJob(&plan, Outcome{Status: Canceled, Cause: CauseRejected,
		Message: fmt.Sprintf("approval expired: %d newer builds of %s await approval", limit, scope)})
}

// decideFork approves or rejects the build of a held plan job.
func (tx *txn) decideFork(plan Job, c *DecideJob) error {
	if c.By == "" {
		return fmt.Errorf("%w: a decision requires a user", ErrInvalid)
	}
	b := *tx.buildOf(&plan)
	event := AuditEvent{Did: AuditForkApproved, By: c.By, On: b.Commit.SHA, Repo: plan.Repo, Build: b.ID}
	event.Comment = c.Comment
	if !c.Approve {
		event.Did, plan.RejectedBy = AuditForkRejected, c.By
		tx.audit(event)
		tx.recordJob(&plan, TimelineRejected)
		tx.endJob(&plan, Outcome{Status: Canceled, Cause: CauseRejected, Message: "rejected by " + c.By})
		return nil
	}
	tx.audit(event)
	b.ApprovedBy, plan.ApprovedBy = c.By, c.By
	tx.putBuild(&b)
	tx.recordJob(&plan, TimelineApproved)
	tx.queue(&plan)
	tx.notifyForge(&b)
	return nil
}

// verifyForkApprovals checks that a build without its approval has never had an attempt or a verdict.
func (s *State) verifyForkApprovals() error {
	for b := range s.Builds(0) {
		plan, ok := s.Job(JobID{Build: b.ID})
		switch {
		case !ok:
		case (plan.Status == Held) != b.AwaitsForkApproval():
			return fmt.Errorf("build %d: awaiting approval is %v, but its plan job is %s", b.ID, b.AwaitsForkApproval(), plan.Status)
		case b.unapproved() && (b.Jobs > 1 || len(plan.Attempts) > 0 || b.Verdict != "" || b.Status == Passed):
			return fmt.Errorf("build %d was not approved, but has jobs, attempts or a verdict", b.ID)
		}
	}
	return nil
}
