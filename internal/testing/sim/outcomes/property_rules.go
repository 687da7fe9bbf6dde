package outcomes

// This file checks what a user can rely on. The kind of a violation starts with the number of its property.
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
	// 3: a user has rejected or canceled the approval that these files need, and nothing was pushed since.
	exceptDeclined = "declined approval"
	// 3: a later build of another tag has replaced that approval, as the job's concurrency group asks.
	exceptReplaced = "replaced approval"
	// 1: the labels of the pull request no longer ask for the job.
	exceptWaived = "waived job"
	// 4: without an environment, a branch that starts at the head of main, or merges it, deploys what main would. It may be a
	// new release, or serve another site.
	exceptHeadOfMain = "head of main"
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

// stillFails reports whether x has failed, and its job has no later pass for the same version of dir. If two runs
// overlap, either can count as the later one. Pull requests with different bases test different files.
func (o *observer) stillFails(x *execution, dir string) bool {
	if x.exit != exitFail {
		return false
	}

	failed := x.build
	repaired := slices.ContainsFunc(o.executions, func(pass *execution) bool {
		b := pass.build
		sameBase := b.base == failed.base || b.base == "" || failed.base == ""
		later := pass.endedAt > x.endedAt || b.id > failed.id || b.commit.id > failed.commit.id
		return pass.key == x.key && pass.passed() && later && sameBase && b.commit.version(dir) == failed.commit.version(dir)
	})
	return !repaired && !o.excuse(exceptDeletedRef, failed.refDeleted) &&
		!o.excuse(exceptHandler, failed.revision.jobs.anyUpstream(x.job, (*propertyJob).isHandler))
}

// checkStatus checks property 1 for a commit status.
func (o *observer) checkStatus(s *indicator) {
	isOfMain := func(b *seenBuild) bool {
		return b.commit == s.commit && b.ref.name == mainRef && slices.Contains(s.events, b.event)
	}
	for _, x := range s.causes {
		switch r := x.build.ref; {
		case s.color != green, !o.stillFails(x, ""):
		case o.excuse(exceptTrustedRef, r.name != mainRef && slices.ContainsFunc(o.builds, isOfMain)):
		case o.excuse(exceptClosedPull, x.build.base != "" && (o.pull(r).closedAt > 0 || o.pull(r).wasClosed && o.git.heads[r] != s.commit)):
		case o.excuse(exceptWaived, x.build.base != "" && o.isWaived(x)):
		case s.job.name != "":
			o.violate("1-job-status-of-"+x.build.event, "%s has turned green, but %s failed", s.name, x)
		default:
			o.violate("1-status-of-"+x.build.event, "%s has turned green, but %s failed", s.name, x)
		}
	}
}

// isWaived reports whether the current labels of the pull request exclude the job of x, or one that it needs.
func (o *observer) isWaived(x *execution) bool {
	labels := o.pull(x.build.ref).labels
	return x.build.revision.jobs.anyUpstream(x.job, func(j *propertyJob) bool {
		return j.For == forNoHold && slices.Contains(labels, labelHold) ||
			j.For == forLabel && !slices.Contains(labels, labelReady)
	})
}

// checkBadge checks property 1 for a badge.
func (o *observer) checkBadge(badge *indicator, linked *seenBuild) {
	kind := "1-badge"
	if linked != nil {
		kind += "-after-" + linked.event
	}

	for _, x := range badge.causes {
		isOtherCause := func(other *execution) bool { return other.build == x.build && other.job.For != forSchedule }
		isIncidental := x.job.For == forSchedule && x.build.revision.files["narwhal.yml"] == "" &&
			slices.ContainsFunc(badge.causes, isOtherCause)

		if badge.color == green && o.stillFails(x, "") && !o.excuse(exceptScheduled, isIncidental) {
			o.violate(kind, "%s has turned green, but %s failed", badge.name, x)
		}
	}
}

// checkGreenWorkflow checks property 1 for the green badge of the workflow of x, which names the build linked.
func (o *observer) checkGreenWorkflow(x *execution, linked *seenBuild) {
	isOfHead := x.build.commit == linked.commit && linked.commit == o.git.heads[x.build.ref]
	if isOfHead && o.stillFails(x, "") {
		o.violate("1-workflow-badge-after-"+linked.event, "the badge of %s is green, but %s failed", x.job.workflow(), x)
	}
}

// checkQuiet checks the properties that hold when each build has ended or awaits approval.
func (o *observer) checkQuiet() {
	for _, branch := range propertyBranches {
		if r := refNamed(branch); o.badges[r] != nil && o.badges[r].color == green {
			o.checkGreenBranch(r)
		}
	}

	main := refNamed("main")
	jobs := o.revisions[o.git.heads[main]].jobs
	for i := range jobs {
		switch j := &jobs[i]; {
		case j.deploysFromBranches(): // several heads ask for the service
		case j.role() == roleDeploy:
			o.checkService(j)
		case o.isGreen(main):
			o.checkHasRun(j, main)
		}
	}

	for _, pull := range o.pulls {
		o.checkCleanup(pull)
	}
}

// isGreen reports whether the head of a branch or tag has only green statuses, and a branch has a green badge.
func (o *observer) isGreen(r ref) bool {
	if !r.isTag() && (o.badges[r] == nil || o.badges[r].color != green) {
		return false
	}
	return !slices.ContainsFunc(o.statuses, func(s *indicator) bool { return s.commit == o.git.heads[r] && s.color != green })
}

