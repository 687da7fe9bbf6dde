package fsm

import (
	"reflect"

	"github.com/codepr/narwhal/pipeline"
)

// shareAll has the jobs of a plan that was decoded share what they can.
func internPlan(plan *pipeline.Pipeline) {
	if plan == nil {
		return
	}
	for i := 1; i < len(plan.Jobs); i++ {
		internJob(&plan.Jobs[i], &plan.Jobs[i-1])
	}
}

// share has a job keep only once what it has in common with the one before it in its
// plan: the jobs of a matrix are all but the same, and a build may have 256. Both
// were only just decoded: nobody else has them.
func internJob(spec, prev *pipeline.Job) {
	if spec == nil || prev == nil {
		return
	}
	intern(&spec.Needs, prev.Needs)
	intern(&spec.Secrets, prev.Secrets)
	intern(&spec.Labels, prev.Labels)
	intern(&spec.Services, prev.Services)
	intern(&spec.Cache, prev.Cache)
	intern(&spec.Artifacts, prev.Artifacts)
	intern(&spec.Env, prev.Env)
	for name, value := range spec.Env { // where it differs, it is by little
		if prevValue := prev.Env[name]; prevValue == value {
			spec.Env[name] = prevValue
		}
	}
	if intern(&spec.Steps, prev.Steps) || len(spec.Steps) != len(prev.Steps) {
		return
	}
	for i := range spec.Steps {
		step, prevValue := &spec.Steps[i], &prev.Steps[i]
		intern(&step.Command, prevValue.Command)
		intern(&step.Env, prevValue.Env)
		intern(&step.Dependencies, prevValue.Dependencies)
		intern(&step.Secrets, prevValue.Secrets)
	}
}

func intern[T any](dst *T, prev T) bool {
	if !reflect.DeepEqual(*dst, prev) {
		return false
	}
	*dst = prev
	return true
}
