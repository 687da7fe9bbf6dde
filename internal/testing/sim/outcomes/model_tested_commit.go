package outcomes

// This file has the rule for the commit of a build after workflow_run.

import "slices"

// returnToRun gives a build that may deploy the commit of the run that it follows, or cancels it if that is outdated.
func (m *model) returnToRun(b *build) {
	if b.event != workflowRun || b.commit.broken || !m.followsTestOfRef(b) {
		return
	}

	mayDeploy := func(j *job) bool { return !j.excluded && (j.mayDeploy() || m.isFollowed(j)) }
	if !slices.ContainsFunc(m.jobsOf(b), mayDeploy) {
		return
	}

	tested := b.activity.cause.commit
	head, chosen := b.commit, b.commit
	for c := head; c != tested; c = c.parent {
		if c == nil { // a forced push has removed it
			chosen = tested
			break
		}
		if !c.skipCI || b.followsRollback() {
			chosen = c.parent
		}
	}

	if chosen == head {
		return
	}

	if m.repeatsNewerBuild(b) {
		b.unplanned = canceled
	}
	b.commit = chosen
	b.headAt = max(m.lastPush(b.ref, chosen), m.lastPush(b.ref, tested)) // the webhook of chosen may be lost
}

// repeatsNewerBuild reports whether the last build with the jobs of b follows a newer run, and b is no rollback.
func (m *model) repeatsNewerBuild(b *build) bool {
	if b.planJob().rollbackAt() != 0 {
		return false
	}

	jobs := m.jobsOf(b)
	for _, other := range slices.Backward(m.builds) {
		if other.event != workflowRun || len(other.jobs) == 0 || !other.activity.isLike(b.activity) {
			continue
		}

		isMissing := func(j *job) bool { return j.mayPublish() && !other.hasDecided(j) }
		if !slices.ContainsFunc(jobs, isMissing) {
			return b.followsOlderRun(other)
		}
	}
	return false
}

// isLike reports whether two runs have the same workflows, ref, trust and result.
func (o *occurrence) isLike(other *occurrence) bool {
	sameRun := o.cause.ref == other.cause.ref && slices.Equal(o.chain, other.chain)
	return sameRun && o.lowered == other.lowered && o.result == other.result
}

func (j *job) mayPublish() bool {
	return !j.excluded && (j.after == "" || j.after == always && j.mayDeploy())
}

// hasDecided reports whether b has run a job like j, or may still run it whatever other jobs write.
func (b *build) hasDecided(j *job) bool {
	own := b.job(j.declared + j.suffix)
	return own != nil && own.def.Generate == nil && own.status != skipped && own.status != canceled
}

// followsTestOfRef reports whether b's run has passed on b's ref, or on the commit that was its head at that time.
func (m *model) followsTestOfRef(b *build) bool {
	cause := b.activity.cause
	if b.activity.result != "success" {
		return false
	}
	if cause.ref == b.ref {
		return !cause.offRef
	}

	pushes := m.pushes[b.ref]
	leftLater := func(push *build) bool { return push.id > cause.id && push.before == cause.commit }
	return len(pushes) > 0 && pushes[len(pushes)-1].commit == cause.commit || slices.ContainsFunc(pushes, leftLater)
}

// isFollowed reports whether a file asks for the end of j's run.
func (m *model) isFollowed(j *job) bool {
	name, chain := j.pipeline.runName(), j.activity.chain
	next := &build{ref: j.ref, event: workflowRun, when: workflowRun, activity: &occurrence{wanted: name == "p", branch: "main"}}
	return len(chain) < 3 && !slices.Contains(chain, name) && m.subscribes(next)
}

func (j *job) mayDeploy() bool { return j.def.mayDeploy() || j.manual }

func (j *job) mayHaveDeployed() bool { return j.status != skipped && j.mayDeploy() }

// onlyWaitedForTests reports whether j is a trigger that has waited for a build without a deployment.
func (j *job) onlyWaitedForTests() bool {
	isPlain := j.def.Environment == "" && !j.manual
	return isPlain && j.downstream != nil && j.def.Wait && !j.downstream.has((*job).mayHaveDeployed)
}

func (b *build) followsRollback() bool {
	s := b.source
	return b.event == workflowRun && s != nil && s.rollback != 0 && s.trigger == nil && s.build.ref == b.ref
}
