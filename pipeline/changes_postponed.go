package pipeline

// If a condition skips a job for a change, its dependencies still pass for that change, so their filters skip them in
// the next push. This file marks such a job, and runs its dependencies again once it can run.

import (
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// filteredPlan is a plan with the path filters of each job.
type filteredPlan struct {
	Pipeline
	filters []pathFilters
}

// required returns the indexes of the direct and indirect dependencies without which a job cannot run.
func (p filteredPlan) required(index int) (needs []int) {
	unseen := make(map[string]int, len(p.Jobs))
	runs := make(map[string]bool) // a matrix is skipped only if all its jobs are
	for i := range p.Jobs {
		unseen[p.Jobs[i].Name] = i
		if p.Jobs[i].Skip == "" {
			runs[p.Jobs[i].DeclaredName()] = true
		}
	}

	for queue := []int{index}; len(queue) > 0; queue = queue[1:] {
		j := &p.Jobs[queue[0]]
		for _, name := range j.Needs {
			i, ok := unseen[name]
			if !ok || p.Jobs[i].Skip != "" && runs[p.Jobs[i].DeclaredName()] {
				continue
			}

			need := p.Jobs[i].DeclaredName()
			if j.requires(need) {
				delete(unseen, name)
				queue = append(queue, i)
				needs = append(needs, i)
			}
		}
	}
	return needs
}

// requires reports whether j is skipped if the dependency with a declared name is.
func (j *Job) requires(need string) bool {
	if j.Workflow == nil {
		return j.When.On == OnSuccess && !j.NeedOptions[need].Optional || slices.Contains(j.Requires, need)
	}

	for _, call := range j.Workflow.Calls { // the outermost comes first
		if !strings.HasPrefix(need, call.Name+"/") {
			return call.RunsIf&jobspec.Skipped == 0
		}
	}
	return j.Workflow.RunsIf&jobspec.Skipped == 0
}

// canRun reports whether the plan skips neither the job at an index nor one that it requires.
func (p filteredPlan) canRun(index int) bool {
	return p.Jobs[index].Skip == "" && !slices.ContainsFunc(p.required(index), func(i int) bool { return p.Jobs[i].Skip != "" })
}

// lacksAwaited reports whether the plan cannot run the job that postponed changes await.
func (p filteredPlan) lacksAwaited(c Changes) bool {
	i := slices.IndexFunc(p.Jobs, func(j Job) bool { return j.Name == c.Awaits })
	return i >= 0 && !p.canRun(i)
}

// isUnselected reports whether a path filter, the event or the ref has skipped the job at an index.
func (p filteredPlan) isUnselected(index int) bool {
	return p.filters[index].isForOtherRefs || p.filters[index].skips
}

// missesChange reports whether only conditions keep the job at an index from running for a change.
func (p filteredPlan) missesChange(index int) bool {
	jobs := append(p.required(index), index)
	hasMatch := func(i int) bool { return p.Jobs[i].Changes.hasMatch() }
	return slices.ContainsFunc(jobs, hasMatch) && !slices.ContainsFunc(jobs, p.isUnselected) && !p.canRun(index)
}

// withPostponed returns the plan of a push with the dependencies of each postponed job that can run now, and sets
// Changes.Postponed in those that cannot.
func (r *reader) withPostponed(first filteredPlan, f *File, facts Facts, inputs map[string]string) filteredPlan {
	p, pending := first, first.withRenamed(facts.Pending)
	isDue := func(int) bool { return true }
	for range 2 { // the first round shows which jobs could run
		facts.Pending = first.withReruns(pending, isDue)
		p = first
		if facts.Pending == nil {
			break
		}

		*r = reader{files: r.files, budget: maxExpanded, needed: r.needed}
		p = r.plan(f, facts, inputs)
		if len(p.Jobs) < len(first.Jobs) {
			return p // r has the error
		}

		p.skipRepeatedDeployments(first, pending)
		isDue = func(i int) bool { return p.canRun(i) && !p.lacksAwaited(pending[p.Jobs[i].Name]) }
	}

	for i := range p.Jobs {
		switch j := &p.Jobs[i]; {
		case p.isUnselected(i):
		case pending[j.Name].Postponed:
			j.Changes.Postponed = !p.canRun(i)
		default: // a rerun is no change, or two jobs with opposite conditions would start each other for ever
			j.Changes.Postponed = first.missesChange(i)
		}
	}
	return p
}

// skipRepeatedDeployments skips the deployments that only the reruns would start, unless a postponed deployment or
// manual job requires them. first is the plan without reruns.
func (p filteredPlan) skipRepeatedDeployments(first filteredPlan, pending map[string]Changes) {
	var repeated, required []int
	for i := range p.Jobs {
		switch j := &p.Jobs[i]; {
		case first.canRun(i), !p.canRun(i):
		case j.When.Manual && pending[j.Name].Postponed:
			required = append(required, p.required(i)...)
		case j.Environment == "" && j.Trigger == nil:
		case pending[j.Name].Postponed, pending[j.Name].Rerun, first.Jobs[i].Changes.hasMatch():
			required = append(required, p.required(i)...)
		default:
			repeated = append(repeated, i)
		}
	}

	for _, i := range repeated {
		if !slices.Contains(required, i) {
			p.Jobs[i].Skip = "no change applies to it"
			p.Jobs[i].Changes = first.Jobs[i].Changes
		}
	}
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

		for _, index := range p.required(i) {
			need := &p.Jobs[index]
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
