// Package event connects a build to the workflows of its commit. It decides which workflows the build's event starts,
// and computes the github and vars contexts.
//
// Invariant: the event's name, ref and commit come from fsm.Commit. A webhook's payload supplies only github.event, so
// it cannot change what a job may use.
//
// Start reading at Name, then Match and Contexts.
package event

import (
	"cmp"
	"fmt"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// GitHub's names of the events that start a build.
const (
	Push        = "push"
	PullRequest = "pull_request"
	MergeGroup  = "merge_group"
	Schedule    = "schedule"
	Dispatch    = "workflow_dispatch"
)

// Name returns the event that workflows see in a build of c.
//
// A manual build that names neither a workflow nor an event counts as a push of its ref. If its commit was uploaded, it
// counts as a pull request instead, so that local changes start no workflow that deploys a branch.
func Name(c fsm.Commit) string {
	switch event := cmp.Or(c.WhenEvent, c.Event); {
	case event == fsm.EventManual && c.Workflow != "":
		return Dispatch
	case c.Activity != nil:
		return string(c.Event)
	case event == fsm.EventSchedule:
		return Schedule
	case c.Event == fsm.EventPullRequest && c.InMergeQueue():
		return MergeGroup
	case event == fsm.EventPullRequest, event == fsm.EventManual && c.Bundle != "" && c.Tag() == "":
		return PullRequest
	}
	return Push
}

// Merges reports whether workflows run on the result of merging c into its base branch. The commit of a merge queue is
// such a result already, and an upload has no remote with the base branch. A closed pull request is not merged again.
func Merges(c fsm.Commit) bool {
	return c.Event == fsm.EventPullRequest && !c.InMergeQueue() && c.Base != "" && c.Bundle == "" && c.Action != activity.Closed
}

// Selects reports whether a build of c can run the workflow file with this path. A build that names a workflow runs no
// other, and a schedule of narwhal.yml runs none.
func Selects(c fsm.Commit, path string) bool {
	if c.Workflow != "" {
		return FileName(c.Workflow) == FileName(path) // all are in one directory
	}
	return c.Event != fsm.EventSchedule
}

// Schedules returns the schedules that a workflow defines in the commit of w. Only the default branch has any.
func Schedules(wf *workflow.Workflow, w *link.Work) (all []pipeline.Schedule) {
	on, branch := wf.Event(Schedule), w.Commit.Branch()
	if on == nil || branch == "" || branch != defaultBranch(w) {
		return nil
	}
	for _, s := range on.Schedules {
		all = append(all, pipeline.Schedule{
			Cron: s.Cron, Timezone: cmp.Or(s.Timezone, "UTC"), Branch: defaultBranch(w), OnDefault: true, Workflow: wf.Path,
		})
	}
	return all
}

func defaultBranch(w *link.Work) string { return cmp.Or(w.DefaultBranch, w.Build.DefaultBranch) }

// baseBranch returns the target of a pull request or a merge group.
func baseBranch(w *link.Work) string { return cmp.Or(w.Commit.Base, defaultBranch(w)) }

// headBranch returns the branch that a pull request comes from, or "" if it is not known.
func headBranch(c fsm.Commit) string { return cmp.Or(c.SourceBranch, c.Branch()) }

// ref returns github.ref. A simulated pull request has the number 0.
func ref(c fsm.Commit) string {
	if isMerged(c) {
		return "refs/heads/" + c.Base
	}
	if Name(c) == PullRequest {
		return fmt.Sprintf("refs/pull/%d/merge", c.PullRequest)
	}
	return c.Ref
}
