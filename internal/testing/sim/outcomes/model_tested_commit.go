package outcomes

// This file has the rule for the commit of a build after workflow_run.

import "slices"

// leaveUntestedHead gives a build that follows a passed run of its own ref the newest commit that has passed too.
func (m *model) leaveUntestedHead(b *build) {
	var first *occurrence
	isRollback := b.followsRollback()
	for next := b; next.followsPassedRunOf(b.ref); next = next.activity.cause {
		first = next.activity
		isRollback = isRollback && !first.rollsBackOneService()
	}
	if first == nil {
		return
	}

	head := b.commit
	if isRollback {
		b.commit = b.activity.cause.commit
	} else {
		b.commit = m.newestTested(b, first.runName())
	}
	if b.commit != head {
		b.headAt = m.lastPush(b.ref, b.commit)
	}
}

func (b *build) followsPassedRunOf(r ref) bool {
	return b.event == workflowRun && b.activity.result == "success" && b.activity.cause.ref == r && !b.activity.lowered
}

func (b *build) followsRollback() bool {
	s := b.source
	return b.event == workflowRun && s != nil && s.rollback != 0 && s.trigger == nil && s.build.ref == b.ref
}

func (o *occurrence) runName() string { return o.chain[len(o.chain)-1] }

// rollsBackOneService reports whether a rollback has a deployment of the run, but not all its jobs.
func (o *occurrence) rollsBackOneService() bool {
	deploys, isPartial := false, false
	for _, j := range o.cause.jobs {
		switch {
		case j.pipeline.runName() != o.runName():
		case j.taken || j.rollbackAt() == 0:
			isPartial = true
		case j.def.mayDeploy() || j.manual:
			deploys = true
		}
	}
	return deploys && isPartial
}

// newestTested goes through the pushes from the commit of b's run to the head.
func (m *model) newestTested(b *build, pipeline string) *commit {
	tested := b.activity.cause.commit
	if tested == b.commit {
		return tested
	}

	isTested := true
	for _, push := range m.pushes[b.ref] {
		if push.id <= b.activity.pushedAt || b.activity.pushedAt == 0 && push.id <= b.activity.cause.id {
			continue
		}

		hasPassed := slices.ContainsFunc(m.builds, func(other *build) bool {
			isOfPush := other.ref == b.ref && other.commit == push.commit && other.activity == nil && !other.offRef
			return isOfPush && other.resultOf(pipeline) == passed
		})
		isTested = hasPassed || isTested && push.resultOf(pipeline) == skipped
		if isTested {
			tested = push.commit
		}
	}

	if isTested && b.commit.skipCI && m.lastPush(b.ref, b.commit) == 0 {
		return b.commit
	}
	return tested
}

// resultOf returns the result of one pipeline of b. It is running until all its jobs have ended.
func (b *build) resultOf(pipeline string) status {
	switch b.unplanned {
	case canceled:
		return skipped
	case errored:
		return errored
	}

	var runs []*job
	ran := false
	for _, j := range b.jobs {
		if j.pipeline.runName() != pipeline {
			continue
		}
		if j.status.open() {
			return running
		}

		if last := j.lastRun(); last != nil {
			j = last
		}
		runs = append(runs, j)
		ran = ran || j.doesWork()
	}

	if result := worst(runs); result != passed || ran {
		return result
	}
	return skipped
}
