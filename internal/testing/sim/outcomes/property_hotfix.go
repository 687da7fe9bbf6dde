package outcomes

// This file generates and checks the histories in which every branch can deploy a service.

import "slices"

func (j *propertyJob) deploysFromBranches() bool { return j.role() == roleDeploy && j.For == forPushes }

func deploysWithoutEnvironment(j propertyJob) bool { return j.role() == roleDeploy && j.Secret }

// deployFromBranches sometimes lets every branch deploy the services of s, and reports whether it did.
func (g *generator) deployFromBranches(s *propertyScenario) (changed bool) {
	if !g.chance(0.3) {
		return false
	}

	for i := range s.Jobs {
		switch j := &s.Jobs[i]; {
		case j.role() == roleDeploy && j.For == "":
			j.For = forPushes
			j.Secret = g.chance(0.4)
			j.Late = g.chance(0.2)
			if j.Late { // it is selected without the jobs that main has passed
				j.Filter = true
				j.Needs = nil
			}
			changed = true
		case j.role() == roleTest:
			j.Filter = true
			j.Secret = g.chance(0.2)
		}
	}
	return changed
}

// openOldBranch sometimes returns the first events of a history, in which main deploys twice after a branch has left it. The
// branch then merges the first of those commits, or copies the late jobs. Random events rarely do that.
func (g *generator) openOldBranch(s *propertyScenario) (opening []propertyEvent) {
	hasLateJob := slices.ContainsFunc(s.Jobs, isLate)
	if !hasLateJob && !g.chance(0.2) {
		return nil
	}

	last := propertyEvent{Ref: "dev", Merge: true, Back: 1}
	if hasLateJob {
		last = propertyEvent{Ref: "dev", Touch: "c", Add: true}
	}

	for _, e := range []propertyEvent{
		{Touch: serviceDirs}, {Ref: "dev", Touch: "c"}, {Touch: serviceDirs, Add: hasLateJob}, {Touch: serviceDirs}, last,
	} {
		e.Do = doPush
		opening = append(opening, e, propertyEvent{Do: doRun})
	}
	return opening
}

func isLate(j propertyJob) bool { return j.Late }

// varyHotfix sometimes replaces an event by a push to a branch, or lets all jobs end. The branch may start at an older commit
// of main or merge one, and it may copy the late jobs from main.
func (g *generator) varyHotfix(e propertyEvent, w *propertyWorld) propertyEvent {
	switch {
	case len(w.open) > 0 && g.chance(0.4):
		return propertyEvent{Do: doRun}
	case g.chance(0.4):
		e = g.commitEvent(w, doPush, pick(g, "", "", "dev", "topic"))
		if e.Ref != "" {
			e.Back = pick(g, 0, 1, 1, 2)
		}
		if e.Ref != "" && w.git.heads[refNamed(e.Ref)] != nil && g.chance(0.5) {
			e = propertyEvent{Do: doPush, Ref: e.Ref, Back: e.Back, Merge: true}
		}
	}

	if e.Do == doPush && slices.ContainsFunc(w.scenario.Jobs, isLate) {
		e.Add = g.chance(0.6) && (e.Ref == "" || w.seen.revisions[w.git.heads[refNamed("main")]].hasExtra)
	}
	return e
}

// mergeMain returns a commit that merges an ancestor of main into head, or nil if head contains it.
func (w *propertyWorld) mergeMain(head *commit, e *propertyEvent) *commit {
	other := w.git.heads[refNamed("main")].ancestor(e.Back)
	if head.contains(other) {
		return nil
	}

	old := w.seen.revisions[head]
	if old == w.seen.revisions[head.mergeBase(other)] {
		old = w.seen.revisions[other]
	}

	c := w.git.merge(head, other)
	w.seen.revisions[c] = w.scenario.revise(old, &propertyEvent{Quick: e.Quick, Invalid: e.Invalid})
	return c
}

// changesOfRef returns the directories in which the ref of a new build has differed from main at any time since its creation.
func (o *observer) changesOfRef(b *seenBuild) dirSet {
	changed := b.commit.diff(b.commit.mergeBase(o.git.heads[b.ref.main()]))
	for _, earlier := range o.builds {
		if earlier.ref == b.ref && earlier.refDeleted == b.refDeleted {
			changed |= earlier.ownChanges
		}
	}
	return changed
}

// followsMain reports whether b is at the head of main, or its push has taken a directory from that head.
func (o *observer) followsMain(b *seenBuild, dir string) bool {
	var head, before *commit
	for _, other := range o.builds {
		switch {
		case other.id >= b.id:
		case other.ref.name == mainRef && !other.revision.isInvalid && !head.contains(other.commit):
			head = other.commit
		case other.ref == b.ref && other.commit != b.commit && (before == nil || before.version(dir) == b.commit.version(dir)):
			before = other.commit
		}
	}

	isOfSameHead := func(other *seenBuild) bool { return other.ref.name == mainRef && other.commit == b.commit }
	hasTaken := before != nil && before.version(dir) != b.commit.version(dir)
	return b.commit.contains(head) && (hasTaken || slices.ContainsFunc(o.builds, isOfSameHead))
}

// isDeployedByMain reports whether x is a retried deployment of files that its branch has not changed, and main has
// deployed the same or newer ones.
func (o *observer) isDeployedByMain(x *execution) bool {
	b, dir := x.build, x.job.dir()
	if !x.job.deploysFromBranches() || b.ref.name == mainRef || b.ownChanges&dirOf(dir) != 0 {
		return false
	}

	isRetry := func(other *seenBuild) bool {
		return other.id > b.id && other.ref == b.ref && other.commit == b.commit && other.retriedAt > 0
	}
	hasFiles := func(other *execution) bool {
		isOfMain := other.key == x.key && other.build.ref.name == mainRef
		return isOfMain && other.passed() && other.build.commit.version(dir) >= b.commit.version(dir)
	}
	return slices.ContainsFunc(o.executions, hasFiles) && slices.ContainsFunc(o.builds, isRetry)
}

// checkHotfix checks property 4 when x, which every branch can run, replaces the deployment old.
func (o *observer) checkHotfix(old, x *execution) {
	b, dir := x.build, x.job.dir()
	isAsked := b.ownChanges&dirOf(dir) != 0 || !b.revision.jobs.needsChange(x.job)
	isApproved := x.job.Gate != "" || b.approvals[x.key] > 0 || x.rollbackAt != 0
	if b.ref.name == mainRef || isAsked || isApproved || b.commit.version(dir) >= old.build.commit.version(dir) {
		return
	}

	kind := "4-unchanged-service"
	isValidMain := func(other *seenBuild) bool {
		return other.id < b.id && other.ref.name == mainRef && !other.revision.isInvalid
	}
	isOnMain := o.revisions[o.git.heads[b.ref.main()]].jobs.find(x.job.Name) != nil && slices.ContainsFunc(o.builds, isValidMain)
	switch {
	case x.job.environment() == "" && o.excuse(exceptNotOnMain, !isOnMain):
		return
	case x.job.environment() == "" && o.excuse(exceptHeadOfMain, o.followsMain(b, dir)):
		return
	case x.job.environment() == "":
		kind += "-without-environment"
	case old.build.ref.name != mainRef:
		kind += "-of-another-branch"
	case old.build.revision.nameOf(x.key.name) != b.revision.nameOf(x.key.name):
		kind += "-after-rename"
	}
	o.violate(kind, "%s has replaced version %d, although %s has not changed it", x, old.build.commit.version(dir), b.ref.branch())
}
