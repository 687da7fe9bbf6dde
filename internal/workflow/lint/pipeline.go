package lint

import (
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/pipeline"
)

// sampleCommit is the commit for which CheckPipeline plans a file. The plan also has the steps that it skips.
var sampleCommit = pipeline.Facts{
	Repo: "acme/api", Commit: "2fd4e1c67a2d28fced849ee1bb76e7391b93eb12", Ref: "refs/heads/main", Branch: "main",
	Event: "push", Build: "1",
}

// CheckPipeline is like Check, for the actions that the steps of a valid narwhal.yml use.
func CheckPipeline(tree pipeline.Tree, file *pipeline.File, values Settings) (errs, warnings pipeline.Errors, err error) {
	plan, _ := file.Plan(sampleCommit) // a file that needs another commit has no jobs here, and is not checked
	c, seen := newChecker(tree, values), make(map[pipeline.Error]bool)
	for i := range plan.Jobs {
		for _, s := range plan.Jobs[i].Steps {
			if s.Runtime == nil || s.Runtime.Uses == "" {
				continue
			}
			step := workflow.PipelineStep(s.Runtime)
			key := atStep(s.Runtime.File, &step, step.Uses)
			if seen[key] { // in another job of a matrix
				continue
			}
			seen[key] = true
			c.errs.add(workflow.HostedSteps(s.Runtime.File, []workflow.Step{step}, workflow.HostedAction.Problem)...)
			// No grant gives such a job an engine, so the warnings about that grant do not apply.
			c.steps(s.Runtime.File, []workflow.Step{step}, func() bool { return true })
		}
	}
	return c.errs.sorted(), c.warnings.sorted(), c.err
}
