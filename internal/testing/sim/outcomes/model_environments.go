package outcomes

// This file has the rules of environments.

import (
	"cmp"
	"slices"
	"strings"
)

// environment returns the environment that j deploys to. A job without a step to run deploys nothing.
func (j *job) environment() (env environment, deploys bool) {
	return environment{j.ref.repo, j.def.Environment}, j.kind == runsSteps && j.works && j.def.Environment != ""
}

// denied reports whether j names an environment that does not exist.
func (j *job) denied() bool {
	return j.kind == runsSteps && !slices.Contains([]string{"", staging, production, legacy}, j.def.Environment)
}

// deployments returns the last deployment of each service of an environment, and those that have started and not ended.
func (m *model) deployments(env environment) []*job {
	all := slices.DeleteFunc(m.openJobs(), func(j *job) bool {
		own, deploys := j.environment()
		return !deploys || own != env || !j.deploying
	})
	return append(all, m.services[env]...)
}

// lastPush returns the build of the last push of a commit to a ref, or 0.
func (m *model) lastPush(r ref, c *commit) (id int) {
	for _, b := range m.pushes[r] {
		if b.commit == c {
			id = b.id
		}
	}
	return id
}

func (m *model) needsRollback(j *job) bool {
	env, deploys := j.environment()
	return deploys && slices.ContainsFunc(m.deployments(env), func(d *job) bool { return m.conflicts(j, d) })
}

// missesPromotion reports whether j deploys after a job that was refused because another ref is ahead of it.
func (m *model) missesPromotion(j *job) bool {
	own, deploys := j.environment()
	plansDeployment := j.kind == placeholder && j.works && own.name != ""
	isOlder := slices.ContainsFunc(m.deployments(own), func(d *job) bool { return m.lacksRollback(j, d) })
	if !deploys && !plansDeployment || j.isPreview() || isOlder || j.dependsOn((*job).hasFailed) {
		return false
	}

	return j.dependsOn(func(need *job) bool {
		env, _ := need.environment()
		isOwn := func(d *job) bool { return m.reverts(need, d) && (d.ref == j.ref || d.ref.isTag() && j.ref.isTag()) }
		isBehind := slices.ContainsFunc(m.deployments(env), func(d *job) bool { return m.lacksRollback(need, d) })
		return need.refused && env != own && isBehind && !slices.ContainsFunc(m.deployments(env), isOwn)
	})
}

// refuseOlder refuses the queued jobs that need a rollback.
func (m *model) refuseOlder() {
	m.refuseRepeatedJobs()
	for _, j := range m.openJobs() {
		if j.status == queued && m.needsRollback(j) {
			m.refuse(j)
		} else if j.status == queued && j.def.Environment != "" && j.source == nil && m.mayPublishOlder(j) {
			m.holdInherited(j)
		}
		m.stopWorkBefore(j)
	}
}

// stopOvertaken stops the running deployments that are older than d, which has passed.
func (m *model) stopOvertaken(env environment, d *job) {
	for _, j := range m.deployments(env) {
		if j.status == running && m.conflicts(j, d) {
			j.overtaken = true
			m.stop(j, byNewer)
		}
	}
}

// refuse ends a deployment that newer work has replaced. That is an error if a forced push has made its commit the head,
// if its tag came after the deployed one, or if the newer work may be another service.
func (m *model) refuse(j *job) {
	env, _ := j.environment()
	pushes := m.pushes[j.ref]
	wasRemoved := func(d *job) bool { return m.conflicts(j, d) && d.ref == j.ref && m.lastPush(j.ref, d.commit) != 0 }
	if j.event == doPush && pushes[len(pushes)-1] == j.build && !m.undoesRollback(j) && slices.ContainsFunc(m.deployments(env), wasRemoved) {
		m.end(j, errored, 0)
		return
	}

	isEarlierTag := func(d *job) bool { return m.conflicts(j, d) && d.ref.isTag() && d.build.id < j.build.id }
	isNewTag := j.ref.isTag() && (j.event == doTag || j.event == doRelease) && j.retryOf == nil
	if isNewTag && !m.undoesRollback(j) && slices.ContainsFunc(m.deployments(env), isEarlierTag) {
		m.end(j, errored, 0)
		return
	}

	undoes := m.undoesRollback(j)
	isCertain := func(d *job) bool {
		return (undoes && m.undoes(j, d) || !undoes && m.conflicts(j, d)) && !j.isVariantOf(d)
	}
	if !slices.ContainsFunc(m.deployments(env), isCertain) {
		m.end(j, errored, 0)
		return
	}

	if undoes {
		m.end(j, canceled, byNewer)
		return
	}

	j.refused = true
	m.end(j, canceled, byRejection)
}

