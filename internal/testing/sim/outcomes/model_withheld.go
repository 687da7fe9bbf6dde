package outcomes

// This file skips a job that only earlier pushes select, if the push leaves out a dependency that has not passed for them.

import "slices"

func (m *model) isWithheld(j *job) bool {
	ignoresFailures := j.kind == runsSteps && j.after != ""
	if j.event != doPush || !j.isOfBranch() || ignoresFailures || !j.isUnrelated() || j.dependsOn((*job).hasFailed) {
		return false
	}

	return j.has(func(need *job) bool {
		isSkipped := need.status == skipped
		hasFailed := (isSkipped || need.isPlan()) && m.branch(j.ref).keepsFailureOf(need)
		return j.waitsFor(need) && (hasFailed || isSkipped && !need.isDisabled() && m.lacksEarlierResult(need))
	})
}

// isUnrelated reports whether j runs only because earlier pushes have selected it, or a job without which it cannot run.
func (j *job) isUnrelated() bool {
	if j.matched() != (pending{}) && !j.matchesOwn || j.parent != nil && j.parent.isUnrelated() {
		return true
	}

	isReplaced := func(n need) bool { return n.isPlan() && n.status == passed }
	return slices.ContainsFunc(j.needs, func(n need) bool {
		readsFlag := j.def.If != nil && j.def.If.Flag && n.declared == j.qualify(j.def.Reads)
		isSelected := func(other need) bool {
			return other.declared == n.declared && !isReplaced(other) && other.status != skipped && !other.isUnrelated()
		}
		return (j.after == "" && !n.optional || readsFlag) && !isReplaced(n) && !slices.ContainsFunc(j.needs, isSelected)
	})
}

// keepsFailureOf reports whether j stands for a failure of an earlier commit that its push leaves out.
func (s *branchState) keepsFailureOf(j *job) bool {
	for name, e := range s.jobs {
		r := e.rerun
		if r == nil || !r.at.precedes(j.build) || !s.leavesOut(j.build, name, r) {
			continue
		}

		if closest := j.closestJob(name); closest == j || closest == nil && s.isAddedSince(j, r) {
			return true
		}
	}
	return false
}

// lacksEarlierResult reports whether j has neither passed nor failed since the last earlier push that did not skip it.
func (m *model) lacksEarlierResult(j *job) bool {
	ran := 0
	if e := m.branch(j.ref).jobs[j.name]; e != nil && e.ran != nil && j.kind == runsSteps {
		ran = e.ran.origin().id
	}

	isSame := func(old *job) bool {
		isReplaced := old.isPlan() && old.status == passed
		return !isReplaced && old.status != skipped && (j.standsFor(old.name) || old.standsFor(j.name))
	}
	for push := j.push.previous; push != nil && push.id > ran; push = push.previous {
		if push.has(isSame) {
			return push.has(func(old *job) bool { return isSame(old) && (old.status.open() || old.status == canceled) })
		}
	}
	return false
}
