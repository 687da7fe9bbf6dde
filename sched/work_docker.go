package sched

import (
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// dockerRefusals returns the reasons why the steps of a job get no engine and no builder. If the build is granted both
// and no node offers an engine, its jobs use the builder instead of waiting.
func dockerRefusals(s *fsm.State, g *grant.Grant) jobspec.DockerRefusals {
	r := jobspec.DockerRefusals{Engine: g.NoEngine, Builder: g.NoBuilder}
	if r != (jobspec.DockerRefusals{}) {
		return r
	}
	for n := range s.Nodes() {
		if slices.Contains(n.Allow, string(pipeline.CapDocker)) {
			return r
		}
	}
	r.Engine = "no node allows the capability docker; start narwhal with `--allow docker`"
	return r
}
