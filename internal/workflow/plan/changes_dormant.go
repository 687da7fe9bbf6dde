package plan

// This file handles a workflow with a failed job that a later push has skipped. The branch keeps that failure, but it
// starts the workflow only if the job may have been removed, renamed or disabled.

import (
	"path"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/event"
)

// hasFailure reports whether the branch has a failure of the workflow, which may be dormant.
func (p *planner) hasFailure() bool {
	_, ok := p.input.Work.Pending[p.base.File]
	return ok
}

// changesJobs reports whether changed has the file of w, or that of a workflow which w calls.
func changesJobs(w *workflow.Workflow, changed []string) bool {
	return slices.Contains(changed, w.Path) || slices.ContainsFunc(w.Jobs, func(j workflow.Job) bool {
		return strings.HasPrefix(j.Uses, "./") && slices.Contains(changed, path.Clean(j.Uses))
	})
}

// startsForOtherChanges reports whether the build would start w if other files had changed.
func (p *planner) startsForOtherChanges(w *workflow.Workflow) bool {
	match, err := event.Match(w, p.input.Work, func() ([]string, bool, error) { return nil, false, nil })
	return err == nil && match.Skip == ""
}
