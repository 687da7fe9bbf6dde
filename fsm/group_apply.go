package fsm

import (
	"fmt"
	"iter"
	"slices"
	"strconv"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// cancelInProgress applies cancel_in_progress when a job enters its concurrency group or becomes runnable. Only the
// jobs of the newest build remain, regardless of which build was planned first.
func (tx *txn) cancelInProgress(b *Build, j *Job) {
	c, ok := j.Group()
	// Since version 5, a canceled build cancels no others.
	if !ok || j.Status.Terminal() || tx.version >= stateversion.Replacement && b.CanceledBy != "" {
		return
	}
	competes := func(j *Job) bool { return tx.policy().competesForGroup(tx.buildOf(j), j, tx.withPools(tx.Nodes())) }
	mayCancel := tx.memoizedMayCancel()
	for _, other := range slices.Collect(inGroup(tx.groups.Root(), c.Group)) {
		switch oc, _ := other.Group(); {
		case other.ID.Build == b.ID:
		case other.ID.Build < b.ID && c.CancelInProgress && competes(j) && mayCancel(j, other):
			tx.replace(other.ID, b.ID)
		case other.ID.Build > b.ID && oc.CancelInProgress && competes(other) && mayCancel(other, j):
			tx.replace(j.ID, other.ID.Build)
			return
		}
	}
}

// cancelIfNoLongerSpared applies cancel_in_progress to a build again, after a restore may have withdrawn its rollback.
func (tx *txn) cancelIfNoLongerSpared(id BuildID) {
	if tx.version < stateversion.SafeDefaults {
		return
	}

	for _, old := range collect(&tx.jobs, id.key()) {
		if j, ok := tx.jobs.Get(old.ID.key()); ok { // an earlier call may have canceled it
			tx.cancelInProgress(tx.buildOf(j), j)
		}
	}
}

// newerPushInGroup returns the build of a newer push to a job's ref that has already finished a job with
// cancel_in_progress in the group. That job would have canceled this one if it had been planned earlier.
func (tx *txn) newerPushInGroup(older *Job, group string) (BuildID, bool) {
	b := tx.buildOf(older)
	if tx.version < stateversion.Order || !isPush(b.Key, &b.Commit) {
		return 0, false
	}
	for _, newer := range tx.pushesOf(&b.Commit) {
		if newer.ID <= b.ID {
			break
		}
		for seq := range newer.Jobs {
			j, _ := tx.jobs.Get(JobID{Build: newer.ID, Seq: seq}.key())
			c, grouped := j.Group()
			ran := j.Status.Terminal() && len(j.Attempts) > 0
			if grouped && ran && c.Group == group && c.CancelInProgress && tx.mayCancel(j, older) {
				return newer.ID, true
			}
		}
	}
	return 0, false
}

// competesForGroup reports whether a job of b competes for its concurrency group. A manual job competes only after
// approval, and a job with a job-level group only after its dependencies have ended. Until then it might never run,
// so it must not cancel jobs that do.
func (p policy) competesForGroup(b *Build, j *Job, nodes iter.Seq[*Node]) bool {
	lacksApproval := j.RequiresApproval() && j.ApprovedBy == ""
	if j.Status.Terminal() || lacksApproval || p.willHold(b, j, nodes) || p.publishesUnapproved(b, j, nodes) {
		return false
	}
	// It gives no verdict that could replace the older job's.
	if p.version >= stateversion.Outcomes && j.CanceledBy != "" {
		return false
	}
	if j.IsFollowUp() && p.version >= stateversion.Outcomes && (j.Placeholder.When.Manual || p.needsApprover(j.declared())) {
		return false
	}
	c, _ := j.Group()
	// Before version 5, blocked jobs compete too.
	return j.Status != Blocked || c.PerBuild || p.version < stateversion.Replacement
}

// mayCancel reports whether the job newer may cancel the job older of its concurrency group. Any pipeline file can name
// the group, so the newer build must be trusted with everything that it would stop.
func (tx *txn) mayCancel(newer, older *Job) bool {
	p, n, o := tx.policy(), tx.buildOf(newer), tx.buildOf(older)
	if allowed := p.mayReplace(n, o); !allowed || tx.version < stateversion.Outcomes {
		return allowed
	}
	if p.trust(o).outranks(p.trust(n)) {
		return false
	}
	if c, _ := older.Group(); !c.PerBuild {
		return tx.mayStop(n, newer, o, older)
	}
	for seq := range o.Jobs {
		j, ok := tx.jobs.Get(JobID{Build: o.ID, Seq: seq}.key())
		if ok && !tx.mayStop(n, newer, o, j) {
			return false
		}
	}
	return true
}

// memoizedMayCancel returns a mayCancel that checks a whole build once, and not for each of its jobs in the group.
func (tx *txn) memoizedMayCancel() func(newer, older *Job) bool {
	type key struct {
		newer, older BuildID
		environment  string // of the newer job
	}
	memo := make(map[key]bool)
	return func(newer, older *Job) bool {
		if c, _ := older.Group(); !c.PerBuild {
			return tx.mayCancel(newer, older)
		}
		k := key{newer.ID.Build, older.ID.Build, newer.Environment()}
		if _, ok := memo[k]; !ok {
			memo[k] = tx.mayCancel(newer, older)
		}
		return memo[k]
	}
}

// mayStop reports whether the build n, with its job newer, has the privileges of the job older of the build o, and
// need not spare it as a rollback.
func (tx *txn) mayStop(n *Build, newer *Job, o *Build, older *Job) bool {
	if n.sparesRollback(tx.jobs.Get, o, older) {
		return false
	}

	sameRef := n.Commit.Ref == o.Commit.Ref && n.Commit.Bundle == o.Commit.Bundle
	if older.NeedsApprover && older.ApprovedBy != "" && !sameRef && newer.Environment() != older.Environment() {
		return false // a job of the same environment competes only after its own approval
	}

	p := tx.policy()
	limits, _ := p.privileges(o, older)
	return !slices.ContainsFunc(limits, func(l limit) bool { return p.whyRefused(l, n) != "" })
}

// mayReplace reports whether the newer build may cancel the older one. Group names are free text that anyone can
// use, so both builds must belong to the same repository, and a fork may cancel only other forks. Both must also
// have the same event, and a retry cancels nothing. This keeps a scheduled, manual or retried build, which may run
// fewer jobs, from canceling a push. A pull request cancels only its own builds, because no later build would give the
// other one a verdict.
func (p policy) mayReplace(newer, older *Build) bool {
	version := p.version
	if version >= stateversion.Outcomes && newer.Commit.pullRequestID() != older.Commit.pullRequestID() {
		return false
	}
	if newer.yieldsTo(older) {
		return false
	}
	if version >= stateversion.Order && (newer.Commit.host() != older.Commit.host() ||
		newer.RefState != RefCurrent && older.RefState == RefCurrent) {
		return false // each forge needs its own status, and the head of a ref must be built
	}
	return newer.Commit.Repo == older.Commit.Repo && (!p.isFork(newer) || p.isFork(older)) &&
		(version < stateversion.Replacement || newer.RetryOf == 0 && newer.Commit.Event == older.Commit.Event)
}

// pullRequestID identifies a pull request in its repository. It is empty for other events. An entry of a merge queue has
// no number, so its ref identifies it. The events of outsiders share the default branch, so each counts as a pull request.
func (c Commit) pullRequestID() string {
	switch {
	case c.Activity != nil && c.followsRef() && c.fromFork():
		return "event " + c.Activity.ID
	case c.Event != EventPullRequest:
		return ""
	case c.PullRequest == 0:
		return c.Ref
	}
	return strconv.Itoa(c.PullRequest)
}

// replace cancels a job in favor of a newer build. If the group is build-level, it cancels the job's whole pipeline.
func (tx *txn) replace(id JobID, by BuildID) {
	j, ok := tx.jobs.Get(id.key())
	if !ok || j.Status.Terminal() {
		return // already canceled with the rest of its build
	}
	switch c, grouped := j.Group(); {
	case !grouped: // a placeholder has become a plan job; the job that it adds enters the group again
	case !c.PerBuild:
		tx.replaceJob(j, by)
	case j.pipeline() != "" || tx.hasWorkflows(tx.buildOf(j)):
		tx.replacePipeline(j, by)
	default:
		tx.stopBuild(tx.buildOf(j), buildName(by), by)
	}
}

func (tx *txn) replaceJob(j *Job, by BuildID) {
	if j.CanceledBy == "" {
		tx.recordCancel(j.ID.Build, j.ID.Seq, by)
	}
	tx.stopJob(j, buildName(by), by)
}

// replaceDelayed applies CancelJob.ReplacedBy.
func (tx *txn) replaceDelayed(j *Job, by BuildID) error {
	if j.Status != Queued || j.Kind != KindRun {
		return ErrNotQueued
	}

	next := *j
	next.CanceledBy = buildName(by)
	next.ReplacedBy = by
	tx.recordCancel(j.ID.Build, j.ID.Seq, by)

	o := canceledOutcome(next.CanceledBy, by)
	o.Message += fmt.Sprintf(", which used the concurrency group while this job was delayed; "+
		"to run it anyway, use `narwhal retry %s`", j.ID)
	tx.concludeRun(&next, o)
	return nil
}

func buildName(id BuildID) string { return fmt.Sprintf("build %d", id) }

// stopBuild cancels the open jobs of a build. Waiting jobs end immediately, and placed jobs end once their node has
// stopped them. replacedBy is 0 if a user requested the cancellation.
func (tx *txn) stopBuild(b *Build, by string, replacedBy BuildID) {
	if b.CanceledBy != "" || b.Status.Terminal() {
		return
	}
	next := *b
	next.CanceledBy, next.ReplacedBy = by, replacedBy
	tx.putBuild(&next)
	tx.recordCancel(b.ID, wholeBuild, replacedBy)
	continues := tx.cancelRun(collect(&tx.jobs, b.ID.key()), &runCancel{By: by, ReplacedBy: replacedBy})
	for _, old := range tx.inStopOrder(b.ID) {
		if j, _ := tx.jobs.Get(old.ID.key()); !continues.has(j.ID.Seq) {
			tx.stopJob(j, by, replacedBy)
		}
	}
}

func (tx *txn) stopJob(j *Job, by string, replacedBy BuildID) {
	if j.Status.Terminal() || j.CanceledBy != "" {
		return
	}
	next := *j
	next.CanceledBy, next.ReplacedBy = by, replacedBy
	if j.Status.Placed() {
		tx.putJob(&next) // its node stops it and reports the result
		tx.stopDownstream(&next, next.Downstream)
		return
	}
	tx.conclude(&next, canceledOutcome(by, replacedBy))
}

// canceledOutcome returns the outcome of a canceled or replaced job or build.
func canceledOutcome(by string, replacedBy BuildID) Outcome {
	if replacedBy != 0 {
		return Outcome{Status: Canceled, Cause: CauseReplaced, Message: "replaced by " + by}
	}
	return Outcome{Status: Canceled, Cause: CauseCanceled, Message: "canceled by " + by}
}

// acquireBuildSlot records that b holds a slot in j's group, if the group is build-level.
func (tx *txn) acquireBuildSlot(b *Build, j *Job) *Build {
	c, ok := j.Group()
	if !ok || !c.PerBuild || slices.Contains(b.Entered, c.Group) {
		return b
	}
	next := *b
	next.Entered = append(slices.Clip(b.Entered), c.Group)
	tx.putBuild(&next)
	return &next
}

// heldSlots returns b.Entered without the groups in which all jobs of b have ended, whose slots are free.
func (tx *txn) heldSlots(b *Build) (groups []string) {
	for _, group := range b.Entered {
		if slices.Contains(slots(tx.groups.Root(), group, tx.builds.Get).builds, b.ID) {
			groups = append(groups, group)
		}
	}
	return groups
}
