package agent

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
)

// gitlabActivity holds the fields of GitLab's merge request, issue, note and release events that gitlabEvent lacks.
type gitlabActivity struct {
	Action string  `json:"action"` // of a release
	Tag    string  `json:"tag"`
	Labels []label `json:"labels"`
	Object struct {
		Note      string `json:"note"`
		System    bool   `json:"system"` // GitLab has written the note
		State     string `json:"state"`
		MergeSHA  string `json:"merge_commit_sha"`
		SquashSHA string `json:"squash_commit_sha"`
	} `json:"object_attributes"`
	// A note has one of these, unless it is on a commit or a snippet.
	Issue        *gitlabIssue `json:"issue"`
	MergeRequest *gitlabIssue `json:"merge_request"`
	Changes      struct {
		Labels      struct{ Previous, Current []label } `json:"labels"`
		Draft       *struct{ Current bool }             `json:"draft"`
		Title       *gitlabChange                       `json:"title"`
		Description *gitlabChange                       `json:"description"`
	} `json:"changes"`
}

type gitlabIssue struct {
	ID     int     `json:"iid"`
	Labels []label `json:"labels"`
}

// gitlabActions maps GitLab's actions to GitHub's, except for "create" and "update".
var gitlabActions = map[string]string{
	"open": activity.Opened, "reopen": activity.Reopened, "close": activity.Closed, "merge": activity.Closed, "delete": "deleted",
}

// parseGitLabActivity parses a webhook that stands for one of GitHub's events.
func parseGitLabActivity(event fsm.Event, text []byte) (parsedEvent, error) {
	var e gitlabEvent
	var more gitlabActivity
	if err := cmp.Or(json.Unmarshal(text, &e), json.Unmarshal(text, &more)); err != nil {
		return parsedEvent{}, err
	}
	c := fsm.Commit{Repo: e.Project.Path, CloneURL: e.Project.URL, Event: event, Pusher: author(e.User.Username)}
	action := cmp.Or(e.Merge.Action, more.Action)
	a := forgeActivity{action: cmp.Or(gitlabActions[action], action), labels: labelNames(more.Labels), tag: more.Tag}
	switch kind, _ := activity.KindOf(event); {
	case action == "create", action == "": // before 16.11, a note has no action
		a.action = kind.Default
	case action == "update" && event != fsm.EventPullRequest && event != activity.Issues:
		a.action = activity.Edited
	case action == "update" && e.Merge.Changed != "":
		a.action = activity.Synchronize
	case action == "update" && e.retargeted():
		a.action, a.moved = activity.Edited, true
	case action == "update":
		a.action, a.Subjects = more.update()
	}
	switch on := cmp.Or(more.MergeRequest, more.Issue); {
	case event == fsm.EventPullRequest && e.Merge.Head.ID == "": // its source branch does not exist
		return parsedEvent{ignored: "the merge request has no commit"}, nil
	case event == fsm.EventPullRequest:
		c, a.Merged, a.mergeSHA = e.mergeRequest(), action == "merge", cmp.Or(more.Object.MergeSHA, more.Object.SquashSHA)
		a.Closed = more.Object.State == "closed" || more.Object.State == "merged"
	case event == activity.Issues:
		a.Issue = e.Merge.ID
	case event == activity.Release:
	case on == nil || more.Object.System:
		return parsedEvent{ignored: "only the comments of users on issues and merge requests start builds"}, nil
	default:
		a.Issue, a.OnPullRequest, a.labels, a.comment = on.ID, on == more.MergeRequest, labelNames(on.Labels), more.Object.Note
	}
	return a.event(c), nil
}

// update returns the action for an update of a merge request or an issue. If it has several changes, the first one
// below counts.
func (e *gitlabActivity) update() (action string, labels []string) {
	previous, current := labelNames(e.Changes.Labels.Previous), labelNames(e.Changes.Labels.Current)
	without := func(all, others []string) []string {
		return slices.DeleteFunc(slices.Clone(all), func(name string) bool { return slices.Contains(others, name) })
	}
	switch action, labels = labelChange(without(current, previous), without(previous, current)); {
	case e.Changes.Draft != nil && e.Changes.Draft.Current:
		return "converted_to_draft", nil
	case e.Changes.Draft != nil:
		return "ready_for_review", nil
	case len(labels) > 0:
		return action, labels
	case e.Changes.Title != nil || e.Changes.Description != nil:
		return activity.Edited, nil
	}
	return "update", nil
}
