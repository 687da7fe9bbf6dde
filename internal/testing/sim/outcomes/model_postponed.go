package outcomes

// This file runs a declined job again in the next push, if only its dependencies have matching path filters.

import "slices"

// postponeDeclined marks the jobs of b that were canceled at or after an approval, and that no later push has selected.
func (m *model) postponeDeclined(b *build) {
	s := m.branch(b.ref)
	isGate := func(j *job) bool { return !j.isPlan() && j.needsApproval() }
	for _, j := range b.jobs {
		isFiltered := j.changes == 0 && j.dependsOn(func(need *job) bool { return need.changes != 0 })
		if b.event != doPush || !b.isOfBranch() || j.status != canceled || !isFiltered || !isGate(j) && !j.dependsOn(isGate) {
			continue
		}

		planned := j
		if j.parent != nil {
			planned = j.parent
		}
		wouldRepeat := b.has(func(other *job) bool { return other.parent == planned && other.status == passed })
		if planned.parent != nil || j.parent != nil && (planned.kind != placeholder || wouldRepeat) {
			continue
		}

		own := s.jobs[j.name]
		hasRun := own != nil && own.ran != nil && !own.ran.precedes(b)
		isSelected := slices.ContainsFunc(m.pushes[b.ref], func(push *build) bool {
			later := push.job(planned.name)
			return push.id > b.push.id && later != nil && later.status != skipped
		})
		if e := s.jobs[planned.name]; e != nil && !hasRun && !isSelected {
			e.postponed = true
			e.settledBy = nil
		}
	}
}

// withPostponed returns the jobs of b with the dependencies of the postponed ones. first has the jobs without them.
func (m *model) withPostponed(b *build, first []*job) []*job {
	s := m.branch(b.ref)
	if b.event != doPush || b.old {
		return first
	}

	isPostponed := func(j *job) bool { return s.jobs[j.name] != nil && s.jobs[j.name].postponed }
	for _, j := range first {
		for _, need := range j.required() {
			if isPostponed(j) && !j.excluded && need.excluded {
				b.reruns = append(b.reruns, need.name)
			}
		}
	}
	if b.reruns == nil {
		return first
	}

	jobs := m.jobsOf(b)
	b.reruns = nil

	var repeated []int
	var required []*job
	for i, j := range jobs {
		switch {
		case j.def.Environment == "" && !j.def.Trigger, first[i].canRun(), !j.canRun():
		case isPostponed(j), m.changesFor(first[i], nil, first).rerun, first[i].changes != 0:
			required = append(required, j.required()...)
		default:
			repeated = append(repeated, i)
		}
	}
	for _, i := range repeated {
		if j := jobs[i]; !slices.Contains(required, j) {
			j.definition = first[i].definition
			j.excluded = true
		}
	}
	return jobs
}

// required returns the direct and indirect dependencies whose exclusion skips j.
func (j *job) required() (all []*job) {
	for _, n := range j.needs {
		readsFlag := j.def.If != nil && j.def.If.Flag && n.declared == j.qualify(j.def.Reads)
		hasSibling := slices.ContainsFunc(j.needs, func(other need) bool { return other.declared == n.declared && !other.excluded })
		if (j.after == "" && !n.optional || readsFlag) && (!n.excluded || !hasSibling) {
			all = append(append(all, n.job), n.required()...)
		}
	}
	return all
}

func (j *job) canRun() bool {
	return !j.excluded && !slices.ContainsFunc(j.required(), func(need *job) bool { return need.excluded })
}