// inputOf returns the directory that decides a job's result according to the file, or "" for the whole commit.
func (all propertyJobs) inputOf(j *propertyJob) string {
	if all.anyUpstream(j, func(u *propertyJob) bool { return u.Filter }) {
		return j.dir()
	}
	return ""
}

// needsChange reports whether j cannot run unless a path filter matches.
func (all propertyJobs) needsChange(j *propertyJob) bool {
	return j.Filter || j.isStrict() && slices.ContainsFunc(j.Needs, func(name string) bool { return all.needsChange(all.find(name)) })
}

// isStrict reports whether j is skipped if one of its dependencies is.
func (j *propertyJob) isStrict() bool { return j.Strict || !j.Optional && j.If == "" }

// isWanted reports whether a push to r is meant to run j and all that it needs.
func (all propertyJobs) isWanted(j *propertyJob, r ref) bool {
	return j != nil && !all.anyUpstream(j, func(u *propertyJob) bool { return !u.isFor(r) || u.isHandler() })
}

// isDue is isWanted for this push, which a condition can skip.
func (all propertyJobs) isDue(j *propertyJob, r ref) bool {
	return all.isWanted(j, r) && !all.anyUpstream(j, func(u *propertyJob) bool { return u.skipsPush })
}

// checkGreenBranch checks property 2.
func (o *observer) checkGreenBranch(r ref) {
	head := o.git.heads[r]
	files := o.revisions[head]
	for _, x := range o.executions {
		if x.exit != exitFail || x.build.ref != r {
			continue
		}
		if o.isOnlySkippedSince(x) {
			o.violate("2-skipped-failure", "%s is green, but %s failed, and the pushes since have skipped it", r.branch(), x)
		}

		j := files.jobs.find(x.key.name)
		isForPushes := files.jobs.isDue(j, r) || x.build.event == doPush && files.jobs.isWanted(j, r) && files.jobs.needsChange(j)
		if !isForPushes || (j.Partial || j.skipsSecond) && x.key.combination == "2" {
			continue
		}
		dir := files.jobs.inputOf(j)
		if x.build.commit.version(dir) != head.version(dir) || !o.stillFails(x, dir) {
			continue
		}

		kind := "2-failure-of-" + x.build.event
		if files.nameOf(j.Name) != x.build.revision.nameOf(j.Name) {
			kind = "2-failure-of-renamed-job"
		}
		o.violate(kind, "%s is green, but %s failed on the same files", r.branch(), x)
	}
}

// isOnlySkippedSince reports whether x is the failure of a push, and the branch has later pushes, which all have the job
// and skip it by a condition.
func (o *observer) isOnlySkippedSince(x *execution) (found bool) {
	r := x.build.ref
	isLaterPass := func(pass *execution) bool {
		return pass.key == x.key && pass.passed() && pass.build.ref == r && pass.build.commit.id >= x.build.commit.id
	}
	if x.build.event != doPush || x.build.refDeleted || slices.ContainsFunc(o.executions, isLaterPass) {
		return false
	}

	for _, b := range o.builds {
		if b.ref != r || b.event != doPush || b.commit.id <= x.build.commit.id {
			continue
		}

		jobs := b.revision.jobs
		j := jobs.find(x.key.name)
		if !jobs.isWanted(j, r) || !jobs.isSkipped(j) && !(j.skipsSecond && x.key.combination == "2") {
			return false
		}
		if j.Matrix && j.Selected && b.revision.nameOf(j.Name) != x.build.revision.nameOf(j.Name) {
			return !o.excuse(exceptRenamedMatrix, true)
		}
		found = true
	}
	return found
}

// isSkipped reports whether a condition skips j for this push, or a job without which it cannot run.
func (all propertyJobs) isSkipped(j *propertyJob) bool {
	return j.skipsPush || j.isStrict() && slices.ContainsFunc(j.Needs, func(name string) bool { return all.isSkipped(all.find(name)) })
}

// checkHasRun completes property 2, which a system could otherwise keep by never running a job.
func (o *observer) checkHasRun(j *propertyJob, r ref) {
	head := o.git.heads[r]
	jobs := o.revisions[head].jobs
	if !jobs.isDue(j, r) || jobs.anyUpstream(j, func(u *propertyJob) bool { return u.Gate != "" && u.Gate != gateBlocking }) {
		return
	}

	dir := jobs.inputOf(j)
	if slices.ContainsFunc(o.executions, func(x *execution) bool {
		return x.key.name == j.Name && (x.passed() || x.exit == exitFail) && x.build.commit.version(dir) == head.version(dir)
	}) {
		return
	}

	kind := "2-not-run"
	if jobs.anyUpstream(j, func(u *propertyJob) bool { return u != j && u.Partial }) {
		kind += "-after-matrix"
	}
	o.violate(kind, "%s is green, but %s has no result for its files", r.branch(), j.Name)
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
	wasReplaced := j.Group && j.Cancel && slices.ContainsFunc(o.builds, isLaterTag)

	switch {
	case !jobs.isDue(j, head.ref), live != nil && live.build.commit.version(dir) == want:
	case o.lastRollback(j) > first.createdAt, slices.ContainsFunc(o.held, blocks):
	case o.excuse(exceptDeletedRef, head.refDeleted):
	case o.excuse(exceptDeclined, slices.ContainsFunc(o.declined, isDeclinedLast)):
	case o.excuse(exceptReplaced, wasReplaced && slices.ContainsFunc(o.unapproved, blocks)):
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
