package outcomes

// This file withholds a job that only earlier pushes select, if the push leaves out a dependency that has not passed for them.

import "slices"

// withholding returns skipped or held for such a job, and "" for another. It is held if those dependencies were canceled.
func (m *model) withholding(j *job) (st status) {
	ignoresFailures := j.kind == runsSteps && j.after != "" && !j.replacesPlaceholder()
	if j.event != doPush || !j.isOfBranch() || ignoresFailures || !j.isUnrelated() || j.dependsOn((*job).hasFailed) {
		return ""
	}

	for _, need := range j.jobs {
		isSkipped := need.status == skipped
		if !j.waitsFor(need) || !isSkipped && !need.isPlan() {
			continue
		}

		var earlier []*job
		if isSkipped && !need.isDisabled() {
			if m.isLeftToLaterPush(j, need) {
				return skipped
			}
			earlier = m.unpassedRuns(need)
		}

		mayFail := func(old *job) bool { return old.status.open() && old.stop == 0 || old.hasFailed() }
		if m.branch(j.ref).keepsFailureOf(need) || slices.ContainsFunc(earlier, mayFail) {
			return skipped
		}
		if len(earlier) > 0 {
			st = held
		}
	}
	return st
}

// isLeftToLaterPush reports whether a later push has run need, which has failed there or was added after the changes of j.
func (m *model) isLeftToLaterPush(j, need *job) bool {
	s := m.branch(j.ref)
	own, needed := s.jobs[j.firstPlanned().name], s.jobs[need.name]
	hasRun := needed != nil && j.precedes(needed.ran)
	if !hasRun || j.retryOf != nil || j.retried {
		return false
	}

	hasFailed := needed.rerun != nil && needed.rerun.status != "" && needed.rerun.ofPush
	return hasFailed || own != nil && own.since != 0 && own.since < needed.added
}

func (j *job) replacesPlaceholder() bool { return j.parent != nil && j.parent.kind == placeholder }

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
		isRepetition := r != nil && r.status != "" && r.ofPush && r.job.event != doPush && r.at.commit == j.commit
		if r == nil || !r.at.precedes(j.build) && !isRepetition || !s.leavesOut(j.build, name, r) {
			continue
		}

		if s.succeeds(j, name, r) {
			return true
		}
	}
	return false
}

// succeeds reports whether j stands for the job of a rerun.
func (s *branchState) succeeds(j *job, name string, r *rerun) bool {
	closest := j.closestJob(name)
	return closest == j || closest == nil && s.isAddedSince(j, r)
}

// unpassedRuns returns j of the last earlier push that did not skip it, if it has neither passed nor failed since.
// If a later push has run j, a failure counts too.
func (m *model) unpassedRuns(j *job) []*job {
	ran := 0
	e := m.branch(j.ref).jobs[j.name]
	hasRun := e != nil && e.ran != nil && j.kind == runsSteps
	isOvertaken := hasRun && j.precedes(e.ran)
	if hasRun && !isOvertaken {
		ran = e.ran.origin().id
	}

	isSame := func(old *job) bool {
		isReplaced := old.isPlan() && old.status == passed
		return !isReplaced && old.status != skipped && (j.standsFor(old.name) || old.standsFor(j.name))
	}
	for push := j.push.previous; push != nil && push.id > ran; push = push.previous {
		if push.has(isSame) {
			return slices.DeleteFunc(slices.Clone(push.jobs), func(old *job) bool {
				return !isSame(old) || !old.status.open() && old.status != canceled && !(isOvertaken && old.hasFailed())
			})
		}
	}
	return nil
}
