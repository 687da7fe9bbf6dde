package outcomes

// This file states what a user can rely on, and checks the properties 3 to 7. The kind of a violation starts with the number
// of its property.
//
//  1. On one commit, a red status or badge turns green only after each failed job has run again and passed.
//  2. A branch is green only if no job that its head still has for pushes last failed on files that are unchanged since.
//     The same holds for any files, if the pushes since have only skipped the job.
//  3. When all is quiet and green, and neither a rollback nor a pending approval came last, each service runs the head's
//     files.
//  4. A service moves to older files only by a rollback, and a rollback is not undone by work that began before it. If
//     several branches deploy it, that holds for each branch that has not changed it, unless a user approves.
//  5. One approval starts a deployment at most once. Rejecting or canceling something starts only jobs that ask for that
//     case. A deployment gets no later push than the one that was tested or approved.
//  6. After a pull request is closed and all is quiet, its clean-up ran last.
//  7. Renaming a job, adding an unrelated job, label or branch, archiving, or writing the file in the other syntax
//     changes none of this.
//  8. If a push has deployed a service that has a path filter, and the other jobs in its chain of needs have passed or
//     were skipped, later pushes do not deploy the same files again.
//  9. If a failure has stopped the deployment of such a service, a push that does not change its files deploys them only
//     after the failed job has passed.
//
// Most of property 7 needs no check of its own: the histories have those changes, and no other check allows for them.

import (
	"maps"
	"slices"
)

// The exceptions, each with its properties and its reason.
const (
	// 1, 2: a job that handles a failure or a cancellation cannot run again once the other jobs pass.
	exceptHandler = "failed handler"
	// 1: the forge has one status for all refs. If a failure elsewhere outweighed main's result, anyone who can push a
	// branch could turn main red.
	exceptTrustedRef = "status of main"
	// 1: a closed pull request gets no new builds, so its failure would permanently block another with the same commit.
	exceptClosedPull = "closed pull request"
	// 1, 2, 3: the same holds for a deleted branch or tag, which also no longer asks for a deployment.
	exceptDeletedRef = "deleted ref"
	// 1: a badge is not about a job that only a scheduled workflow runs, even while another job of that run makes it red.
	exceptScheduled = "scheduled workflow"
	// 2, 9: narwhal cannot know whether a later output will list a failed combination again, so a rename ends its failure.
	exceptRenamedMatrix = "renamed dynamic matrix"
	// 2: the push that deployed these files has skipped a job that needs the deployment. Running it would break property 8.
	exceptSkippedAfterDeployment = "job skipped after its deployment"
	// 2, 3: an output has skipped the job of a workflow for these files, and an edit outside the path filter has removed the
	// condition. As on GitHub, that starts nothing; otherwise each push would have to start the workflow to read the output.
	exceptSkippedByOutput = "job that an output has skipped"
	// 3: a user has rejected or canceled the approval that these files need, and nothing was pushed since.
	exceptDeclined = "declined approval"
	// 3: a later build of another tag or event has replaced that approval, as a job's concurrency group asks.
	exceptReplaced = "replaced approval"
	// 1: the labels of the pull request no longer ask for the job.
	exceptWaived = "waived job"
	// 4: without an environment, a branch that starts at the head of main, or merges it, deploys what main would. It may be a
	// new release, or serve another site.
	exceptHeadOfMain = "head of main"
	// 4: the job has no environment, and main does not have it. narwhal cannot distinguish it from a new test of the branch.
	exceptNotOnMain = "job that main lacks"
	// 1, 2: a branch has failed to deploy files that it has not changed, and main has deployed them. A retry skips that
	// job, which would break property 4.
	exceptDeployedByMain = "deployment that main has made"
	// 6: after the closing, a user has canceled a build of the pull request, or has asked for a rollback.
	exceptOverruled = "request after closing"
)

// excuse returns applies, and records the use of the exception.
func (o *observer) excuse(exception string, applies bool) bool {
	if applies && !slices.Contains(o.excused, exception) {
		o.excused = append(o.excused, exception)
	}
	return applies
}

// checkService checks property 3. For a service that is released by tags, the head is its newest tagged commit.
func (o *observer) checkService(j *propertyJob) {
	dir := j.dir()
	var first, head *seenBuild // the first build of the head's files, and that of the head
	for _, b := range o.builds {
		if !j.isFor(b.ref) || head != nil && b.commit.id <= head.commit.id {
			continue
		}
		if head == nil || b.commit.version(dir) != head.commit.version(dir) {
			first = b
		}
		head = b
	}
	if head == nil || !o.isGreen(head.ref) {
		return
	}

	jobs := head.revision.jobs
	j = jobs.find(j.Name)
	want := head.commit.version(dir)
	live := o.live[dir]
	blocks := func(h buildJob) bool {
		then := h.build.revision.jobs
		isHeld := func(u *propertyJob) bool { return u.Name == h.key.name }
		return j.isFor(h.build.ref) && h.build.commit.version(dir) == want && then.anyUpstream(then.find(j.Name), isHeld)
	}
	isDeclinedLast := func(h buildJob) bool { return blocks(h) && (head.ref.isTag() || h.build.canceledAt > head.createdAt) }
	isLaterTag := func(b *seenBuild) bool { return b.ref.isTag() && j.isFor(b.ref) && b.id > head.id }
	wasReplaced := func(h buildJob) bool {
		isLaterEvent := func(b *seenBuild) bool { return b.ref == head.ref && b.event != doPush && b.id > h.build.id }
		held := h.build.revision.jobs.find(h.key.name)
		isShared := held.Group && held.Cancel && held.events() == "" && slices.ContainsFunc(o.builds, isLaterEvent)
		return blocks(h) && (isShared || j.Group && j.Cancel && slices.ContainsFunc(o.builds, isLaterTag))
	}

	switch {
	case !jobs.isDue(j, head.ref), live != nil && live.build.commit.version(dir) == want:
	case o.lastRollback(j) > first.createdAt, slices.ContainsFunc(o.held, blocks):
	case o.excuse(exceptDeletedRef, head.refDeleted), o.excuse(exceptSkippedByOutput, o.wasSkippedByOutput(j, head.ref)):
	case o.excuse(exceptDeclined, slices.ContainsFunc(o.declined, isDeclinedLast)):
	case o.excuse(exceptReplaced, slices.ContainsFunc(o.unapproved, wasReplaced)):
	default:
		o.violate("3-undeployed-"+head.event+triggerSuffix(j), "all is green, but production lacks version %d of %s", want, dir)
	}
}

