package workflow

import (
	"fmt"
	"strings"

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

// PipelineActionProblem returns the reason why a step of narwhal.yml can never run an action, or "".
func PipelineActionProblem(text string) string {
	uses, _ := jobspec.ParseUses(text) // package pipeline reports an invalid one
	if hosted, ok := hostedActions[strings.ToLower(uses.Repo)]; ok {
		return fmt.Sprintf("%s needs GitHub's %s, which narwhal cannot use; %s", uses.Repo, hosted[0], hosted[1])
	}
	return ""
}
