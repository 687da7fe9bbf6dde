package pipeline

// A branch also runs jobs for changes that it has not made, such as those that have failed on the default branch. This
// file keeps those changes from replacing a deployment of the default branch with older files.

import "slices"

// SkipInherited skips the deployments that own, the plan for only the branch's changes, does not run. isOfBase reports
// whether the default branch has deployed a job last, and replacesBase whether that was no older commit. Other deployments
// still run, and so do the jobs that those of another branch need.
func (p *Pipeline) SkipInherited(own Pipeline, isOfBase, replacesBase func(*Job) bool) {
	full, partial := filteredPlan{Pipeline: *p}, filteredPlan{Pipeline: own}

	var inherited, needed []int
	for i := range p.Jobs {
		j := &p.Jobs[i]
		if !j.deploys() || !full.canRun(i) {
			continue
		}

		k := slices.IndexFunc(own.Jobs, func(other Job) bool { return other.Name == j.Name })
		isOwn := k >= 0 && partial.canRun(k)
		switch {
		case !isOwn && !isOfBase(j):
			needed = append(needed, full.required(i)...)
		case !replacesBase(j):
		case !isOwn:
			inherited = append(inherited, i)
		default:
			j.skipStepsAs(&own.Jobs[k])
		}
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

// skipStepsAs skips the steps that own, the same job in another plan, has skipped.
func (j *Job) skipStepsAs(own *Job) {
	for i := range min(len(j.Steps), len(own.Steps)) {
		if step := &j.Steps[i]; step.Skip == "" && own.Steps[i].Skip != "" {
			step.Skip = own.Steps[i].Skip
			j.Changes = own.Changes
		}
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
