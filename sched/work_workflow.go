package sched

import (
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/link"
)

// addWorkflow sets w.Workflow for a job of a workflow, and for a plan job that reads workflows.
func addWorkflow(w *link.Work, s *fsm.State, b *fsm.Build, j *fsm.Job) {
	ofWorkflow := j.Spec != nil && j.Spec.Workflow != nil
	if !ofWorkflow && (j.ID.Seq != 0 || !s.RunsWorkflows(j.Repo)) {
		return
	}
	a := &jobspec.Assignment{Run: workflowRun(s, b), Actions: actionSettings(s, j)}
	if j.Kind == fsm.KindPlan {
		a.Runners, a.Skip = workflowRunners(s, j.Repo), settings.For(s, j.Repo).SkippedWorkflows()
	}
	if ofWorkflow {
		a.State, a.Needs = s.WorkflowNeeds(j)
	}
	if j.IsFollowUp() {
		a.Placeholder = j.Placeholder.Workflow
	}
	w.Workflow = a
}
