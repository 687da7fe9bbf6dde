package outcomes

// This file skips a deployment without a path filter, if its dependencies run again only for another job.

func (m *model) isRepeated(j *job) bool {
	s := m.branch(j.ref)
	e := s.jobs[j.name]
	deploys := j.kind == runsSteps && (j.def.Environment != "" || j.def.Trigger)
	if j.event != doPush || !j.isOfBranch() || !deploys || e == nil || e.rerun != nil {
		return false
	}

	isChanged := func(need *job) bool {
		record := s.jobs[need.name]
		return need.matched() != pending{} && (need.matchesOwn || record == nil || record.changedIn > e.passedIn)
	}
	hasSameInputs := j.isOrNeeds(func(need *job) bool { return need.changes != 0 }) && !j.isOrNeeds(isChanged)
	hasPassed := e.passedIn != 0 && e.passedIn < j.push.id

	isOwn := func(need *job) bool { return need == j || need == j.parent && j.replacesPlaceholder() }
	return hasPassed && hasSameInputs && j.isUnrelated() && !j.has(func(other *job) bool {
		return other.status != skipped && s.isDue(other, e.passedIn) && other.isOrNeeds(isOwn)
	})
}

// isDue reports whether j has its own reason to run after a push.
func (s *branchState) isDue(j *job, push int) bool {
	for name, e := range s.jobs {
		if r := e.rerun; r != nil && !r.dormant && s.succeeds(j, name, r) {
			return true
		}
	}

	e := s.jobs[j.name]
	return e == nil || e.added > push || e.changedIn > push || j.matched() != pending{}
}

// recordPasses notes the jobs without changes that are complete in b.
func (s *branchState) recordPasses(b *build) {
	if b.event != doPush || !b.isOfBranch() || !b.has(func(j *job) bool { return j.changes != 0 }) {
		return
	}

	for _, j := range b.jobs {
		e := s.jobs[j.name]
		if e == nil || j.status.open() || j.status == skipped || j.changes != 0 || e.passedIn > b.push.id {
			continue
		}

		e.passedIn = 0
		if j.complete() && j.works && !j.neededBy((*job).isDeclined) {
			e.passedIn = b.push.id
		}
	}
}
