package event

import (
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/workflow/expr"
)

// fromGitLab returns the parts of a GitLab webhook that the facts of its build lack, under GitHub's names.
func fromGitLab(hook expr.Value, c fsm.Commit) expr.Value {
	event, object := expr.Map(), hook.Get("object_attributes")
	switch c.Event {
	case fsm.EventPullRequest:
		return event.With("pull_request", fromMergeRequest(hook, object))
	case activity.Release:
		return event.With("release", fromGitLabObject(hook).With("name", hook.Get("name")))
	case activity.Issues:
		return event.With("issue", fromGitLabIssue(hook, object))
	case activity.IssueComment:
		on := hook.Get("issue")
		if c.Activity.OnPullRequest {
			on = hook.Get("merge_request")
		}
		return event.With("issue", fromGitLabIssue(hook, on)).
			With("comment", expr.Map().With("id", object.Get("id")).With("body", object.Get("note")).With("html_url", object.Get("url")))
	}
	return withTrimmedMessages(fromGitLabPush(hook, c.SHA))
}

// fromGitLabObject returns the texts of a merge request, an issue or a release.
func fromGitLabObject(object expr.Value) expr.Value {
	return expr.Map().With("title", object.Get("title")).With("body", object.Get("description")).With("html_url", object.Get("url"))
}

// fromGitLabIssue returns the members that issues and merge requests have in common.
func fromGitLabIssue(hook, object expr.Value) expr.Value {
	issue := fromGitLabObject(object)
	switch object.Get("state").String() {
	case "opened":
		issue = issue.With("state", expr.Str("open"))
	case "closed", "merged":
		issue = issue.With("state", expr.Str(activity.Closed))
	}

	// The webhook has the name of its sender, but only the ID of the author.
	if id := object.Get("author_id"); !id.IsNull() && id.Equal(hook.Get("user", "id")) {
		issue = issue.With("user", expr.Map().With("login", hook.Get("user", "username")))
	}

	var labels []string
	for _, label := range fill(hook.Get("labels"), object.Get("labels")).Items() {
		labels = append(labels, label.Get("title").String())
	}
	if labels == nil {
		return issue
	}
	return issue.With("labels", labelObjects(labels))
}

// fromGitLabPush returns the commits of a push. head is the build's commit.
func fromGitLabPush(hook expr.Value, head string) expr.Value {
	event := expr.Map()
	var commits []expr.Value
	for _, c := range hook.Get("commits").Items() {
		if commits = append(commits, c); c.Get("id").String() == head {
			event = event.With("head_commit", c)
		}
	}
	if hook.Get("commits").IsNull() {
		return event
	}
	return event.With("commits", expr.List(commits...))
}

func fromMergeRequest(hook, merge expr.Value) expr.Value {
	pull := fromGitLabIssue(hook, merge).
		With("draft", expr.Boolean(merge.Get("draft").Truthy() || merge.Get("work_in_progress").Truthy())).
		With("merged", expr.Boolean(merge.Get("state").String() == "merged" || merge.Get("action").String() == "merge"))

	head := expr.Map()
	if source := merge.Get("source", "path_with_namespace"); !source.IsNull() {
		head = head.With("repo", expr.Map().With("full_name", source))
	}
	if sha := merge.Get("last_commit", "id"); !sha.IsNull() { // after a merge, the build has another commit
		head = head.With("sha", sha)
	}
	return pull.With("head", head)
}
