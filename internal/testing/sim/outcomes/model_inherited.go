package outcomes

// This file keeps a branch from replacing a deployment for changes that the branch has not made.

import "slices"

// skipInherited changes the jobs that planner, which is nil for the first plan, adds to b. plan computes them again.
func (m *model) skipInherited(b *build, planner *job, jobs []*job, plan func() []*job) {
	hasMatch := func(j *job) bool { return j.changes|j.stepChanges != 0 }
	if b.event != doPush || b.ref.name == mainRef || !slices.ContainsFunc(jobs, hasMatch) {
		return
	}

	pushed, _ := m.changesSince(m.branch(b.ref).plans[planner.planName()], b.push)
	b.branchChanges = new(pushed | b.commit.diff(b.commit.mergeBase(m.git.heads[b.ref.main()])))
	own := plan()
	b.runsBranchJobs = planner == nil && !b.commit.mergeBase(m.git.heads[b.ref.main()]).broken
	withBranchJobs := plan()
	b.branchChanges, b.runsBranchJobs = nil, false

	var inherited, needed []*job
	for i, j := range jobs {
		if !j.canRun() {
			continue
		}

		ofMain := slices.DeleteFunc(slices.Clone(m.services[environment{b.ref.repo, j.def.Environment}]), func(d *job) bool {
			return d.ref.name != mainRef || d.name != j.name && !j.mayAdd(d.name)
		})
		isNotOlder := func(d *job) bool { return !b.commit.parent.contains(d.commit) }

		switch {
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
		j.inherited = j.inherited || !selected.canRun() || j.kind == runsSteps && j.works && !selected.works
	}

	for _, j := range inherited {
		if !slices.Contains(needed, j) {
			j.excluded = true
			j.changes, j.stepChanges = 0, 0
		}
	}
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
		return slices.ContainsFunc(m.deployments(env), func(d *job) bool { return !own.contains(d.commit) })
	}

	head := m.branch(j.ref.main()).plans[""]
	return head != nil && head.commit != own
}
