package sched

import (
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/link"
)

// addWorkflow sets w.Workflow for a plan job, and for a job with actions or expressions.
func addWorkflow(w *link.Work, s *fsm.State, b *fsm.Build, j *fsm.Job) {
	ofWorkflow := j.Spec != nil && j.Spec.Workflow != nil
	if s.Version() < stateversion.Outcomes || j.Kind != fsm.KindPlan && (j.Spec == nil || j.Spec.StepRuntime() == nil) {
		return
	}
	a := &jobspec.Assignment{Run: workflowRun(s, b), Actions: actionSettings(s, j)}
	a.Off = !ofWorkflow && (j.ID.Seq != 0 || !s.RunsWorkflows(j.Repo))
	if j.Kind == fsm.KindPlan { // the rules for actions also apply to narwhal.yml
		a.Runners, a.Skip = workflowRunners(s, b), settings.For(s, j.Repo).SkippedWorkflows()
	}
	if ofWorkflow || j.IsFollowUp() {
		a.State, a.Needs = s.WorkflowNeeds(j)
	}
	a.OwnRef = s.OwnRefRule(b, j)
	if j.IsFollowUp() {
		a.Placeholder = j.Placeholder.Workflow
		inheritDoubt(&a.Run, s, b, j)
	}
	w.Workflow = a
}