// sourceCommit is the build whose commit a triggered build or a workflow_run deploys.
type sourceCommit struct {
	build           *build
	first           *build // of the chain; a retry begins a new one
	trigger         *job
	headAt          int
	began, rollback int
	inherited       bool // all jobs of the run were
}

// sourceOfRun returns the source of a build that follows a run. The latest rollback of any of its jobs counts.
func (m *model) sourceOfRun(b *build, inRun func(*job) bool) *sourceCommit {
	s := m.sourceFor(b.jobs[slices.IndexFunc(b.jobs, inRun)], nil)
	for _, j := range b.jobs {
		if inRun(j) && j.rollbackAt() > s.rollback {
			s.rollback = j.rollbackAt()
			s.began = max(s.began, s.rollback)
		}
	}

	isOwn := func(j *job) bool { return inRun(j) && j.status != skipped && !j.inherited }
	s.inherited = b.has(func(j *job) bool { return inRun(j) && j.inherited }) && !b.has(isOwn)

	isOutside := func(j *job) bool { return inRun(j) && (j.taken || j.rollbackAt() == 0) }
	deploys := func(j *job) bool { return inRun(j) && !isOutside(j) && j.mayHaveDeployed() && !j.onlyWaitedForTests() }
	if b.has(isOutside) && b.has(deploys) { // the rollback is for one service
		s.rollback = 0
	}
	return s
}

// sourceFor returns the source of a build that j starts. trigger is j or nil.
func (m *model) sourceFor(j, trigger *job) *sourceCommit {
	s := *cmp.Or(j.source, &sourceCommit{build: j.build, first: j.build, headAt: m.lastPush(j.ref, j.commit)})
	if j.source == nil && j.readsHistory() {
		s.headAt = max(s.headAt, j.headAt)
	}

	s.trigger = cmp.Or(s.trigger, trigger)
	s.inherited = false
	s.began, s.rollback = j.beganAt(), j.rollbackAt()
	return &s
}

// readsHistory reports whether the plan of b has asked git for the ancestors of its commit.
func (b *build) readsHistory() bool {
	return b.has(func(j *job) bool { return j.parent == nil && !j.excluded && j.def.mayDeploy() }) ||
		b.retryOf != nil && b.retryOf.readsHistory()
}

func (s *sourceCommit) olderThan(other *sourceCommit) bool {
	if s == nil || other == nil || s.build.commit == other.build.commit {
		return false
	}

	isAncestor := other.build.readsHistory() && other.build.commit.contains(s.build.commit)
	return isAncestor || s.build.ref == other.build.ref && s.headAt != 0 && s.headAt < other.headAt
}

// rollback returns the time of an event with --rollback, or 0.
func (m *model) rollback(e *event) int { return m.clock * count(e.Rollback) }

// rollbackAt returns the time of the rollback that j belongs to, or 0.
func (j *job) rollbackAt() int {
	if j.parent != nil {
		return cmp.Or(j.rollbackOver, j.parent.rollbackAt())
	}
	return cmp.Or(j.rollbackOver, j.rollback, cmp.Or(j.source, &sourceCommit{}).rollback)
}

// beganAt returns the time of the last request that has led to j.
func (j *job) beganAt() int {
	at := max(cmp.Or(cmp.Or(j.source, &sourceCommit{}).began, j.createdAt), j.requestedAt)
	for _, n := range j.needs {
		at = max(at, n.beganAt())
	}
	if j.parent != nil {
		at = max(at, j.parent.beganAt())
	}
	return at
}

// declares reports whether the files of b have j.
func (b *build) declares(j *job) bool {
	return b.has(func(own *job) bool {
		name := own.declared + own.suffix
		return own.parent == nil && (name == j.declared+j.suffix || name == j.declared || strings.HasPrefix(j.declared, name+"/"))
	})
}

