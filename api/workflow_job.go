package api

import (
	"cmp"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/outline"
)

// addWorkflow adds the facts of a workflow's job. Its steps get their names when they run, and pre and post steps are
// added then. The results of its current attempt therefore replace the planned steps.
func (v *Job) addWorkflow(j *fsm.Job) {
	if a, _ := j.Current(); j.Spec != nil && j.Spec.Runtime != nil && len(a.Steps) > len(v.Steps) {
		for _, post := range a.Steps[len(v.Steps):] { // a job of narwhal.yml gains only the post steps of its actions
			v.Steps, v.StepTitles = append(v.Steps, post.Name), append(v.StepTitles, post.Name)
		}
	}
	if j.Spec == nil || j.Spec.Workflow == nil {
		return
	}
	spec := j.Spec.Workflow
	v.Workflow = spec.File
	if j.Kind != fsm.KindPlan && spec.Title != "" {
		v.Title = cmp.Or(spec.Workflow, spec.File) + " / " + spec.Title
	}
	if a, _ := j.Current(); len(a.Steps) > 0 {
		v.Steps = make([]string, len(a.Steps))
		for i, step := range a.Steps {
			v.Steps[i] = step.Name
		}
	}
	v.StepTitles = v.Steps
}

// useLoggedSteps replaces the steps of a workflow's job by those in the log of one of its attempts.
func (v *Job) useLoggedSteps(headings []outline.Heading) {
	if v.Workflow == "" {
		return
	}
	v.Steps = make([]string, len(headings))
	for i, heading := range headings {
		v.Steps[i] = heading.Title
	}
	v.StepTitles = v.Steps
}
