package fsm

// This file makes a scheduled build use the head of its branch. The build is created as RefUnchecked, with the commit
// that defined the schedule. If the plan job finds another head on the remote, the build gets that commit and is
// planned again. The builds of releases, comments and the other activities without a commit do the same, and
// that of a workflow_run may then return to the commit of its run. No other build ever changes its commit.

import (
	"fmt"
	"maps"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

// classifySchedule makes the plan job of a new scheduled build look up the head of its branch. A retry does so only if
// the original build never found the head.
func (tx *txn) classifySchedule(b *Build) {
	c := &b.Commit
	if tx.version < stateversion.Outcomes || !c.followsRef() {
		return
	}
	if r, ok := tx.remoteRepo(c.Repo); ok && c.Bundle != "" && b.RetryOf == 0 {
		c.CloneURL, c.Forge, c.Bundle, c.Holders, c.BundleBases = r.CloneURL, r.Forge, "", nil, nil
		b.CountsAsManual = true // the upload chose the time and the inputs
	}
	if c.Bundle == "" && (b.RetryOf == 0 || b.RefState == RefUnchecked) {
		b.RefState, b.Unreported = RefUnchecked, c.Forge != ""
	}
}

// remoteRepo finds a repository that has a clone URL.
func (tx *txn) remoteRepo(name string) (*Repo, bool) {
	r, ok := tx.repos.Get(nameKey(name))
	return r, ok && r.CloneURL != ""
}

// seeksHead reports whether b is a scheduled build whose commit is not confirmed as the head of its branch.
func (b *Build) seeksHead() bool {
	return b.Commit.followsRef() && b.RefState == RefUnchecked
}

// followHead ends the attempt of a scheduled build's plan job if the branch has moved or was deleted, and reports
// whether it did. The rest of the outcome is about an old commit, so it is discarded.
func (tx *txn) followHead(j *Job, a *Attempt, o Outcome) bool {
	b := tx.buildOf(j)
	if tx.version < stateversion.Outcomes || !b.seeksHead() || j.CanceledBy != "" || o.Ref == nil || o.Ref.Head == b.Commit.SHA {
		return false
	}
	kind, name := "branch", b.Commit.Branch()
	if name == "" {
		kind, name = "tag", b.Commit.Tag()
	}

	if o.Ref.Head != "" {
		tx.planAgain(j, a, o, o.Ref.Head, fmt.Sprintf("%s has moved from %.12s to %.12s", name, b.Commit.SHA, o.Ref.Head))
		return true
	}

	end := o.discarded(CauseSkipped, fmt.Sprintf("skipped: the remote has no %s %s any more", kind, name))
	tx.recordEnd(j, a, &end)
	if b.Commit.Event == EventSchedule {
		tx.deleteSchedules(b.Commit.Repo, name, ByCluster)
	}
	tx.setRefState(b, RefOff)
	tx.endJob(j, end)
	return true
}

// planAgain ends the attempt of a plan job with a message instead of its outcome, and queues the job for another commit.
func (tx *txn) planAgain(j *Job, a *Attempt, o Outcome, sha, message string) {
	end := o.discarded(CauseReplaced, message)
	tx.recordEnd(j, a, &end)
	tx.changeCommit(tx.buildOf(j), sha)
	tx.queue(j)
}

// changeCommit gives another commit of its ref to a build that has no jobs yet.
func (tx *txn) changeCommit(b *Build, sha string) {
	next := *b
	next.RefState = RefCurrent
	next.Commit.SHA = sha
	next.Commit.Message = "" // the plan job reads the text
	next.Commit.Author = ""
	next.Commit.PushedBy = "" // that was of the old commit
	next.Commit.PushedBy = tx.pushedBy(&next)
	tx.putBuild(&next)
}

// discarded returns a canceled outcome that keeps only the log of o.
func (o *Outcome) discarded(cause Cause, message string) Outcome {
	return Outcome{
		Status: Canceled, Cause: cause, Message: message,
		LogBytes: o.LogBytes, LogOneCopy: o.LogOneCopy, LogUnwritten: o.LogUnwritten,
	}
}

// refreshSchedules replaces the schedules of a scheduled build's branch with those that its plan job j has found, if
// they came from another commit. It reports whether the branch has moved to a commit that lacks the build's schedule.
func (tx *txn) refreshSchedules(j *Job, o *Outcome) (removed bool) {
	b := tx.buildOf(j)
	c := b.Commit
	if tx.version < stateversion.Outcomes || c.Event != EventSchedule || b.RetryOf != 0 || b.RefState != RefCurrent {
		return false
	}
	defined, known := o.definedSchedules()
	if !known {
		return false
	}
	old := tx.schedulesOf(c.Repo, c.Branch())
	if len(old) > 0 && old[0].Build < b.ID && (old[0].Commit.SHA != c.SHA || old[0].Commit.Bundle != c.Bundle) {
		c.Event, c.Pipeline = old[0].Commit.Event, "" // hasPushes reads the event
		tx.replaceSchedules(b.ID, &c, defined)
	}
	moved := slices.ContainsFunc(j.Attempts, func(a Attempt) bool { return a.Cause == CauseReplaced })
	return moved && !slices.ContainsFunc(defined, func(s pipeline.Schedule) bool {
		sameJobs := s.Pipeline == b.Commit.Pipeline && s.Workflow == b.Commit.Workflow
		if s.Workflow != "" && s.Cron != b.Commit.Cron { // its conditions can read the expression
			return false
		}
		return s.Branch == c.Branch() && sameJobs && maps.Equal(s.Inputs, b.Inputs)
	})
}

// definedSchedules returns the schedules that a plan job has found. known is false if it could not read the file.
func (o *Outcome) definedSchedules() (schedules []pipeline.Schedule, known bool) {
	switch {
	case o.Plan != nil:
		return o.Plan.Schedules, true
	case o.Schedules != nil:
		return *o.Schedules, true
	}
	return nil, o.NoPipeline
}
