package api

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// JobRetry holds the options for retrying one job.
type JobRetry struct {
	FromStep string `json:"from_step,omitempty" maxLength:"1000" doc:"Step to start at, from the checkpoint of the step before it; one of the job's retry_steps"`
	Rollback bool   `json:"rollback,omitempty" doc:"Allow the jobs to deploy an older commit than the current one"`
	Debug    bool   `json:"debug,omitempty" doc:"Turn on debug logging, if the job belongs to a workflow"`
}

// retrySteps returns the steps from which a finished job can be retried, as names for JobRetry.FromStep.
func retrySteps(j *fsm.Job, now time.Time) (names []string) {
	if !j.Status.Terminal() {
		return nil
	}
	for _, c := range j.KeptCheckpoints(now) {
		names = append(names, uniqueStepName(j.Spec.Steps, c.Step+1))
	}
	return names
}

// uniqueStepName returns the name of step i, or its position, such as "#3", if another step has the same name.
func uniqueStepName(steps []pipeline.Step, i int) string {
	for k := range steps {
		if k != i && steps[k].Name == steps[i].Name {
			return fmt.Sprintf("#%d", i+1)
		}
	}
	return steps[i].Name
}

// findRetryStep returns the index of the step with the given name, if the finished job j can be retried from it.
func findRetryStep(j *fsm.Job, name string, now time.Time) (int, error) {
	valid := retrySteps(j, now)
	if i := slices.Index(valid, name); i >= 0 {
		return j.Checkpoints[i].Step + 1, nil
	}
	advice := "retry the whole job instead"
	if len(valid) > 0 {
		advice = "you can retry from: " + strings.Join(valid, ", ")
	}
	step := -1
	if j.Spec != nil {
		step = slices.IndexFunc(j.Spec.Steps, func(s pipeline.Step) bool { return s.Name == name })
	}
	if step < 0 {
		return 0, problem(http.StatusUnprocessableEntity, CodeInvalid, "job %s has no step %q; %s", j.ID, name, advice)
	}
	return 0, problem(http.StatusConflict, CodeConflict, "cannot retry job %s from step %q: %s; %s",
		j.ID, name, whyNoCheckpoint(j, step, now), advice)
}

// whyNoCheckpoint explains why a job cannot be retried from a step.
func whyNoCheckpoint(j *fsm.Job, step int, now time.Time) string {
	switch steps := j.Spec.Steps; {
	case uniqueStepName(steps, step) != steps[step].Name:
		return "several steps have that name"
	case step == 0:
		return "it is the first step"
	case !steps[step-1].Checkpoint:
		return fmt.Sprintf(`the step before it, %q, does not have "checkpoint: true"`, steps[step-1].Name)
	case j.Status == fsm.Passed:
		return "the checkpoints of a job are deleted when it passes"
	case len(j.KeptCheckpoints(now)) < len(j.Checkpoints):
		return fmt.Sprintf("checkpoints expire %.0f hours after their job has ended", fsm.CheckpointRetention.Hours())
	default:
		return fmt.Sprintf("the job saved no checkpoint after step %q", steps[step-1].Name)
	}
}
