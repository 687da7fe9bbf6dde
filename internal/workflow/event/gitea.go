package event

// This file gives the webhooks of Gitea and Forgejo the meaning of GitHub's.

import (
	"strings"

	"github.com/codepr/narwhal/internal/workflow/expr"
)

// fromGitea returns a webhook with the members that GitHub's would have.
func fromGitea(hook expr.Value) expr.Value {
	pull := hook.Get("pull_request")
	if title := pull.Get("title"); !title.IsNull() && pull.Get("draft").IsNull() { // only newer versions send it
		hook = hook.With("pull_request", pull.With("draft", expr.Boolean(isDraftTitle(title.String()))))
	}

	if repo := hook.Get("repository"); !repo.Get("template").IsNull() {
		repo = repo.With("is_template", repo.Get("template")).With("visibility", expr.Str(visibilityOf(repo)))
		hook = hook.With("repository", repo)
	}
	return withTrimmedMessages(hook)
}

func visibilityOf(repo expr.Value) string {
	switch {
	case repo.Get("private").Truthy(), repo.Get("internal").Truthy(): // the latter has a private owner
		return "private"
	case repo.Get("owner", "visibility").String() == "limited": // only users who have signed in see it
		return "internal"
	}
	return "public"
}

// isDraftTitle reports whether a title starts with a default value of the forge's WORK_IN_PROGRESS_PREFIXES.
func isDraftTitle(title string) bool {
	title = strings.ToUpper(title)
	return strings.HasPrefix(title, "WIP:") || strings.HasPrefix(title, "[WIP]")
}

// draftChange returns GitHub's action for an edit that has added or removed a title's prefix for drafts, or "". hook is
// a result of fromGitea.
func draftChange(hook expr.Value) string {
	oldTitle := hook.Get("changes", "title", "from")
	isDraft := hook.Get("pull_request", "draft").Truthy()

	switch {
	case oldTitle.IsNull(), isDraftTitle(oldTitle.String()) == isDraft:
		return ""
	case isDraft:
		return convertedToDraft
	}
	return readyForReview
}

// withTrimmedMessages returns a push whose commit messages have no final newline. Only GitHub removes it.
func withTrimmedMessages(push expr.Value) expr.Value {
	trim := func(commit expr.Value) expr.Value {
		if message := commit.Get("message"); !message.IsNull() {
			return commit.With("message", expr.Str(strings.TrimRight(message.String(), "\n")))
		}
		return commit
	}

	if head := push.Get("head_commit"); !head.IsNull() {
		push = push.With("head_commit", trim(head))
	}
	if push.Get("commits").Kind() != expr.Array {
		return push
	}

	var commits []expr.Value
	for _, commit := range push.Get("commits").Items() {
		commits = append(commits, trim(commit))
	}
	return push.With("commits", expr.List(commits...))
}
