package woodpecker

// This file defines the variables that tell a command whether something has failed.

import (
	"slices"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

// The variables with the status of the whole build, and those with the status of one workflow.
var (
	buildStatus    = []string{"CI_PIPELINE_STATUS", "CI_BUILD_STATUS", "DRONE_BUILD_STATUS"}
	workflowStatus = []string{"CI_STEP_STATUS", "CI_JOB_STATUS", "DRONE_STAGE_STATUS", "DRONE_JOB_STATUS"}
)

// readsStatus reports whether a variable is a status. If so, the current step gets it from defineStatus.
func (w *workflow) readsStatus(name string) bool {
	if !slices.Contains(buildStatus, name) && !slices.Contains(workflowStatus, name) {
		return false
	}
	w.statuses = append(w.statuses, name)
	return true
}

// defineStatus defines the status variables that the commands of a step read.
func (w *workflow) defineStatus(s *step) {
	for _, name := range w.statuses {
		passed := "job.status == 'success'"
		if slices.Contains(buildStatus, name) && w.dependsOn != nil {
			passed, w.readsResults = passed+" && !contains(needs.*.result, 'failure')", true
		}
		s.Env.Set(name, draft.Expression("case("+passed+", 'success', 'failure')"))
	}
	w.statuses = nil
}

// needAncestors lets a workflow that reads the status of the build see the failures of its indirect dependencies. It
// waits for them in any case, and runs whatever their results are.
func (w *workflow) needAncestors() {
	if !w.readsResults || !w.graph.OnlySuccess().IsEmpty() {
		return
	}
	ancestors := w.graph.Ancestors()
	for _, other := range w.workflows {
		if slices.Contains(ancestors, &other.graph) && !slices.Contains(w.graph.Needs, &other.graph) {
			w.job.Needs = append(w.job.Needs, draft.Need{Job: other.job.Name, Optional: true})
		}
	}
}
