package lint

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/actions/allowlist"
	"github.com/codepr/narwhal/internal/workflow/dockerinputs"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/plan"
	"github.com/codepr/narwhal/internal/workflow/runson"
	"github.com/codepr/narwhal/pipeline"
)

// Settings holds the valid values of a repository's settings, by name. If it is nil, the defaults apply.
type Settings map[string]string

// rules holds the parsed Settings.
type rules struct {
	runners      jobspec.Runners
	runsOn       runson.Rules
	skipped      jobspec.SkipList
	actions      jobspec.ActionSettings
	capabilities []string
}

func (s Settings) parse() (r rules) {
	values := settings.For(fsm.New().Assuming("", s), "")
	r.runners = jobspec.Runners{Labels: []string{s[settings.RunsOn]}, NotRunHere: true, SkipsUnsupported: true}
	r.runsOn, _ = runson.Parse(r.runners.Labels...) // the planner reports the error
	r.skipped = values.SkippedWorkflows()
	r.actions = values.Actions()
	r.capabilities, _ = values.List(settings.Capabilities)
	return r
}

// grants reports whether at least the builds of protected refs have a capability.
func (r *rules) grants(c pipeline.Capability) bool {
	return slices.Contains(r.capabilities, string(c)) || slices.Contains(r.capabilities, string(c)+":"+fsm.ProtectedRefs)
}

// hasRule reports whether a rule says what to do with a label for another operating system.
func (r *rules) hasRule(label string) bool {
	m, _ := r.runsOn.Resolve([]string{label}, false)
	return m.Foreign == ""
}

// withoutSkippedJobs returns a copy of w without the jobs that a rule skips by their names.
func (r *rules) withoutSkippedJobs(w *workflow.Workflow) *workflow.Workflow {
	rest := *w
	rest.Jobs = slices.DeleteFunc(slices.Clone(w.Jobs), func(j workflow.Job) bool {
		return r.runsOn.ForJob(plan.RuleName(w.Path, j.ID)) == runson.Skip
	})
	return &rest
}

// hostedSteps reports the steps that need a service of GitHub.
func (c *checker) hostedSteps(file string, steps []workflow.Step) {
	for i := range steps {
		switch a, ok := workflow.HostedInJob(&steps[i], nil); {
		case !ok:
		case c.runsOn.SkipsAction(a, true):
			c.warnings.add(atStep(file, &steps[i], "uses: "+a.Effect()))
		default:
			c.errs.add(atStep(file, &steps[i], "uses: "+a.Refusal()))
		}
	}
}

// allowedUses reports a step, or a call in the form of one, that allow-actions or action-pins forbids.
func (c *checker) allowedUses(file string, step *workflow.Step) {
	if err := checkUses(&c.actions, file, step.Uses); err != nil {
		c.errs.add(atStep(file, step, fmt.Sprintf("uses: %.100q: %v", step.Uses, err)))
	}
}

// checkUses returns an error if the settings forbid a "uses" in a file. It accepts the actions that narwhal may perform
// itself or leave out.
func checkUses(s *jobspec.ActionSettings, file, text string) error {
	uses, _ := jobspec.ParseUses(text) // an invalid one names nothing
	_, isHosted := workflow.Hosted(text)
	switch {
	case uses.Docker != "":
		return allowlist.CheckImage(s, uses.Docker)
	case uses.Repo == "" || isHosted || jobspec.IsCheckout(text) || dockerinputs.ActionOf(text) != "":
		return nil
	}

	server := allowlist.DefaultServer(s, file)
	uses.Server = cmp.Or(uses.Server, server)
	return allowlist.Check(s, uses, server)
}
