package event

// This file has the parts of matching and of github.event that are specific to activities; see package activity.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/filter"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// Subscriptions returns the activities that a workflow asks for, as the forge of w sends them. If w is nil, that is GitHub.
func Subscriptions(wf *workflow.Workflow, w *link.Work) (all activity.Subscriptions) {
	forge := forgeOf(w)
	for i := range wf.On {
		on := &wf.On[i]

		var actions []string
		for _, action := range typesOf(on) {
			for _, sent := range []string{action, sentAs(forge, on.Name, action)} {
				if activity.Is(on.Name, sent) && !slices.Contains(actions, sent) {
					actions = append(actions, sent)
				}
			}
		}

		if len(actions) > 0 {
			all = append(all, activity.Subscription{
				Event: on.Name, Actions: actions,
				Subjects: activity.Prefixes(on.Filters["workflows"]), Branches: activity.Prefixes(on.Filters["branches"]),
			})
		}
	}
	return all
}

// typesOf returns the activity types that start a workflow for an entry of its "on".
func typesOf(on *workflow.Event) []string {
	kind, _ := activity.KindOf(on.Name)
	switch types, filtered := on.Filters["types"]; {
	case filtered:
		return types
	case on.Name == PullRequest:
		return activity.PushActions
	case on.Name == MergeGroup:
		return []string{checksRequested}
	}
	return kind.Actions
}

// runMismatch returns why "workflows" excludes the build, or "". Names such as "C++" are no valid patterns, so an equal
// name matches too.
func runMismatch(on *workflow.Event, c fsm.Commit) string {
	if on.Name != activity.WorkflowRun {
		return ""
	}
	names, name := on.Filters["workflows"], c.Activity.Subject()
	if patterns, err := filter.Compile(names); slices.Contains(names, name) || err == nil && patterns.Match(name) {
		return ""
	}
	return fmt.Sprintf("on.%s.workflows does not list %.100q", on.Name, name)
}

// isMerged reports whether c is the commit that the merge of a pull request has created.
func isMerged(c fsm.Commit) bool { return c.Activity != nil && c.Activity.Merged }

// activityEvent returns the members of github.event that follow from the facts of an activity without a commit.
func activityEvent(w *link.Work, run jobspec.Run, repo expr.Value) expr.Value {
	c, a := w.Commit, w.Commit.Activity
	event := withLabel(texts("action", c.Action), c)
	switch {
	case c.Event == activity.Release:
		return event.With("release", texts("tag_name", c.Tag(), "name", c.Tag()).
			With("draft", expr.Boolean(c.Action == "unpublished"))) // no other action of a draft starts a build
	case a.Run != nil:
		url := fmt.Sprintf("%s/repos/%s/actions/runs/%d", run.APIURL, run.Repository, cmp.Or(a.Run.ID, a.Run.Build))
		ended := runObject(w, repo).Merge(texts("url", url, "jobs_url", url+"/jobs", "artifacts_url", url+"/artifacts"))
		file := texts("name", a.Subject(), "path", a.Run.Path).With("id", ended.Get("workflow_id"))
		return event.With("workflow_run", ended).With("workflow", file)
	}
	issue := expr.Map().With("number", expr.Num(float64(a.Issue))).With("labels", labelObjects(c.Labels))
	if a.OnPullRequest {
		issue = issue.With("pull_request", texts("url", fmt.Sprintf("%s/repos/%s/pulls/%d", run.APIURL, run.Repository, a.Issue)))
	}
	if event = event.With("issue", issue); c.Event == activity.IssueComment {
		return event.With("comment", commentObject(c, run))
	}
	return event
}

// commentObject returns github.event.comment. Only GitHub sends the author's association, so write access stands for it.
func commentObject(c fsm.Commit, run jobspec.Run) expr.Value {
	a := c.Activity
	author := cmp.Or(a.Author, c.Pusher)
	comment := texts("body", a.Subject()).With("user", texts("login", author))

	association := "COLLABORATOR"
	switch {
	case a.Unconfirmed != "":
		return comment
	case !a.Writer:
		association = "NONE"
	case strings.EqualFold(author, owner(run.Repository)):
		association = "OWNER"
	}
	return comment.With("author_association", expr.Str(association))
}

// runObject returns github.event.workflow_run.
func runObject(w *link.Work, repo expr.Value) expr.Value {
	a := w.Commit.Activity
	run := a.Run
	var pulls []expr.Value
	if run.PullRequest != 0 {
		pulls = append(pulls, expr.Map().With("number", expr.Num(float64(run.PullRequest))).
			With("head", texts("ref", run.Branch, "sha", run.SHA)).With("base", texts("ref", run.Base)))
	}

	head := texts("id", run.SHA).Merge(recordOf(w.Commit).gitCommit)
	return texts("name", a.Subject(), "path", run.Path, "status", activity.Completed, "conclusion", run.Conclusion,
		"event", run.Event, "head_branch", run.Branch, "head_sha", run.SHA).
		With("id", expr.Num(float64(cmp.Or(run.ID, run.Build)))).
		With("workflow_id", expr.Num(float64(jobspec.WorkflowID(cmp.Or(run.Path, pipeline.FileNames()[0]))))).
		With("run_number", expr.Num(float64(cmp.Or(run.Number, run.Build)))).
		With("run_attempt", expr.Num(float64(max(run.Attempt, 1)))).
		With("display_title", expr.Str(cmp.Or(run.Title, a.Subject()))).
		With("head_commit", head).With("actor", texts("login", w.Commit.Pusher)).
		With("pull_requests", expr.List(pulls...)).With("repository", repo).With("head_repository", headRepository(w, repo))
}

// withRunLink adds the page of the run that a workflow_run follows.
func withRunLink(event expr.Value, c fsm.Commit, narwhalURL string) expr.Value {
	if c.Activity == nil || c.Activity.Run == nil || narwhalURL == "" {
		return event
	}

	page := buildURL(narwhalURL, fsm.BuildID(c.Activity.Run.Build))
	return event.With("workflow_run", event.Get("workflow_run").With("html_url", expr.Str(page)))
}

// withLabel adds the label that was added or removed, if the forge has named one.
func withLabel(event expr.Value, c fsm.Commit) expr.Value {
	if name := c.Activity.Subject(); name != "" && (c.Action == activity.Labeled || c.Action == activity.Unlabeled) {
		return event.With("label", texts("name", name))
	}
	return event
}

// namedLabel returns Result.Label. GitHub starts a run for each changed label, but one build has only one run of a workflow.
func namedLabel(wf *workflow.Workflow, c fsm.Commit) string {
	if actionMembers[c.Action] != "label" || c.Activity == nil || len(c.Activity.Subjects) < 2 {
		return ""
	}

	if i := slices.IndexFunc(c.Activity.Subjects, wf.Quotes); i >= 0 {
		return c.Activity.Subjects[i]
	}
	return ""
}

func labelObjects(names []string) expr.Value {
	var labels []expr.Value
	for _, name := range names {
		labels = append(labels, texts("name", name))
	}
	return expr.List(labels...)
}
