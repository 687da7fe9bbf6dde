package sched

import (
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// actionSettings returns the rules for the actions of a job. A follow-up plan job also gets the build's pins.
func actionSettings(s *fsm.State, j *fsm.Job) jobspec.ActionSettings {
	rules := settings.For(s, j.Repo).Actions()
	if !j.IsFollowUp() {
		return rules
	}
	seen := make(map[jobspec.Action]bool)
	for other := range s.Jobs(j.ID.Build) {
		for _, spec := range []*pipeline.Job{other.Spec, other.Placeholder} {
			if spec == nil || spec.StepRuntime() == nil {
				continue
			}
			for _, a := range spec.StepRuntime().Actions {
				if !seen[a] {
					seen[a], rules.Pinned = true, append(rules.Pinned, a)
				}
			}
		}
	}
	return rules
}
