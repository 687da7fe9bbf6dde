package event

// This file gives the webhooks of Gitea and Forgejo the meaning of GitHub's.

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/workflow/expr"
)

// fromGitea returns a webhook with the members that GitHub's would have. branch is the source of a pull request.
func fromGitea(hook expr.Value, branch string) expr.Value {
	if pull := hook.Get("pull_request"); pull.Kind() == expr.Object {
		hook = hook.With("pull_request", fromGiteaPull(pull, branch))
	}
	hook = withAPILinks(hook)

	if repo := hook.Get("repository"); !repo.Get("template").IsNull() {
		repo = repo.With("is_template", repo.Get("template")).With("visibility", expr.Str(visibilityOf(repo)))
		hook = hook.With("repository", repo)
	}
	return withOldestCommitFirst(withTrimmedMessages(hook))
}

func fromGiteaPull(pull expr.Value, branch string) expr.Value {
	if title := pull.Get("title"); !title.IsNull() && pull.Get("draft").IsNull() { // only newer versions send it
		pull = pull.With("draft", expr.Boolean(isDraftTitle(title.String())))
	}
	if branch != "" { // the webhook does not have a deleted branch there
		pull = pull.With("head", pull.Get("head").With("ref", expr.Str(branch)))
	}
	if before := pull.Get("merge_base"); pull.Get("merged").Truthy() && before.Truthy() { // the base includes the merge
		pull = pull.With("base", pull.Get("base").With("sha", before))
	}

	for _, key := range []string{"head", "base"} {
		side := pull.Get(key)
		if login := side.Get("repo", "owner", "login").String(); login != "" {
			side = side.With("label", expr.Str(login+":"+side.Get("ref").String()))
			pull = pull.With(key, side.With("user", side.Get("repo", "owner")))
		}
	}
	return pull
}

// withAPILinks adds the URLs that scripts use to comment on a pull request or an issue, and to list its commits.
func withAPILinks(hook expr.Value) expr.Value {
	repo := hook.Get("repository", "url").String()
	if repo == "" {
		return hook
	}

	if pull := hook.Get("pull_request"); pull.Kind() == expr.Object {
		number := pull.Get("number").String()
		issue := repo + "/issues/" + number
		links := texts("issue_url", issue, "comments_url", issue+"/comments", "commits_url", repo+"/pulls/"+number+"/commits")
		hook = hook.With("pull_request", fill(pull, links))
	}
	if issue := hook.Get("issue"); issue.Kind() == expr.Object {
		hook = hook.With("issue", fill(issue, texts("comments_url", repo+"/issues/"+issue.Get("number").String()+"/comments")))
	}
	return hook
}

// withOldestCommitFirst returns a push whose last commit is its head.
func withOldestCommitFirst(push expr.Value) expr.Value {
	commits := slices.Clone(push.Get("commits").Items())
	if len(commits) < 2 || commits[0].Get("id").String() != push.Get("head_commit", "id").String() {
		return push
	}

	slices.Reverse(commits)
	return push.With("commits", expr.List(commits...))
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
