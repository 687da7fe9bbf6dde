package agent

import (
	"encoding/json"
	"strconv"

	"github.com/codepr/narwhal/fsm"
)

const forgeGitLab = "gitlab"

// gitlabEvent is what narwhal reads of GitLab's pushes, tags and merge requests.
type gitlabEvent struct {
	Project struct {
		Path string `json:"path_with_namespace"`
		URL  string `json:"git_http_url"`
	} `json:"project"`
	User struct {
		Username string `json:"username"`
	} `json:"user"`

	// Of pushes and tags.
	Ref      string         `json:"ref"`
	Before   string         `json:"before"`
	After    string         `json:"after"`
	Checkout string         `json:"checkout_sha"` // the commit's, also for an annotated tag
	Username string         `json:"user_username"`
	Commits  []gitlabCommit `json:"commits"`

	// Of merge requests.
	Merge struct {
		ID      int          `json:"iid"`
		Title   string       `json:"title"`
		Action  string       `json:"action"`
		Target  string       `json:"target_branch"`
		From    int64        `json:"source_project_id"` // 0 where it was deleted
		Into    int64        `json:"target_project_id"`
		Changed string       `json:"oldrev"` // the head before; only where it is another one now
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

// namedProject is the project that a payload says it is about.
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

// systemHookKind returns the kind of a system hook's event. These have one header for all kinds.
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
	var convert func(*gitlabEvent) parsedEvent
	switch kind {
	case "Push Hook", "Tag Push Hook", "push", "tag_push":
		convert = (*gitlabEvent).push
	case "Merge Request Hook", "merge_request":
		convert = (*gitlabEvent).mergeRequest
	case "repository_update":
		return parsedEvent{ignored: "repository update events build nothing: enable the hook's push and tag push events"}, nil
	default:
		return parsedEvent{ignored: "events of kind " + oneLine(kind, 40) + " build nothing"}, nil
	}
	var e gitlabEvent
	if err := json.Unmarshal(text, &e); err != nil {
		return parsedEvent{}, err
	}
	return convert(&e), nil
}

func (e *gitlabEvent) push() parsedEvent {
	if nonZeroSHA(e.After) == "" {
		return refDeleted(e.Project.Path, e.Ref, e.Before)
	}
	c := fsm.Commit{
		Repo: e.Project.Path, CloneURL: e.Project.URL, SHA: firstNonEmpty(e.Checkout, e.After), Ref: e.Ref,
		Before: nonZeroSHA(e.Before), Previous: validSHA(e.Before),
	}
	for _, commit := range e.Commits { // the newest 20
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

// mergeRequest builds a merge request's head. It is fetched from the project that it is
// for, which has it under refs/merge-requests: nobody can point narwhal at another one.
func (e *gitlabEvent) mergeRequest() parsedEvent {
	m := &e.Merge
	switch {
	case m.Action == "open" || m.Action == "reopen" || m.Action == "update" && (m.Changed != "" || e.retargeted()):
	case m.Action == "update":
		return parsedEvent{ignored: ignoredEdit}
	default:
		return parsedEvent{ignored: "merge requests that come to " + oneLine(m.Action, 40) + " build nothing"}
	}
	return parsedEvent{commit: fsm.Commit{
		Repo: e.Project.Path, CloneURL: e.Project.URL, SHA: m.Head.ID, Event: fsm.EventPullRequest,
		Ref: "refs/merge-requests/" + strconv.Itoa(m.ID) + "/head", PullRequest: m.ID, Base: m.Target,
		Message: oneLine(m.Title, maxMessage), Author: author(m.Head.Author.Name, e.User.Username),
		Previous: validSHA(m.Changed), Reopened: m.Action == "reopen",
		// A project that has been deleted was a fork, too.
		Fork: m.From != m.Into || m.Into == 0,
	}}
}
