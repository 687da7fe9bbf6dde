package event

// This file computes github.event. The payload of a webhook keeps its members, and the facts of the build fill in those
// that it lacks. A build without a webhook has only the latter. unknown.go says which of those are only placeholders.

import (
	"cmp"
	"fmt"
	"path"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/payload"
	"github.com/codepr/narwhal/link"
)

// Warning returns a message if github.event lacks parts of the webhook of c, and otherwise "".
func Warning(c fsm.Commit) string {
	if len(c.Payload) == 0 {
		return ""
	}
	switch _, omitted, err := payload.Unpack(c.Payload); {
	case err != nil:
		return fmt.Sprintf("github.event has only the facts of the commit, because the webhook's payload is invalid: %v", err)
	case omitted != "":
		return "the webhook's payload is too large to store, so github.event lacks " + display.Line(omitted, 100)
	}
	return ""
}

func eventPayload(w *link.Work, run jobspec.Run, r record) expr.Value {
	c := w.Commit
	repo := repositoryObject(w, run)
	var event expr.Value
	switch Name(c) {
	case Push:
		event = pushEvent(w, run, fill(r.sent.Get("head_commit"), commitObject(c, run)))
	case PullRequest:
		event = pullRequestEvent(w, run, repo, cmp.Or(c.Action, guessAction(c)))
	case MergeGroup:
		event = texts("action", checksRequested).With("merge_group", texts(
			"head_sha", c.SHA, "head_ref", c.Ref, "base_sha", baseSHA(w, run), "base_ref", "refs/heads/"+baseBranch(w),
		).With("head_commit", commitObject(c, run)))
	case Schedule:
		event = texts("schedule", c.Cron)
	case Dispatch:
		event = texts("ref", c.Ref).With("inputs", expr.Value{})
	default:
		event = activityEvent(w, run, repo)
	}

	if issue, ok := event.Lookup("issue"); ok && !c.Activity.OnPullRequest && !r.isComplete(c) {
		event = event.With("issue", issue.With("pull_request", expr.Value{})) // a missing member would be unknown
	}
	return fill(r.sent, event.With("repository", repo).With("sender", texts("login", run.Actor)))
}

// fill returns sent with the members of defaults that it lacks, at any depth. A member that is null stays null.
func fill(sent, defaults expr.Value) expr.Value {
	if sent.IsNull() {
		return defaults
	}
	for key, fallback := range defaults.Fields() {
		if member, ok := sent.Lookup(key); !ok {
			sent = sent.With(key, fallback)
		} else if member.Kind() == expr.Object {
			sent = sent.With(key, fill(member, fallback))
		}
	}
	return sent
}

func pushEvent(w *link.Work, run jobspec.Run, head expr.Value) expr.Value {
	c := w.Commit
	event := texts("ref", c.Ref, "before", cmp.Or(w.Build.PreviousCommit, noCommit(c)), "after", c.SHA).
		With("created", expr.Boolean(createsRef(c))).With("deleted", expr.Boolean(false)).
		With("commits", expr.List(head)).With("head_commit", head).With("pusher", texts("name", run.Actor))

	if isSimulated(c) || createsRef(c) {
		return event.With("forced", expr.Boolean(false))
	}
	return event
}

func createsRef(c fsm.Commit) bool { return c.Previous != "" && strings.Trim(c.Previous, "0") == "" }

// isClosed reports whether c is for a pull request that is not open.
func isClosed(c fsm.Commit) bool {
	return c.Action == activity.Closed || c.Activity != nil && c.Activity.Closed
}

func pullRequestEvent(w *link.Work, run jobspec.Run, repo expr.Value, action string) expr.Value {
	c, number := w.Commit, expr.Num(float64(w.Commit.PullRequest))
	state := "open"
	if isClosed(c) {
		state = activity.Closed
	}
	pull := texts("state", state, "title", c.Message).With("number", number).With("body", expr.Value{}).
		With("merged", expr.Boolean(isMerged(c))).With("labels", labelObjects(c.Labels)).
		With("user", texts("login", cmp.Or(c.Author, run.Actor))).
		With("head", texts("ref", headBranch(c), "sha", c.SHA).With("repo", headRepository(w, repo))).
		With("base", texts("ref", baseBranch(w), "sha", baseSHA(w, run)).With("repo", repo))
	if isSimulated(c) {
		pull = pull.With("draft", expr.Boolean(false))
	}
	if isMerged(c) {
		pull = pull.With("merge_commit_sha", expr.Str(c.SHA))
	}
	event := withLabel(texts("action", action), c).With("number", number).With("pull_request", pull)
	if action == activity.Synchronize {
		return event.Merge(texts("before", cmp.Or(c.Previous, w.Build.PreviousCommit, noCommit(c)), "after", c.SHA))
	}
	return event
}

// headRepository returns the repository that a pull request comes from. The name of a fork is not known. Unless the
// forge says more, "fork" is whether that repository is a fork of the build's.
func headRepository(w *link.Work, repo expr.Value) expr.Value {
	if w.FromFork() {
		return texts("full_name", "").With("fork", expr.Boolean(true))
	}
	return fill(repo, expr.Map().With("fork", expr.Boolean(false)))
}

// baseSHA returns the commit that a pull request or a merge group is compared with.
func baseSHA(w *link.Work, run jobspec.Run) string {
	return cmp.Or(w.Merge.Base, w.Commit.Before, run.BaseSHA, noCommit(w.Commit))
}

// noCommit returns the SHA for an unknown commit. git rejects it, but an empty argument would give an empty diff.
func noCommit(c fsm.Commit) string { return strings.Repeat("0", len(c.SHA)) }

// guessAction returns the activity type of a pull request that has no payload.
func guessAction(c fsm.Commit) string {
	switch {
	case c.Reopened:
		return activity.Reopened
	case c.Previous != "":
		return activity.Synchronize
	}
	return activity.Opened
}

func commitObject(c fsm.Commit, run jobspec.Run) expr.Value {
	return texts("id", c.SHA, "message", c.Message, "url", run.ServerURL+"/"+run.Repository+"/commit/"+c.SHA).
		With("author", texts("name", c.Author))
}

func repositoryObject(w *link.Work, run jobspec.Run) expr.Value {
	repo := texts(
		"name", path.Base(run.Repository), "full_name", run.Repository, "default_branch", defaultBranch(w),
		"html_url", run.ServerURL+"/"+run.Repository, "clone_url", cloneURL(run),
	).With("owner", texts("login", owner(run.Repository)))

	if run.IsFork != "" {
		repo = repo.With("fork", expr.Boolean(run.IsFork == "true"))
	}
	if run.Private != "" {
		repo = repo.With("private", expr.Boolean(run.Private == "true"))
	}
	if id, err := strconv.ParseUint(run.RepositoryID, 10, 53); err == nil {
		return repo.With("id", expr.Num(float64(id)))
	}
	return repo
}

// texts returns an object of strings from alternating keys and values.
func texts(pairs ...string) expr.Value {
	fields := make([]expr.Field, len(pairs)/2)
	for i := range fields {
		fields[i] = expr.Field{Key: pairs[2*i], Value: expr.Str(pairs[2*i+1])}
	}
	return expr.Map(fields...)
}
