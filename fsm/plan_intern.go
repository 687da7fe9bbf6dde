package fsm

import (
	"reflect"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// internPlan makes the jobs of a decoded plan share the memory of equal values.
func internPlan(plan *pipeline.Pipeline) {
	if plan == nil {
		return
	}
	for i := 1; i < len(plan.Jobs); i++ {
		internJob(&plan.Jobs[i], &plan.Jobs[i-1])
	}
}

// internJob makes spec share equal values with prev, the preceding job in its plan. This saves memory, because a
// matrix can have 256 nearly identical jobs. Both must be freshly decoded and not yet visible to other goroutines.
func internJob(spec, prev *pipeline.Job) {
	if spec == nil || prev == nil {
		return
	}
	intern(&spec.Needs, prev.Needs)
	intern(&spec.NeedOptions, prev.NeedOptions)
	intern(&spec.Secrets, prev.Secrets)
	intern(&spec.Credentials, prev.Credentials)
	intern(&spec.Labels, prev.Labels)
	intern(&spec.Services, prev.Services)
	intern(&spec.Cache, prev.Cache)
	intern(&spec.BuildCache, prev.BuildCache)
	intern(&spec.Artifacts, prev.Artifacts)
	if w := spec.Workflow; w != nil && prev.Workflow != nil {
		intern(&w.Program, prev.Workflow.Program)
		intern(&w.RunName, prev.Workflow.RunName)
		intern(&w.Actions, prev.Workflow.Actions)
		intern(&w.Secrets, prev.Workflow.Secrets)
	}
	intern(&spec.Env, prev.Env)
	for name, value := range spec.Env { // if the maps differ, most values are still equal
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
		intern(&step.Runtime, prevValue.Runtime)
	}
}

func intern[T any](dst *T, prev T) bool {
	if !reflect.DeepEqual(*dst, prev) {
		return false
	}
	*dst = prev
	return true
}

// sharingProgram returns j as a snapshot or a record stores it: each program is stored only with its first job.
func (j *Job) sharingProgram(programs *jobspec.Programs) *Job {
	shared := programs.Share(j.workflow())
	if shared == j.workflow() {
		return j
	}
	next, spec := *j, *j.Spec
	next.Spec, spec.Workflow = &spec, shared
	return &next
}
