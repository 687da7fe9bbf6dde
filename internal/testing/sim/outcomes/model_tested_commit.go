package outcomes

// This file has the rule for the commit of a build after workflow_run.

import "slices"

// returnToRun gives a build that may deploy the commit of the run that it follows, or ends it if its commit is outdated or untested.
func (m *model) returnToRun(b *build) {
	if b.event != workflowRun {
		return
	}

	if b.commit.broken && m.followsTestOfRef(b) {
		m.leaveHead(b)
	}
	if b.commit.broken || !m.mayDeployIn(m.jobsOf(b)) {
		return
	}

	if m.followsTestOfRef(b) {
		m.leaveHead(b)
	}
	if m.followsOtherCommit(b) && m.isUnready(b) {
		b.unplanned = errored
	} else if m.repeatsNewerBuild(b) {
		b.unplanned = canceled
	}
}

func (m *model) mayDeployIn(jobs []*job) bool {
	return slices.ContainsFunc(jobs, func(j *job) bool { return !j.excluded && (j.mayDeploy() || m.isFollowed(j)) })
}

func (m *model) leaveHead(b *build) {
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

	b.commit, b.returned = chosen, true
	b.headAt = max(m.lastPush(b.ref, chosen), m.lastPush(b.ref, tested)) // the webhook of chosen may be lost
}

// followsOtherCommit reports whether a passed run has led to b, and the chain began with a commit that is not of b's ref.
func (m *model) followsOtherCommit(b *build) bool {
	first := b.source.build
	if len(b.activity.chain) > 1 && first.ref != b.ref {
		return b.activity.result == "success" && first.commit != b.commit
	}
	return b.activity.result == "success" && b.activity.cause.commit != b.commit && !m.followsTestOfRef(b)
}

// isUnready reports whether the tests of b's commit have failed. After the run of a tag, they must also have ended, and no
// rollback may have left the commit.
func (m *model) isUnready(b *build) bool {
	tests := m.testsOf(b, func(j *job) bool { return j.pipeline.runName() == b.activity.chain[0] })
	if len(tests) == 0 {
		tests = m.testsOf(b, func(*job) bool { return true })
	}

	if slices.Contains(tests, failed) {
		return true
	}
	if !b.source.build.ref.isTag() {
		return false
	}

	push := m.lastPush(b.ref, b.commit)
	if push == 0 {
		return len(m.pushes[b.ref]) > 0
	}

	hasLeft := func(d *job) bool {
		return d.event == workflowRun && d.commit != b.commit && m.builds[push-1].createdAt < d.times().rolledBack
	}
	isRolledBack := func(name string) bool { return slices.ContainsFunc(m.deployments(environment{appRepo, name}), hasLeft) }
	return slices.Contains(tests, queued) || slices.ContainsFunc([]string{staging, production, legacy}, isRolledBack)
}

// testsOf returns the selected results of b's branch, and of the last push up to b's commit that has some. Each is failed,
// queued if it is missing, or passed.
func (m *model) testsOf(b *build, selected func(*job) bool) (tests []status) {
	isTest := func(j *job) bool { return j.event == doPush && (j.name == firstPlan || selected(j)) }
	for _, push := range slices.Backward(m.pushes[b.ref]) {
		if len(tests) == 0 && push.id <= m.lastPush(b.ref, b.commit) {
			tests = m.testsOfPush(push, isTest)
		}
	}

	for _, e := range m.branch(b.ref).jobs {
		if e.rerun != nil && e.rerun.status != "" && isTest(e.rerun.job) {
			tests = append(tests, failed)
		}
	}
	return tests
}

func (m *model) testsOfPush(push *build, isTest func(*job) bool) (tests []status) {
	builds := slices.DeleteFunc(slices.Clone(m.builds), func(b *build) bool {
		return b.event != doPush || b.ref != push.ref || b.commit != push.commit || !b.isOfBranch() || b.offRef
	})

	last := lastResults(builds, nil)
	for _, j := range last {
		switch {
		case !isTest(j):
		case j.hasFailed():
			tests = append(tests, failed)
		case j.status == canceled:
			tests = append(tests, queued)
		case j.name != firstPlan:
			tests = append(tests, passed)
		}
	}

	for _, b := range builds {
		for _, j := range b.jobs {
			switch {
			case !isTest(j) || last[j.name] != nil || j.status == skipped || j.status == passed:
			case j.status.open() && !j.isBehindApproval():
				tests = append(tests, queued)
			default:
				tests = append(tests, passed)
			}
		}
	}
	return tests
}

func (m *model) repeatsNewerBuild(b *build) bool {
	return m.repeats(b.planJob(), m.jobsOf(b), func(*build) bool { return true })
}

func (m *model) refuseRepeatedJobs() {
	for ; len(m.enqueued) > 0; m.enqueued = m.enqueued[1:] {
		if j := m.enqueued[0]; j.status == queued && m.repeatsNewerJob(j) {
			j.refused = true
			m.end(j, canceled, byRejection)
		}
	}
}

// repeatsNewerJob reports whether j is in a late build, and another has it and its dependents for newer work. A later
// build counts only if it is running the job, or has passed it.
func (m *model) repeatsNewerJob(j *job) bool {
	if j.event != workflowRun || j.kind != runsSteps || j.def.Environment != "" || !j.mayPublish() {
		return false
	}

	origin := j.origin()
	wasReplanned := origin.returned || origin.foundOtherHead || origin.unplanned == canceled
	if j.retryOf == nil && !m.mayDeployIn(j.jobs) || j.retryOf != nil && !wasReplanned {
		return false
	}

	isOwn := func(other *job) bool { return other == j }
	jobs := slices.DeleteFunc(slices.Clone(j.jobs), func(other *job) bool { return !other.dependsOn(isOwn) })
	return m.repeats(j, append(jobs, j), func(other *build) bool {
		same := other.job(j.declared + j.suffix)
		return other.id < j.id || other.id > j.id && same != nil && (same.status == running || same.status == passed)
	})
}

// repeats reports whether one of the selected builds has all the jobs, for work that j must not replace.
func (m *model) repeats(j *job, jobs []*job, selected func(*build) bool) bool {
	if j.activity.pushedAt == 0 || j.activity.result != "success" {
		return false
	}
	if j.activity.cause.commit != j.commit && !m.followsTestOfRef(j.build) {
		return false
	}

	for _, other := range slices.Backward(m.builds[j.activity.pushedAt:]) {
		if !selected(other) || other.event != workflowRun || len(other.jobs) == 0 || !other.activity.isLike(j.activity) {
			continue
		}
		if slices.ContainsFunc(jobs, func(own *job) bool { return own.mayPublish() && !other.hasDecided(own) }) {
			continue
		}

		theirs := other.planJob()
		if j.followsOlderRun(other) && theirs.beganAt() >= j.rollbackAt() {
			return true
		}
		if theirs.rollbackAt() != 0 {
			return other.activity.cause.commit != j.activity.cause.commit && j.beganAt() < theirs.rollbackAt()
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
	isOutsideRollback := own != nil && own.taken && b.rollback != 0
	return own != nil && !isOutsideRollback && own.def.Generate == nil && own.status != skipped && own.status != canceled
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
