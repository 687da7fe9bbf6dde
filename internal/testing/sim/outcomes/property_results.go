package outcomes

// This file checks the properties of statuses and badges: 1 and 2 in property_rules.go.

import "slices"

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
	return !repaired && !o.excuse(exceptDeletedRef, failed.refDeleted) && !o.excuse(exceptDeployedByMain, o.isDeployedByMain(x)) &&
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

	skippedAfter := func(u *propertyJob) bool {
		live := o.live[u.dir()]
		if u.role() != roleDeploy || live == nil || live.build.commit.version(dir) != head.version(dir) {
			return false
		}

		then := live.build.revision.jobs
		return then.find(j.Name) != nil && then.isSkipped(then.find(j.Name))
	}
	if o.excuse(exceptSkippedAfterDeployment, jobs.anyUpstream(j, skippedAfter)) ||
		o.excuse(exceptSkippedByOutput, o.wasSkippedByOutput(j, r)) {
		return
	}

	kind := "2-not-run"
	if jobs.anyUpstream(j, func(u *propertyJob) bool { return u != j && u.Partial }) {
		kind += "-after-matrix"
	}
	o.violate(kind, "%s is green, but %s has no result for its files", r.branch(), j.Name)
}

// wasSkippedByOutput reports whether a workflow with a path filter has started for the head's files, and an output that j no
// longer depends on has skipped j, or a job that it needs, there.
func (o *observer) wasSkippedByOutput(j *propertyJob, r ref) bool {
	head := o.git.heads[r]
	isSelected := func(u *propertyJob) bool { return u.Selected }
	if !j.Filter || o.revisions[head].files["narwhal.yml"] != "" || o.revisions[head].jobs.anyUpstream(j, isSelected) {
		return false
	}

	return slices.ContainsFunc(o.executions, func(x *execution) bool {
		then := x.build.revision.jobs
		old := then.find(j.Name)
		hasFiles := x.build.ref == r && x.job.workflow() == j.workflow() && x.build.commit.version(j.dir()) == head.version(j.dir())
		return hasFiles && old != nil && then.anyUpstream(old, func(u *propertyJob) bool { return u.Selected && u.skipsPush })
	})
}
