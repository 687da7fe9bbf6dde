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
			changed = true
		case j.role() == roleTest:
			j.Filter = true
			j.Secret = g.chance(0.2)
		}
	}
	return changed
}

// varyHotfix sometimes replaces an event by a push to a branch, which may start at an older commit, or lets all jobs end.
func (g *generator) varyHotfix(e propertyEvent, w *propertyWorld) propertyEvent {
	switch {
	case len(w.open) > 0 && g.chance(0.4):
		return propertyEvent{Do: doRun}
	case g.chance(0.4):
		e = g.commitEvent(w, doPush, pick(g, "", "", "dev", "topic"))
		if e.Ref != "" {
			e.Back = pick(g, 0, 1, 1, 2)
		}
	}
	return e
}

// changesOfRef returns the directories that the ref of a new build has changed, even if it has reverted them since.
func (o *observer) changesOfRef(b *seenBuild) dirSet {
	changed := b.commit.diff(b.commit.mergeBase(o.git.heads[b.ref.main()]))
	for _, earlier := range o.builds {
		if earlier.ref == b.ref {
			changed |= earlier.ownChanges | b.commit.diff(earlier.commit)
		}
	}
	return changed
}

// checkHotfix checks property 4 when x, which every branch can run, replaces the deployment old.
func (o *observer) checkHotfix(old, x *execution) {
	b, dir := x.build, x.job.dir()
	isAsked := b.ownChanges&dirOf(dir) != 0 || !b.revision.jobs.needsChange(x.job)
	isApproved := x.job.Gate != "" || b.approvals[x.key] > 0 || x.rollbackAt != 0
	if b.ref.name == mainRef || isAsked || isApproved || b.commit.version(dir) >= old.build.commit.version(dir) {
		return
	}

	isOfSameHead := func(other *seenBuild) bool { return other.ref.name == mainRef && other.commit == b.commit }
	isNewerHead := func(other *seenBuild) bool {
		return other.ref.name == mainRef && other.id < b.id && other.commit.id > b.commit.id && !other.revision.isInvalid
	}
	wasHead := slices.ContainsFunc(o.builds, isOfSameHead) && !slices.ContainsFunc(o.builds, isNewerHead)

	kind := "4-unchanged-service"
	switch {
	case x.job.environment() == "" && o.excuse(exceptHeadOfMain, wasHead):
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
