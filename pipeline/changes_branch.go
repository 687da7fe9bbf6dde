package pipeline

// A branch also runs jobs for changes that it has not made, such as those that have failed on the default branch. This
// file skips the deployments for such changes if the default branch is ahead, and marks the remaining jobs.

import "slices"

// SkipInherited skips the deployments that own, the plan for only the branch's changes, does not run, if replacesBase reports
// that the default branch has deployed them last, from no older commit. It keeps the jobs that another one needs, unless
// isOfBase reports that as the default branch's work. It sets Job.Inherited in each job that does more than in own.
func (p *Pipeline) SkipInherited(own Pipeline, isOfBase, replacesBase func(*Job) bool) {
	full, partial := filteredPlan{Pipeline: *p}, filteredPlan{Pipeline: own}

	var inherited, needed []int
	for i := range p.Jobs {
		j := &p.Jobs[i]
		if !full.canRun(i) {
			continue
		}

		k := slices.IndexFunc(own.Jobs, func(other Job) bool { return other.Name == j.Name })
		isOwn := k >= 0 && partial.canRun(k)
		switch {
		case !isOwn && !isOfBase(j):
			needed = append(needed, full.required(i)...)
		case !j.deploys(), !replacesBase(j):
		case !isOwn:
			inherited = append(inherited, i)
		default:
			j.skipStepsAs(&own.Jobs[k])
		}

		j.Inherited = !isOwn || len(j.stepsSkippedIn(&own.Jobs[k])) > 0
	}

	for _, i := range inherited {
		if !slices.Contains(needed, i) {
			p.Jobs[i].skipInherited()
		}
	}
}

func (j *Job) deploys() bool {
	return j.Environment != "" || j.Trigger != nil || j.Workflow != nil && len(j.Workflow.Environments) > 0
}

// stepsSkippedIn returns the indexes of the steps that j runs, and that own, the same job in another plan, skips.
func (j *Job) stepsSkippedIn(own *Job) (steps []int) {
	for i := range min(len(j.Steps), len(own.Steps)) {
		if j.Steps[i].Skip == "" && own.Steps[i].Skip != "" {
			steps = append(steps, i)
		}
	}
	return steps
}

func (j *Job) skipStepsAs(own *Job) {
	for _, i := range j.stepsSkippedIn(own) {
		j.Steps[i].Skip = own.Steps[i].Skip
		j.Changes = own.Changes
	}
}

func (j *Job) skipInherited() {
	j.Skip = "no change of this branch applies to it"
	j.Changes = Changes{}
	if j.Workflow != nil {
		j.Workflow.RunsIf = 0
		j.Deferred = nil
	}
}
