package pipeline

// If a condition skips a job for a change, its dependencies still pass for that change, so their filters skip them in
// the next push. This file marks such a job, and runs its dependencies again once it can run.

import (
	"maps"
	"slices"
)

// filteredPlan is a plan with the path filters of each job.
type filteredPlan struct {
	Pipeline
	filters []pathFilters
}

// required returns the direct and indirect dependencies without which the job at an index cannot run.
func (p filteredPlan) required(index int) (needs []*Job) {
	unseen := make(map[string]int, len(p.Jobs))
	for i := range p.Jobs {
		unseen[p.Jobs[i].Name] = i
	}

	for queue := []int{index}; len(queue) > 0; queue = queue[1:] {
		j := &p.Jobs[queue[0]]
		for _, name := range j.Needs {
			i, ok := unseen[name]
			if !ok {
				continue
			}

			need := p.Jobs[i].DeclaredName()
			if j.When.On == OnSuccess && !j.NeedOptions[need].Optional || slices.Contains(p.filters[queue[0]].requires, need) {
				delete(unseen, name)
				queue, needs = append(queue, i), append(needs, &p.Jobs[i])
			}
		}
	}
	return needs
}

// canRun reports whether the plan skips neither the job at an index nor one that it requires.
func (p filteredPlan) canRun(index int) bool {
	return p.Jobs[index].Skip == "" && !slices.ContainsFunc(p.required(index), func(j *Job) bool { return j.Skip != "" })
}

// withPostponed returns the plan of a push with the dependencies of each postponed job that can run now, and sets
// Changes.Postponed in those that cannot.
func (r *reader) withPostponed(first filteredPlan, f *File, facts Facts, inputs map[string]string) filteredPlan {
	p, pending := first, first.withRenamed(facts.Pending)
	isDue := func(int) bool { return true }
	for range 2 { // the first round shows which jobs could run
		p = first
		if facts.Pending = first.withReruns(pending, isDue); facts.Pending == nil {
			break
		}

		*r = reader{files: r.files, budget: maxExpanded, needed: r.needed}
		if p = r.plan(f, facts, inputs); len(p.Jobs) < len(first.Jobs) {
			return p // r has the error
		}
		isDue = p.canRun
	}

	runsForChange := func(j *Job) bool { return j.Skip == "" && j.Changes.hasMatch() }
	for i := range p.Jobs {
		switch j := &p.Jobs[i]; {
		case p.filters[i].isForOtherRefs, p.filters[i].skips:
		case pending[j.Name].Postponed:
			j.Changes.Postponed = !p.canRun(i)
		case j.Skip != "": // a rerun is no change, or two jobs with opposite conditions would start each other for ever
			j.Changes.Postponed = j.Changes.hasMatch() || slices.ContainsFunc(first.required(i), runsForChange)
		}
	}
	return p
}

// withRenamed returns pending with each new job postponed, if a postponed job is gone.
func (p filteredPlan) withRenamed(pending map[string]Changes) map[string]Changes {
	isGone := false
	for name, changes := range pending {
		isGone = isGone || changes.Postponed && !slices.ContainsFunc(p.Jobs, func(j Job) bool { return j.Name == name })
	}
	if !isGone || !pending[""].All {
		return pending
	}

	next := maps.Clone(pending)
	for i := range p.Jobs {
		if _, isKnown := pending[p.Jobs[i].Name]; !isKnown {
			next[p.Jobs[i].Name] = Changes{All: true, Postponed: true}
		}
	}
	return next
}

// withReruns returns pending with a rerun for each skipped job that a postponed job needs, or nil if there is none.
func (p filteredPlan) withReruns(pending map[string]Changes, isDue func(index int) bool) (next map[string]Changes) {
	for i := range p.Jobs {
		if j := &p.Jobs[i]; j.Skip != "" || !pending[j.Name].Postponed || !isDue(i) {
			continue
		}

		for _, need := range p.required(i) {
			if need.Skip == "" || pending[need.Name].Rerun {
				continue
			}

			if next == nil {
				next = maps.Clone(pending)
			}
			next[need.Name] = pending[need.Name].Union(Changes{Rerun: true})
		}
	}
	return next
}
