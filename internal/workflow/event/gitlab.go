package event

import "github.com/codepr/narwhal/internal/workflow/expr"

// fromGitLab returns the parts of a GitLab webhook that the facts of its build lack, under GitHub's names. head is the
// build's commit.
func fromGitLab(hook expr.Value, head string) expr.Value {
	if merge := hook.Get("object_attributes"); !merge.IsNull() {
		return fromMergeRequest(hook, merge)
	}
	event := expr.Map()
	var commits []expr.Value
	for _, c := range hook.Get("commits").Items() {
		if commits = append(commits, c); c.Get("id").String() == head {
			event = event.With("head_commit", c)
		}
	}
	if commits == nil {
		return event
	}
	return event.With("commits", expr.List(commits...))
}

func fromMergeRequest(hook, merge expr.Value) expr.Value {
	action := "edited" // the target branch has changed
	switch {
	case merge.Get("action").String() == "open":
		action = opened
	case merge.Get("action").String() == "reopen":
		action = reopened
	case merge.Get("oldrev").Truthy():
		action = synchronize
	}
	var labels []expr.Value
	for _, label := range hook.Get("labels").Items() {
		labels = append(labels, expr.Map().With("name", label.Get("title")))
	}
	pull := expr.Map().With("title", merge.Get("title")).With("body", merge.Get("description")).
		With("html_url", merge.Get("url")).With("labels", expr.List(labels...)).
		With("draft", expr.Boolean(merge.Get("draft").Truthy() || merge.Get("work_in_progress").Truthy()))
	if source := merge.Get("source", "path_with_namespace"); !source.IsNull() {
		pull = pull.With("head", expr.Map().With("repo", expr.Map().With("full_name", source)))
	}
	return texts("action", action).With("pull_request", pull)
}
