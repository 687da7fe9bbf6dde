package outcomes

import (
	"maps"
	"slices"
)

// checkRepetition checks property 8 when x starts.
func (o *observer) checkRepetition(x *execution) {
	b, dir := x.build, x.job.dir()
	i := slices.Index(o.builds, b)
	if i < 1 || x.job.role() != roleDeploy || !b.revision.jobs.needsChange(x.job) {
		return
	}

	last := o.builds[i-1]
	hasSameFiles := last.commit.version(dir) == b.commit.version(dir) && maps.Equal(last.revision.files, b.revision.files)
	hasSameConditions := last.revision.isQuick == b.revision.isQuick
	if last.ref != b.ref || !o.isPlainPush(last) || !o.isPlainPush(b) || !hasSameFiles || !hasSameConditions {
		return
	}

	hasDeployed := false
	for _, other := range o.executions {
		isOfService := other.job.dir() == dir || other.job.dir() == ""
		isEarlier := other.endedAt > 0 && other.endedAt < last.createdAt

		switch {
		case other.build == b, isEarlier:
		case other.build != last, other.endedAt == 0, other.endedAt >= b.createdAt, isOfService && !other.passed():
			return
		case other.key == x.key:
			hasDeployed = true
		}
	}
	if hasDeployed {
		o.violate("8-repeated-deployment", "%s repeats that of build %d, although its files have not changed", x, last.id)
	}
}

// isPlainPush reports whether b is the first build of a pushed commit, and no user has acted on it or has yet to.
func (o *observer) isPlainPush(b *seenBuild) bool {
	first := slices.IndexFunc(o.builds, func(other *seenBuild) bool { return other.commit == b.commit })
	isHeld := slices.ContainsFunc(o.unapproved, func(h buildJob) bool { return h.build == b })
	hasRequests := b.retriedAt+b.approvedAt+b.canceledAt > 0
	return b.event == doPush && !b.ref.isTag() && o.builds[first] == b && !isHeld && !hasRequests
}
