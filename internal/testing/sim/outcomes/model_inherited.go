package outcomes

// This file keeps a branch from replacing a deployment of main for changes that the branch has not made.

import "slices"

// skipInherited changes the jobs of b's first plan.
func (m *model) skipInherited(b *build, jobs []*job) {
	if b.event != doPush || b.ref.name == mainRef {
		return
	}

	pushed, _ := m.changesSince(m.branch(b.ref).plans[""], b.push)
	b.branchChanges = new(pushed | b.commit.diff(b.commit.mergeBase(m.git.heads[b.ref.main()])))
	own := m.jobsOf(b)
	b.branchChanges = nil

	var inherited, needed []*job
	for i, j := range jobs {
		if j.def.Environment == "" && !j.def.Trigger || !j.canRun() {
			continue
		}

		ofMain := slices.DeleteFunc(slices.Clone(m.services[environment{b.ref.repo, j.def.Environment}]), func(d *job) bool {
			return d.ref.name != mainRef || d.name != j.name && !j.mayAdd(d.name)
		})
		isNotOlder := func(d *job) bool { return !b.commit.parent.contains(d.commit) }

		switch {
		case !own[i].canRun() && len(ofMain) == 0:
			needed = append(needed, j.required()...)
		case !slices.ContainsFunc(ofMain, isNotOlder):
		case !own[i].canRun():
			inherited = append(inherited, j)
		case j.kind == runsSteps && j.works && !own[i].works:
			j.works = false
			j.changes, j.stepChanges = own[i].changes, own[i].stepChanges
		}
	}

	for _, j := range inherited {
		if !slices.Contains(needed, j) {
			j.excluded = true
			j.changes, j.stepChanges = 0, 0
		}
	}
}