// generator returns the name of the first job that has generated j, or "".
func (j *job) generator() string {
	if name, _, ok := strings.Cut(strings.TrimPrefix(j.declared, j.pipeline.prefix()), "/"); ok {
		return j.pipeline.prefix() + name
	}
	return ""
}

// hasHad reports whether b, or the build whose plan it has taken, has a job of j's name.
func (b *build) hasHad(j *job) bool { return b.has(j.isSame) || b.partial && b.retryOf.hasHad(j) }

// is reports whether two jobs, which may be nil, have the same name or replace each other in the files.
func (j *job) is(other *job) bool {
	if j == nil || other == nil {
		return j == other
	}
	return j.isSame(other) || !j.declares(other) && !other.declares(j)
}

func (j *job) trigger() *job { return cmp.Or(j.source, &sourceCommit{}).trigger }

// mayBecome reports whether newer may deploy the service of j: it is the same job, or each commit lacks the other.
func (j *job) mayBecome(newer *job) bool {
	isDirect := j.trigger() == nil || newer.trigger() == nil
	isGone := !newer.declares(j) && !j.hasHad(newer)
	if j.isVariantOf(newer) {
		isGone = !newer.hasHad(j) && !j.hasHad(newer)
	}
	return (j.isSame(newer) || isGone) && (isDirect || j.trigger().mayBecome(newer.trigger()))
}

// isVariantOf reports whether two different jobs come from one dynamic matrix or generator.
func (j *job) isVariantOf(other *job) bool {
	sameMatrix := j.def.Dynamic && j.declared == other.declared
	return !j.isSame(other) && (sameMatrix || j.generator() != "" && j.generator() == other.generator())
}

// recordDeployment records a job that has passed.
func (m *model) recordDeployment(env environment, j *job) {
	d := *j
	d.deployment = &deployment{j.beganAt(), j.rollbackAt(), append(slices.Clip(m.passedIn(env)), j)}
	m.services[env] = slices.DeleteFunc(m.services[env], func(old *job) bool {
		if old.name == j.name && old.ref != j.ref && old.commit != j.commit && j.rollbackAt() != 0 {
			m.recordOlderDeployment(m.branch(old.ref), j)
		}

		isReplaced := old.is(j) && old.trigger().is(j.trigger())
		if isReplaced {
			d.deployment.rolledBack = cmp.Or(d.deployment.rolledBack, old.deployment.rolledBack)
		}
		return isReplaced
	})
	m.services[env] = append(m.services[env], &d)
	m.deployed[env] = j
}

// deployment holds the times that order the deployment of a job.
type deployment struct {
	began, rolledBack int
	passed            []*job // the environment's deployments up to this one
}

// passedIn returns all deployments to an environment that have passed.
func (m *model) passedIn(env environment) []*job {
	if all := m.services[env]; len(all) > 0 {
		return all[len(all)-1].deployment.passed
	}
	return nil
}

func (j *job) times() *deployment {
	return cmp.Or(j.deployment, &deployment{began: j.beganAt(), rolledBack: j.rollbackAt()})
}

// hasOlderCommit reports whether j is of an older commit than d.
func (m *model) hasOlderCommit(j, d *job) bool {
	own, other := max(j.headAt, m.lastPush(j.ref, j.commit)), m.lastPush(j.ref, d.commit)
	if d.ref == j.ref {
		other = max(other, d.headAt)
	}
	return j.commit != d.commit && (d.commit.contains(j.commit) || own < other)
}

// reverts reports whether j would replace the deployment d with an older commit.
func (m *model) reverts(j, d *job) bool {
	isOtherPreview := j.ref.name != d.ref.name && j.isPreview() && d.isPreview()
	isOlder := m.hasOlderCommit(j, d) || j.followsOlderRun(d.build) || j.source.olderThan(d.source)
	deploysService := func(own *job) bool {
		return !own.isPlan() && own.def.Environment == j.def.Environment && own.mayBecome(d) && !m.deployedTogether(own, d)
	}

	didNotPass := func(need *job) bool { return need.hasFailed() || need.status == canceled }
	mayUndo := j.dependsOn(didNotPass) && j.dependsOn(deploysService)
	return (j.mayBecome(d) && !m.deployedTogether(j, d) || mayUndo) && !isOtherPreview && isOlder
}