// lastRollback returns when a user last asked for a rollback that includes j, or 0.
func (o *observer) lastRollback(j *propertyJob) (at int) {
	for _, b := range o.builds {
		if j.isFor(b.ref) {
			at = max(at, b.rollbacks[""], b.rollbacks[j.Name])
		}
	}
	return at
}

func triggerSuffix(j *propertyJob) string {
	if j.Trigger {
		return "-by-trigger"
	}
	return ""
}

// checkDeployment checks property 4 when x replaces the deployment old, which may be nil.
func (o *observer) checkDeployment(old, x *execution) {
	if old == nil {
		return
	}

	if x.job.deploysFromBranches() {
		o.checkHotfix(old, x)
		return
	}

	suffix := triggerSuffix(x.job)
	if old.build.revision.nameOf(x.key.name) != x.build.revision.nameOf(x.key.name) {
		suffix += "-after-rename"
	}

	switch from, to := old.build.commit.version(x.job.dir()), x.build.commit.version(x.job.dir()); {
	case to < from && x.rollbackAt == 0:
		o.violate("4-older-files"+suffix, "%s has replaced version %d without a rollback", x, from)
	case to != from && x.requestedAt < old.rollbackAt:
		o.violate("4-rollback-undone"+suffix, "%s was requested before the rollback by %s", x, old)
	}
}

// checkApproval checks the first part of property 5.
func (o *observer) checkApproval(x *execution) {
	if x.job.Gate == "" || x.job.role() != roleDeploy {
		return
	}

	x.build.approvals[x.key]--
	if x.build.approvals[x.key] < 0 {
		o.violate("5-unapproved", "%s has started more often than it was approved", x)
	}
}

// checkStopped checks the second part of property 5, and the same for a failure.
func (o *observer) checkStopped(x *execution) {
	if x.job.Trigger { // the job may have started long before its command
		return
	}
	if how := x.build.stopReason(x.job); how != "" {
		o.violate("5-start-after-"+how, "%s does not ask to run in this case", x)
	}
}

// stopReason returns the value of b.stopped that must keep j from starting, or "".
func (b *seenBuild) stopReason(j *propertyJob) string {
	if j.If == ifAlways || j.isHandler() {
		return ""
	}
	if b.stopped[""] != "" && !b.revision.jobs.anyUpstream(j, func(u *propertyJob) bool { return u.If == ifAlways }) {
		return doCancel
	}
	if j.If == ifNotCanceled {
		return ""
	}

	for _, name := range j.Needs {
		if how := b.stopped[name]; how != "" {
			return how
		}
		if how := b.stopReason(b.revision.jobs.find(name)); how != "" {
			return how
		}
	}
	return ""
}

// checkCleanup checks property 6.
func (o *observer) checkCleanup(pull *seenPull) {
	head := o.revisions[o.git.heads[pull.ref]]
	if pull.closedAt == 0 || head.jobs.find(roleCleanup) == nil {
		return
	}

	var previewAt, cleanupAt int
	for _, x := range o.executions {
		switch {
		case x.build.ref != pull.ref:
		case x.job.role() == rolePreview && x.passed():
			previewAt = max(previewAt, x.endedAt)
		case x.job.role() == roleCleanup && x.exit != exitStopped:
			cleanupAt = max(cleanupAt, x.endedAt)
		}
	}

	overrules := func(b *seenBuild) bool {
		requests := append(slices.Collect(maps.Values(b.rollbacks)), b.canceledAt)
		return b.ref == pull.ref && slices.Max(requests) > pull.closedAt
	}
	switch {
	case previewAt <= cleanupAt, o.excuse(exceptOverruled, slices.ContainsFunc(o.builds, overrules)):
	case cleanupAt < pull.closedAt:
		o.violate("6-no-cleanup", "%s is closed, but its clean-up has not run", pull.ref.name)
	default:
		o.violate("6-preview-after-cleanup", "%s is closed, but its preview exists", pull.ref.name)
	}
}

// checkUnrelated checks property 7 when the badge of r has changed.
func (o *observer) checkUnrelated(r ref) {
	if o.unrelated == doArchive || o.unrelated != "" && r.name == mainRef {
		o.violate("7-badge-after-"+o.unrelated, "the badge of %s has changed", r.branch())
	}
}

// checkLabels checks property 7 for labels: no other label starts a job that labelHold excludes.
func (o *observer) checkLabels(x *execution) {
	if x.job.For == forNoHold && slices.Contains(x.build.labels, labelHold) {
		o.violate("7-excluding-label", "%s has started with the labels %v", x, x.build.labels)
	}
}
