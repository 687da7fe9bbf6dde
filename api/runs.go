package api

import (
	"net/http"
	"path"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/statustext"
)

// findRun returns the run of b whose workflow a request names.
func findRun(b *fsm.Build, workflow string) (fsm.WorkflowRun, *Problem) {
	if run, ok := b.Run(workflow); ok {
		return run, nil
	}
	if len(b.Runs) == 0 {
		return fsm.WorkflowRun{}, problem(http.StatusConflict, CodeConflict,
			"build %d has no runs of workflows, or is not planned yet: omit the workflow", b.ID)
	}

	files := make([]string, len(b.Runs))
	for i, run := range b.Runs {
		files[i] = path.Base(run.File)
	}
	return fsm.WorkflowRun{}, problem(http.StatusUnprocessableEntity, CodeInvalid,
		"workflow: %.100q does not name one workflow of build %d; use one of these: %s", workflow, b.ID, statustext.Jobs(files))
}

func isWorkflowJob(j *fsm.Job) bool { return j.Spec != nil && j.Spec.Workflow != nil }
