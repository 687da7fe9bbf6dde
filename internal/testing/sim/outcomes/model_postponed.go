package outcomes

// This file runs a declined job again in the next push, if the path filters that have selected it are settled.

import (
	"cmp"
	"slices"
)

func (j *job) isOrNeeds(match func(*job) bool) bool { return match(j) || j.dependsOn(match) }

func (j *job) isGate() bool { return !j.isPlan() && j.needsApproval() }

func (j *job) isGenerated() bool {
	return j.parent != nil && (j.parent.kind == plansFile || j.parent.isGenerated())
}

// followsDeployment reports whether the request for the approval of j stays with its build, because a new one would
// repeat a deployment.
func (j *job) followsDeployment() bool {
	cancels := func(j *job) bool { return j.group != nil && j.group.Cancel }
	if j.def.AllowFailure || !j.isOrNeeds((*job).isGate) || j.isOrNeeds(cancels) {
		return false
	}

	isShared := func(need *job) bool {
		return need.changes != 0 && j.isOrNeeds(func(own *job) bool { return own == need })
	}
	return j.has(func(other *job) bool {
		deploys := !other.isPlan() && (other.def.Environment != "" || other.def.Trigger)
		return other.status == passed && deploys && other.isOrNeeds(isShared)
	})
}

// isDeclined reports whether j was canceled at or after an approval, and the filters that have selected it may be settled.
func (j *job) isDeclined() bool {
	isFiltered := j.isOrNeeds(func(j *job) bool { return j.changes != 0 }) && (j.changes == 0 || j.followsDeployment())
	return j.status == canceled && isFiltered && j.isOrNeeds((*job).isGate)
}

// postponeDeclined marks the declined jobs of b that no later push has selected.
func (m *model) postponeDeclined(b *build) {
	s := m.branch(b.ref)
	for _, j := range b.jobs {
		if b.event != doPush || !b.isOfBranch() || !j.isDeclined() {
			continue
		}
		if own := s.jobs[j.name]; own != nil && own.ran != nil && !own.ran.precedes(b) {
			continue
		}

		for _, due := range m.jobsToPostpone(j) {
			if e := s.jobs[due.name]; e != nil {
				e.postponed = true
				e.settledBy = nil
			}
		}
	}
}

// jobsToPostpone returns the job of the first plan that leads to a declined job, and its generated dependencies with filters.
func (m *model) jobsToPostpone(j *job) (due []*job) {
	first := j
	for first.parent != nil {
		first = first.parent
	}

	isSelected := func(own *job) bool {
		return slices.ContainsFunc(m.pushes[j.ref], func(push *build) bool {
			later := cmp.Or(push.job(own.name), push.job(first.name))
			return push.id > j.push.id && later != nil && later.status != skipped
		})
	}

	for _, need := range j.jobs {
		isRequired := need == j || need.neededBy(func(other *job) bool { return other == j })
		if isRequired && need.isGenerated() && need.changes != 0 && !isSelected(need) {
			due = append(due, need)
		}
	}

	if len(due) > 0 || !isSelected(j) {
		due = append(due, first)
	}
	return due
}

// isPostponed reports whether the build of j must offer it again.
func (m *model) isPostponed(j *job) bool {
	isMarked := func(name string) bool {
		e := m.branch(j.ref).jobs[name]
		return e != nil && e.postponed
	}
	return j.event == doPush && !j.old && (isMarked(j.name) || isMarked("plan "+j.name)) // its "if" may yet make it a placeholder
}

// withPostponed returns the jobs of b with the dependencies of the postponed ones. first has the jobs without them.
func (m *model) withPostponed(b *build, first []*job) []*job {
	for _, j := range first {
		for _, need := range j.required() {
			if m.isPostponed(j) && !j.excluded && need.excluded {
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
		case first[i].canRun(), !j.canRun():
		case j.manual && m.isPostponed(j):
			required = append(required, j.required()...)
		case j.def.Environment == "" && !j.def.Trigger:
		case m.isPostponed(j), m.changesFor(first[i], nil, first).rerun, first[i].changes != 0:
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
