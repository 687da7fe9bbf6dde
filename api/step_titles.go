package api

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/script"
	"github.com/codepr/narwhal/pipeline"
)

// stepTitles returns each step's name, or else its command or its plugin's image. A command may contain the value of a secret,
// which cannot be masked here. A job with secrets therefore uses the masked titles from its results, and the default
// names until it has a result.
func stepTitles(j *fsm.Job) []string {
	hasSecrets := len(j.Spec.SecretNames()) > 0
	masked := make(map[string]string)
	for _, a := range j.Attempts {
		for _, result := range a.Steps {
			if result.Title != "" {
				masked[result.Name] = result.Title
			}
		}
	}
	titles := make([]string, len(j.Spec.Steps))
	for i := range titles {
		switch step := &j.Spec.Steps[i]; {
		case !script.Unnamed(i, step.Name):
			titles[i] = step.Name
		case step.Plugin != nil && masked[step.Name] == "":
			titles[i] = script.Summary(step.Image)
		case step.Runtime != nil && step.Runtime.Uses != "" && masked[step.Name] == "":
			titles[i] = script.Summary(step.Runtime.Uses)
		case hasSecrets:
			titles[i] = cmp.Or(masked[step.Name], step.Name)
		case step.Runtime.Source() != "":
			titles[i] = script.Summary(step.Runtime.Source())
		case step.Build != nil:
			titles[i] = script.Summary(step.Build.Title())
		default:
			titles[i] = cmp.Or(script.Summary(strings.Join(step.Command, "\n")), step.Name)
		}
	}
	return titles
}

// runsNothing reports whether a job has not failed, and runs no step and adds no job unless another job fails.
func runsNothing(j *fsm.Job) bool {
	if j.Kind == fsm.KindPlan {
		return j.Status == fsm.Passed || j.Status == fsm.Skipped
	}
	return j.Status == fsm.Skipped || passesWithoutSteps(j) || j.Status == fsm.Blocked && j.Spec.When.On == pipeline.OnFailure
}

// passesWithoutSteps reports whether all steps of a job are skipped, and it has passed or has not ended.
func passesWithoutSteps(j *fsm.Job) bool {
	return j.SkipsAllSteps() && (j.Status == fsm.Passed || !j.Status.Terminal())
}

// skippedStepsReason names the condition that excludes each step, if the job passes without running any.
func skippedStepsReason(j *fsm.Job, titles []string) string {
	if !passesWithoutSteps(j) {
		return ""
	}
	reasons := make([]string, len(titles))
	for i, title := range titles {
		step, reason := &j.Spec.Steps[i], "no earlier step failed"
		if step.Runtime != nil && step.Runtime.If != "" {
			reason = "its condition is false"
		}
		reasons[i] = fmt.Sprintf("step %q was skipped: %s", title, cmp.Or(step.Skip, reason))
	}
	return strings.Join(reasons, "; ")
}

// StepTitle returns the title of the step with the given name, or the name if the job has no title for it.
func (j *Job) StepTitle(name string) string {
	if i := slices.Index(j.Steps, name); i >= 0 && i < len(j.StepTitles) {
		return j.StepTitles[i]
	}
	return name
}
