package agent

import (
	"encoding/json"
	"strconv"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
)

const forgeGitLab = "gitlab"

// gitlabEvent holds the fields that narwhal uses from GitLab's push, tag and merge request events.
type gitlabEvent struct {
	Project struct {
		Path string `json:"path_with_namespace"`
		URL  string `json:"git_http_url"`
	} `json:"project"`
	User struct {
		Username string `json:"username"`
	} `json:"user"`

	// Push and tag events.
	Ref      string         `json:"ref"`
	Before   string         `json:"before"`
	After    string         `json:"after"`
	Checkout string         `json:"checkout_sha"` // the commit's SHA, even for an annotated tag
	Username string         `json:"user_username"`
	Commits  []gitlabCommit `json:"commits"`

	// Merge request events.
	Merge struct {
		ID      int          `json:"iid"`
		Title   string       `json:"title"`
		Action  string       `json:"action"`
		Target  string       `json:"target_branch"`
		Source  string       `json:"source_branch"`
		From    int64        `json:"source_project_id"` // 0 if the project was deleted
		Into    int64        `json:"target_project_id"`
		Changed string       `json:"oldrev"` // the previous head; set only if the head changed
		Head    gitlabCommit `json:"last_commit"`
	} `json:"object_attributes"`
	Changes struct {
		Target      gitlabChange `json:"target_branch"`
		MergeStatus gitlabChange `json:"merge_status"`
	} `json:"changes"`
}

// gitlabChange is an attribute that an update changed. It is zero if the attribute did not change.
type gitlabChange struct {
	Current string `json:"current"`
}

type gitlabCommit struct {
	ID      string `json:"id"`
	Message string `json:"message"`
	Author  struct {
		Name string `json:"name"`
	} `json:"author"`
}

// projectName returns the project named in a payload.
func projectName(text []byte) string {
	var e struct {
		Project struct {
			Path string `json:"path_with_namespace"`
		} `json:"project"`
	}
	if json.Unmarshal(text, &e) != nil {
		return ""
	}
	return e.Project.Path
}

// systemHookKind returns the event type of a system hook. All system hooks have the same event header.
func systemHookKind(text []byte) (string, error) {
	var e struct {
		Kind string `json:"object_kind"`
		Name string `json:"event_name"`
	}
	err := json.Unmarshal(text, &e)
	return firstNonEmpty(e.Kind, e.Name), err
}

func parseGitLab(kind string, text []byte) (parsedEvent, error) {
	if kind == "System Hook" {
		var err error
		if kind, err = systemHookKind(text); err != nil {
			return parsedEvent{}, err
		}
	}
	switch kind {
	case "Push Hook", "Tag Push Hook", "push", "tag_push":
	case "Merge Request Hook", "merge_request":
		return parseGitLabActivity(activity.PullRequest, text)
	case "Release Hook":
		return parseGitLabActivity(activity.Release, text)
	case "Note Hook":
		return parseGitLabActivity(activity.IssueComment, text)
	case "Issue Hook":
		return parseGitLabActivity(activity.Issues, text)
	case "repository_update":
		return parsedEvent{ignored: "repository update events do not start builds; enable the hook's push and tag push events"}, nil
	default:
		return parsedEvent{ignored: "events of type " + oneLine(kind, 40) + " do not start builds"}, nil
	}
	var e gitlabEvent
	if err := json.Unmarshal(text, &e); err != nil {
		return parsedEvent{}, err
	}
	return e.push(), nil
}

func (e *gitlabEvent) push() parsedEvent {
	if nonZeroSHA(e.After) == "" {
		return refDeleted(e.Project.Path, e.Ref, e.Before)
	}
	c := fsm.Commit{
		Repo: e.Project.Path, CloneURL: e.Project.URL, SHA: firstNonEmpty(e.Checkout, e.After), Ref: e.Ref,
		Before: nonZeroSHA(e.Before), Previous: validSHA(e.Before), Pusher: author(e.Username),
	}
	for _, commit := range e.Commits { // GitLab sends the newest 20
		if commit.ID == c.SHA {
			c.Message, c.Author = oneLine(commit.Message, maxMessage), author(commit.Author.Name, e.Username)
		}
	}
	return refPushed(c)
}

// retargeted reports whether an update changed the merge request's target branch. GitLab resets
// the merge status after such a change, and then lists only that reset under "changes".
func (e *gitlabEvent) retargeted() bool {
	status := e.Changes.MergeStatus.Current
	return e.Changes.Target.Current != "" || status == "unchecked" || status == "cannot_be_merged_recheck"
}

// mergeRequest returns a merge request's head commit. It is fetched from refs/merge-requests in the target project,
// so opening a merge request can't point narwhal at another project.
func (e *gitlabEvent) mergeRequest() fsm.Commit {
	m := &e.Merge
	return fsm.Commit{
		Repo: e.Project.Path, CloneURL: e.Project.URL, SHA: m.Head.ID, Event: fsm.EventPullRequest,
		Ref: "refs/merge-requests/" + strconv.Itoa(m.ID) + "/head", PullRequest: m.ID, Base: m.Target,
		Message: oneLine(m.Title, maxMessage), Author: author(m.Head.Author.Name, e.User.Username),
		Previous: validSHA(m.Changed), Reopened: m.Action == "reopen", SourceBranch: sourceBranch(m.Source),
		Pusher: author(e.User.Username),
		// A deleted source project also counts as a fork.
		Fork: m.From != m.Into || m.Into == 0,
	}
}
