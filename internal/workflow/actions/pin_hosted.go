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

// hostedUse describes the steps of a job that decide whether it runs without its hosted actions.
type hostedUse struct {
	certain string // the reason of the first such action that the job is certain to reach
	tests   bool   // the job may run a step for which workflow.MayTest holds
}

// hosted returns a step's action if it needs a service of GitHub, and so is not fetched. A step of narwhal.yml that
// names such an action itself gets the real one, as in earlier releases.
func (p *pinner) hosted(f frame, step *workflow.Step) (workflow.HostedAction, bool) {
	a, ok := workflow.HostedInJob(step, p.spec.SkippedActions)
	return a, ok && (p.ofWorkflow || len(f.callers) > 0)
}

// skips reports whether a hosted action is left out instead of being an error.
func (p *pinner) skips(a workflow.HostedAction) (bool, error) {
	var runners jobspec.Runners
	if p.Work.Workflow != nil {
		runners = p.Work.Workflow.Runners
	}

	rules, err := runson.Parse(runners.Labels...)
	if err != nil {
		return false, fmt.Errorf("setting runs-on: %w", err)
	}
	return rules.SkipsAction(a, runners.SkipsUnsupported), nil
}

// skipPagesSetup leaves out configure-pages in a job that may reach deploy-pages. It would fail without GitHub's Pages.
func (p *pinner) skipPagesSetup(f frame, steps []workflow.Step) {
	var configures bool
	for i := range steps {
		step := &steps[i]
		if setup, _ := workflow.HostedInJob(step, []string{workflow.ConfigurePages}); setup.Name == workflow.ConfigurePages {
			configures = true
		}

		a, _ := workflow.Hosted(step.Uses)
		if !configures || !p.ofWorkflow || a.Name != workflow.DeployPages || f.decide(step, nil) == expr.False {
			continue
		}
		if skips, _ := p.skips(a); skips { // planHosted reports the error
			p.spec.SkippedActions = withName(p.spec.SkippedActions, workflow.ConfigurePages)
		}
	}
}

// noteTests records whether the current step is a reason to run the job.
func (p *pinner) noteTests(f frame, step *workflow.Step) {
	isReached := f.reached != expr.False && p.spec.EndsEarly == ""
	if isReached && len(f.callers) == 0 && workflow.MayTest(step) {
		p.hostedUse.tests = true
	}
}

// planHosted decides what a hosted action means for the job. The supervisor refuses one that the spec does not name.
func (p *pinner) planHosted(f frame, a workflow.HostedAction) error {
	skips, err := p.skips(a)
	if err != nil {
		return err
	}

	isCertain := f.reached == expr.True
	isAdvisory := f.optional && isCertain // it has continue-on-error
	switch {
	case skips && (!a.DecidesStatus() || isAdvisory):
		p.spec.SkippedActions = withName(p.spec.SkippedActions, a.Name)
	case !p.ofWorkflow:
	case skips && p.placeholder:
		p.spec.MayNotRun = true
	case skips && f.reached != expr.False:
		p.addMissing(a, isCertain)
	case isCertain:
		return errors.New(a.Refusal())
	}
	return nil
}

func (p *pinner) addMissing(a workflow.HostedAction, isCertain bool) {
	p.spec.MissingActions = withName(p.spec.MissingActions, a.Name)
	if isCertain {
		p.hostedUse.certain = cmp.Or(p.hostedUse.certain, a.Reason())
	}
	if isCertain && a.Role == workflow.Essential {
		p.spec.EndsEarly = cmp.Or(p.spec.EndsEarly, a.Reason())
	}
}

// finishHosted leaves the whole job to the forge if its steps only prepare a hosted action.
func (p *pinner) finishHosted() {
	if !p.hostedUse.tests {
		p.spec.NotRun = cmp.Or(p.spec.NotRun, p.hostedUse.certain)
	}
}

func withName(names []string, name string) []string {
	if slices.Contains(names, name) {
		return names
	}
	return append(slices.Clip(names), name)
}
