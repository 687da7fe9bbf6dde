package fsm

import (
	"slices"

	"github.com/codepr/narwhal/pipeline"
)

// hasEngine reports whether the current attempt of a job has a private Docker engine.
func (s *State) hasEngine(b *Build, j *Job) bool {
	a, _ := j.Current()
	n, ok := s.Node(a.Node)
	return ok && slices.Contains(n.Allow, string(pipeline.CapEngine)) && s.policy().whyNotGranted(b, j, pipeline.CapEngine) == ""
}
