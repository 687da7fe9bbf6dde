package sched

import "github.com/codepr/narwhal/fsm"

// runArtifacts returns the artifacts that a workflow's job can download: those of all jobs of its workflow that have
// ended, by job name.
func runArtifacts(s *fsm.State, j *fsm.Job) map[string]fsm.Artifacts {
	out := make(map[string]fsm.Artifacts)
	for other := range s.Jobs(j.ID.Build) {
		a, _ := other.Current()
		if a.Artifacts == nil || !other.Status.Terminal() || other.Spec == nil || other.Spec.Workflow == nil {
			continue
		}
		if other.Spec.Workflow.File == j.Spec.Workflow.File {
			out[other.Name] = *a.Artifacts
		}
	}
	return nilIfEmpty(out)
}
