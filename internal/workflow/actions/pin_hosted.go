package actions

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/runson"
)

// hosted returns a step's action if it needs a service of GitHub, and so is not fetched. A step of narwhal.yml that
// names such an action itself gets the real one, as in earlier releases.
func (p *pinner) hosted(f frame, step *workflow.Step) (workflow.HostedAction, bool) {
	a, ok := workflow.Hosted(step.Uses)
	return a, ok && (p.ofWorkflow || len(f.callers) > 0)
}

// planHosted decides what a hosted action means for the job. If only the running job can tell whether the step is
// reached, the supervisor refuses it then, unless it is among the skipped actions.
func (p *pinner) planHosted(f frame, a workflow.HostedAction) error {
	var runners jobspec.Runners
	if p.Work.Workflow != nil {
		runners = p.Work.Workflow.Runners
	}
	rules, err := runson.Parse(runners.Labels...)
	if err != nil {
		return fmt.Errorf("setting runs-on: %w", err)
	}

	skips := rules.SkipsAction(a, runners.SkipsUnsupported)
	isAdvisory := f.optional && f.reached == expr.True // it has continue-on-error
	switch {
	case skips && (a.Role != workflow.Essential || isAdvisory):
		if !slices.Contains(p.spec.SkippedActions, a.Name) {
			p.spec.SkippedActions = append(p.spec.SkippedActions, a.Name)
		}
	case skips && p.placeholder && p.ofWorkflow:
		p.spec.MayNotRun = true
	case f.reached != expr.True || !p.ofWorkflow:
	case skips:
		p.spec.NotRun = cmp.Or(p.spec.NotRun, a.Reason())
	default:
		return errors.New(a.Refusal())
	}
	return nil
}
