package outcomes

// This file checks the deployments of a push that has not changed their files.

import "slices"

// checkRepetition checks property 8 when x starts.
func (o *observer) checkRepetition(x *execution) {
	b, dir := x.build, x.job.dir()
	live := o.live[dir]
	if live == nil || live.key != x.key || live.build.id >= b.id || !b.revision.jobs.needsChange(x.job) {
		return
	}

	chain := b.revision.chainOf(x.job.Name)
	for _, other := range o.builds[slices.Index(o.builds, live.build):] {
		hasSameFiles := other.commit.version(dir) == b.commit.version(dir) && !other.revision.isInvalid
		hasSameJobs := other.revision.isQuick == b.revision.isQuick && slices.Equal(other.revision.chainOf(x.job.Name), chain)
		if other.ref != b.ref || !o.isPlainPush(other) || !hasSameFiles || !hasSameJobs {
			return
		}
	}

	for _, other := range o.executions {
		isInChain := slices.Contains(chain, b.revision.nameOf(other.key.name))
		isEarlier := other.endedAt > 0 && other.endedAt < live.build.createdAt

		switch {
		case other.build == b, isEarlier:
		case other.build.id < live.build.id, other.endedAt == 0, other.endedAt >= b.createdAt, isInChain && !other.passed():
			return
		}
	}
	o.violate("8-repeated-deployment", "%s repeats that of build %d, although its files have not changed", x, live.build.id)
}

// chainOf returns the names in the files of a job, of its dependents, and of all that those need.
func (r *revision) chainOf(job string) (names []string) {
	needs := func(j *propertyJob, name string) bool {
		return r.jobs.anyUpstream(j, func(u *propertyJob) bool { return u.Name == name })
	}
	for _, j := range r.jobs {
		if slices.ContainsFunc(r.jobs, func(last propertyJob) bool { return needs(&last, job) && needs(&last, j.Name) }) {
			names = append(names, r.nameOf(j.Name))
		}
	}
	return names
}

// isPlainPush reports whether b is the first build of a pushed commit, and no user has acted on it or has yet to.
func (o *observer) isPlainPush(b *seenBuild) bool {
	first := slices.IndexFunc(o.builds, func(other *seenBuild) bool { return other.commit == b.commit })
	isHeld := slices.ContainsFunc(o.unapproved, func(h buildJob) bool { return h.build == b })
	hasRequests := b.retriedAt+b.approvedAt+b.canceledAt > 0
	return b.event == doPush && !b.ref.isTag() && o.builds[first] == b && !isHeld && !hasRequests
}

// checkFailedDependencies checks property 9 when x starts.
func (o *observer) checkFailedDependencies(x *execution) {
	b, dir, jobs := x.build, x.job.dir(), x.build.revision.jobs
	if x.job.role() != roleDeploy || !jobs.needsChange(x.job) || !o.isPlainPush(b) {
		return
	}

	for _, failed := range o.executions {
		j, then := jobs.find(failed.key.name), failed.build
		isEarlierPush := then.ref == b.ref && then.event == doPush && then.commit.id < b.commit.id
		if !isEarlierPush || failed.endedAt >= b.createdAt || then.commit.version(dir) != b.commit.version(dir) {
			continue
		}

		withFailure := &seenBuild{revision: b.revision, stopped: map[string]string{failed.key.name: exitFail}}
		if !jobs.isWanted(j, b.ref) || withFailure.stopReason(x.job) == "" || !o.stillFails(failed, dir) {
			continue
		}

		isRenamed := b.revision.nameOf(j.Name) != then.revision.nameOf(j.Name)
		if !o.excuse(exceptRenamedMatrix, j.Matrix && j.Selected && isRenamed) {
			o.violate("9-deployment-after-failure", "%s has started, but %s failed on the same files", x, failed)
		}
	}
}
