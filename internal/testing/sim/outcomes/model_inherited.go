package outcomes

// This file keeps a branch from replacing a deployment for changes that the branch has not made.

import (
	"cmp"
	"slices"
)

// skipInherited changes the jobs that planner, which is nil for the first plan, adds to b. plan computes them again.
func (m *model) skipInherited(b *build, planner *job, jobs []*job, plan func() []*job) {
	hasMatch := func(j *job) bool { return j.changes|j.stepChanges != 0 }
	if b.event != doPush || b.ref.name == mainRef || !slices.ContainsFunc(jobs, hasMatch) {
		return
	}

	changes, merged := m.changesOfBranch(b, planner)
	if planner == nil && changes != 0 {
		m.skipDeployed(b, jobs, changes, plan)
	}

	b.branchChanges = &changes
	own := plan()
	b.runsBranchJobs = planner == nil && !m.mergeBase(b, b.commit).broken
	withBranchJobs := plan()
	b.branchChanges, b.runsBranchJobs = new(changes|merged), false
	withMerged := plan()
	b.branchChanges = nil

	head := m.branch(b.ref.main()).plans[""]
	hasHead := head == nil || b.commit.contains(head.commit)

	var inherited, needed []*job
	for i, j := range jobs {
		if !j.canRun() {
			continue
		}

		ofMain := slices.DeleteFunc(slices.Clone(m.services[environment{b.ref.repo, j.def.Environment}]), func(d *job) bool {
			return d.ref.name != mainRef || d.name != j.name && !j.mayAdd(d.name)
		})
		isNotOlder := func(d *job) bool { return !b.commit.parent.contains(d.commit) }

		follows := merged != 0 && j.def.Environment == "" && !j.exceeds(withMerged[i]) && (hasHead || !j.isForMain())

		switch {
		case planner == nil && follows && !own[i].canRun():
			needed = append(needed, j.required()...)
		case planner != nil, j.def.Environment == "" && !j.def.Trigger:
		case !own[i].canRun() && len(ofMain) == 0:
			needed = append(needed, j.required()...)
		case !slices.ContainsFunc(ofMain, isNotOlder):
		case !own[i].canRun():
			inherited = append(inherited, j)
		case j.kind == runsSteps && j.works && !own[i].works:
			j.works = false
			j.changes, j.stepChanges = own[i].changes, own[i].stepChanges
		}

		selected := own[i]
		if j.kind == runsSteps && j.def.Environment == "" && !j.def.Trigger && len(j.def.Generate) == 0 {
			selected = withBranchJobs[i]
		}
		j.inherited = j.inherited || j.exceeds(selected) && !follows
	}

	for _, j := range inherited {
		if !slices.Contains(needed, j) {
			j.excluded = true
			j.changes, j.stepChanges = 0, 0
		}
	}
}

// exceeds reports whether j, which can run, does more than the same job in another plan.
func (j *job) exceeds(other *job) bool {
	return !other.canRun() || j.kind != plansFile && j.works && !other.works
}

func (m *model) mergeBase(b *build, c *commit) *commit { return c.mergeBase(m.git.heads[b.ref.main()]) }

// changesOfBranch returns the directories that b's branch has changed, and those that its push has taken from main.
func (m *model) changesOfBranch(b *build, planner *job) (own, merged dirSet) {
	mergeBase := m.mergeBase(b, b.commit)
	own = b.commit.diff(mergeBase)

	bases, _ := m.basesOf(m.branch(b.ref).plans[planner.planName()], b.push)
	for _, base := range bases {
		pushed, ofMain := b.commit.diff(base), mergeBase.diff(m.mergeBase(b, base))
		own |= pushed &^ ofMain
		merged |= pushed & ofMain
	}
	return own, merged
}

// recordInherited notes whether j, whose entry is e, runs only for changes that were pending on main when its branch began.
func (m *model) recordInherited(e *branchJob, j *job, isFirst bool) {
	switch base := m.branch(j.ref.main()).jobs[j.name]; {
	case j.hasNewWork || j.matched() == pending{}:
		e.sinceOnMain = 0
	case isFirst && j.inherited && base != nil && base.onPush:
		e.sinceOnMain = cmp.Or(base.since, j.push.id)
	}
}

// hasPassedFor reports whether main has passed, without a repair, for the changes that e of another branch has inherited.
func (s *branchState) hasPassedFor(name string, e *branchJob) bool {
	base := s.jobs[name]
	if base == nil || e.sinceOnMain == 0 || s.repaired != nil && s.repaired.origin().id >= e.sinceOnMain {
		return false
	}
	return base.onPush && base.rerun == nil && (base.since == 0 || base.since > e.since)
}

// isForMain reports whether the "when" of j and that of its pipeline allow a push to main.
func (j *job) isForMain() bool {
	allows := func(c condition) bool {
		return (c.Event == "" || c.Event == doPush) && (c.Branch == "" || c.Branch == "main") && !c.Tag
	}
	allowsAny := func(all []condition) bool { return all == nil || slices.ContainsFunc(all, allows) }

	hasGate := j.pipeline.Name != "" || j.def.When == nil
	return allowsAny(j.def.When) && (!hasGate || allowsAny(j.pipeline.When))
}

// holdInherited holds a queued job, or ends it if it has had an attempt.
func (m *model) holdInherited(j *job) {
	if j.began {
		m.end(j, errored, 0)
		return
	}

	j.hold()
	j.manual, j.blocking = true, true
}

// publishesInherited reports whether j is inherited, has no approval, and can change another system.
func (j *job) publishesInherited() bool {
	deploys := j.def.Environment != "" && (j.works || j.kind == placeholder) || j.def.Trigger
	return j.inherited && !j.approved && j.kind != plansFile && deploys
}

// mayPublishOlder reports whether j may replace files that its commit lacks.
func (m *model) mayPublishOlder(j *job) bool {
	if j.kind != runsSteps || !j.publishesInherited() || j.rollbackAt() != 0 || m.needsRollback(j) {
		return false
	}

	own := j.commit
	if j.source != nil {
		own = j.source.build.commit
	} else if env, deploys := j.environment(); deploys {
		return slices.ContainsFunc(m.deployments(env), func(d *job) bool { return d.ref != j.ref && !own.contains(d.commit) })
	}

	head := m.branch(j.ref.main()).plans[""]
	return head != nil && head.commit != own
}