// conflicts reports whether j lacks a rollback over d that its environment requires.
func (m *model) conflicts(j, d *job) bool {
	return j.def.Environment != legacy && m.lacksRollback(j, d)
}

// lacksRollback reports whether j would revert d, and has no rollback for that.
func (m *model) lacksRollback(j, d *job) bool {
	rollback := j.rollback
	for p := j; p != nil; p = p.parent {
		rollback = max(rollback, p.rollbackOver)
	}
	if j.source != nil && (j.followsRollback() || !m.hasOlderCommit(j, d)) {
		rollback = max(rollback, j.source.rollback)
	}
	return d.times().began >= rollback && m.reverts(j, d)
}

// undoesRollback reports whether j began before a rollback that it would replace.
func (m *model) undoesRollback(j *job) bool {
	env, deploys := j.environment()
	return deploys && slices.ContainsFunc(m.deployments(env), func(d *job) bool { return m.undoes(j, d) })
}

func (m *model) undoes(j, d *job) bool {
	return j.beganAt() < d.times().rolledBack && d.competesWith(j) && !m.deployedTogether(j, d)
}

// deployedTogether reports whether one build has deployed two variants to the environment of the first.
func (m *model) deployedTogether(j, other *job) bool {
	env, _ := j.environment()
	return j.isVariantOf(other) && slices.ContainsFunc(m.passedIn(env), func(first *job) bool {
		isBeside := func(second *job) bool { return second.build == first.build && second.isSame(other) }
		return first.isSame(j) && slices.ContainsFunc(m.passedIn(env), isBeside)
	})
}

// competesWith reports whether two jobs put different commits on one service, other than a pull request's preview.
func (j *job) competesWith(other *job) bool {
	sourceOf := func(j *job) *build { return cmp.Or(j.source, &sourceCommit{build: &build{ref: j.ref}}).build }

	own, theirs := sourceOf(j), sourceOf(other)
	areApart := own.ref.name != theirs.ref.name && (own.isPreview() || theirs.isPreview())
	return !areApart && (j.commit != other.commit || own.commit != theirs.commit) && j.mayBecome(other)
}

func (b *build) isPreview() bool { return b.ref.branch() == "" && !b.ref.isTag() }

func (m *model) areRivals(a, b *job) bool {
	env, deploys := a.environment()
	other, alsoDeploys := b.environment()
	competes := a.rollbackAt()+b.rollbackAt() != 0 && a.competesWith(b) && !m.deployedTogether(a, b)
	return deploys && alsoDeploys && env == other && a.build != b.build && (competes || m.reverts(a, b) || m.reverts(b, a))
}

func (m *model) waitsForRival(j *job) bool {
	isInherited := func(other *job) bool {
		env, deploys := j.environment()
		theirs, alsoDeploys := other.environment()
		isOfOtherRef := deploys && alsoDeploys && env == theirs && j.ref != other.ref
		return other.inherited && !other.approved && isOfOtherRef && other.competesWith(j)
	}
	isRival := func(other *job) bool {
		keepsOrder := j.def.Environment != legacy || j.rollbackAt() != 0
		return other.status == running && !other.def.Trigger && (keepsOrder && m.areRivals(j, other) || isInherited(other))
	}
	return j.def.Environment != "" && m.first(isRival) != nil
}

// stopWorkBefore stops the deployments that began before j, if that is a rollback.
func (m *model) stopWorkBefore(j *job) {
	isActive := func(j *job) bool { return (j.status == queued || j.status == running) && j.stop == 0 }
	if !isActive(j) || j.rollbackAt() == 0 {
		return
	}

	for _, other := range m.openJobs() {
		switch {
		case !isActive(other) || other.beganAt() >= j.rollbackAt() || !m.areRivals(j, other):
		case other.status == queued && j.isVariantOf(other):
			m.end(other, errored, 0)
		case j.isVariantOf(other): // the rollback waits for it
		case other.status == queued:
			m.end(other, canceled, byNewer)
		default:
			other.overtaken = true
			other.rolledBack = true
			m.stop(other, byNewer)
		}
	}
}

func (j *jobDef) mayDeploy() bool {
	return j.Trigger || j.Environment != "" || j.Generate != nil
}
