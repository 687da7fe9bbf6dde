package plan

// This file handles a workflow that builds a site in one job, and deploys it to GitHub's Pages in another.

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow"
)

// skipsPagesSetup reports whether the job builds such a site without configure-pages. That action asks the forge for the
// settings of Pages, which only GitHub has.
func (in *instance) skipsPagesSetup() bool {
	if in.input.Work.Workflow.Run.Forge == string(fsm.KindGitHub) || !usesAction(in.job, workflow.ConfigurePages) {
		return false
	}

	deploys := func(j workflow.Job) bool { return j.ID != in.job.ID && usesAction(&j, workflow.DeployPages) }
	return usesAction(in.job, "actions/upload-pages-artifact") && slices.ContainsFunc(in.file.Jobs, deploys)
}

// usesAction reports whether a top-level step of the job uses any version of an action. name is in lower case.
func usesAction(j *workflow.Job, name string) bool {
	return slices.ContainsFunc(j.Steps, func(s workflow.Step) bool { return strings.HasPrefix(strings.ToLower(s.Uses), name+"@") })
}
