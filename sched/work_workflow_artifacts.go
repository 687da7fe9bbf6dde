package sched

import "github.com/codepr/narwhal/fsm"

// runArtifacts returns the artifacts that a job's actions can download, by job name: the uploads of all jobs of its
// workflow, or of narwhal.yml, that have ended.
func runArtifacts(s *fsm.State, j *fsm.Job) map[string]fsm.Artifacts {
	out := make(map[string]fsm.Artifacts)
	for other := range s.Jobs(j.ID.Build) {
		a, _ := other.Current()
		if a.Artifacts == nil || !other.Status.Terminal() || a.Artifacts.Uploaded() == nil {
			continue
		}
		if other.Spec != nil && other.Spec.Workflow.SameRun(j.Spec.Workflow) {
			out[other.Name] = *a.Artifacts
		}
	}
	return out
}
