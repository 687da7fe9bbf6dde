package workflow

import (
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// PipelineStep returns a step of narwhal.yml that has "uses" or "run" as a step of a workflow. The result lacks the
// condition and the variables, which the supervisor evaluates for all kinds of steps.
func PipelineStep(s *jobspec.Step) Step {
	return Step{
		Pos: Pos{s.Line, s.Column}, ID: s.ID, Uses: s.Uses, With: expr.Strings(s.With),
		Run: s.Run, Shell: s.Shell, WorkingDirectory: s.Workdir,
	}
}
