package agent

// This file turns the webhooks of releases, comments, issues and pull requests into commits. Each forge's parser fills
// in a forgeActivity with GitHub's names, and the rest is shared.

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
)

// forgeActivity holds the facts of a webhook besides its commit.
type forgeActivity struct {
	activity.Activity
	action   string
	labels   []string
	comment  string
	tag      string // of a release
	draft    bool   // the release is a draft
	mergeSHA string // the commit that a merge has created, if any
	moved    bool   // an edit has changed the pull request's base branch
}

// event returns the event with the commit c, which has the facts that do not depend on the action.
func (a forgeActivity) event(c fsm.Commit) parsedEvent {
	c.Action, c.Labels = a.action, names(a.labels)
	switch {
	case c.Event == fsm.EventPullRequest && (slices.Contains(activity.PushActions, a.action) || a.moved):
		return parsedEvent{commit: c}
	case !activity.Is(c.Event, a.action):
		return parsedEvent{ignored: fmt.Sprintf("the %s action %s does not start a build", c.Event, oneLine(a.action, 40))}
	case strings.HasPrefix(a.comment, activity.CommentMarker):
		return parsedEvent{ignored: "narwhal's own comments do not start builds"}
	case a.draft && a.action != "unpublished":
		return parsedEvent{ignored: "drafts of releases do not start builds"}
	}
	c.Activity, c.Previous = &a.Activity, ""
	a.Subjects, a.Merged = names(a.Subjects), a.Merged && a.action == activity.Closed
	switch {
	case c.Event == activity.Release:
		c.Ref = "refs/tags/" + a.tag
	case c.Event == activity.IssueComment:
		a.Subjects = []string{oneLine(strings.TrimSpace(a.comment), activity.MaxNameLen)}
	case a.Merged:
		a.Head = c.SHA
		c.SHA = cmp.Or(a.mergeSHA, c.SHA)
	}
	return parsedEvent{commit: c}
}

// names returns as many labels as a commit can have, each as one line.
func names(labels []string) (all []string) {
	for _, label := range labels[:min(len(labels), activity.MaxNames)] {
		all = append(all, oneLine(label, activity.MaxNameLen))
	}
	return all
}

// takesActivities reports whether q leads to the cluster. Another program's Queue would build an activity as a commit.
func takesActivities(q Queue) bool {
	switch q.(type) {
	case LeaderQueue, FallbackQueue, LogQueue, *Publisher:
		return true
	}
	return false
}

// activityID returns the ID of the activity in a webhook. Without a delivery ID, equal bodies are one event.
func activityID(delivery string, text []byte) string {
	sum := sha256.Sum256(text)
	return cmp.Or(delivery, hex.EncodeToString(sum[:16]))
}

// hubEvent holds the fields that GitHub, Gitea and Forgejo have in common.
type hubEvent struct {
	Action string    `json:"action"`
	Repo   giteaRepo `json:"repository"`
	Sender giteaUser `json:"sender"`
	Label  *label    `json:"label"`
	Pull   struct {
		Labels   []label `json:"labels"`
		State    string  `json:"state"`
		Merged   bool    `json:"merged"`
		MergeSHA string  `json:"merge_commit_sha"`
	} `json:"pull_request"`
	Issue struct {
		Number int       `json:"number"`
		Labels []label   `json:"labels"`
		Pull   *struct{} `json:"pull_request"`
	} `json:"issue"`
	Comment struct {
		Body string    `json:"body"`
		User giteaUser `json:"user"`
	} `json:"comment"`
	Release struct {
		Tag        string `json:"tag_name"`
		Draft      bool   `json:"draft"`
		Prerelease *bool  `json:"prerelease"`
	} `json:"release"`
	Changes struct { // only newer versions of Gitea name the labels
		Added   []label `json:"added_labels"`
		Removed []label `json:"removed_labels"`
	} `json:"changes"`
}

type label struct {
	Name  string `json:"name"`
	Title string `json:"title"` // GitLab's
}

func labelNames(labels []label) (all []string) {
	for _, l := range labels {
		all = append(all, cmp.Or(l.Name, l.Title))
	}
	return all
}

// labelChange returns the action for a change of labels, and the labels that it is about. A webhook starts one build,
// so added labels take precedence.
func labelChange(added, removed []string) (action string, labels []string) {
	if len(added) == 0 && len(removed) > 0 {
		return activity.Unlabeled, removed
	}
	return activity.Labeled, added
}

// giteaActions maps the actions of Gitea and Forgejo to GitHub's, where they differ.
var giteaActions = map[string]string{
	"synchronized": activity.Synchronize, "label_cleared": activity.Unlabeled, "updated": activity.Edited,
}

func (e *hubEvent) activity() forgeActivity {
	a := forgeActivity{
		action: cmp.Or(giteaActions[e.Action], e.Action), labels: labelNames(slices.Concat(e.Pull.Labels, e.Issue.Labels)),
		comment: e.Comment.Body, tag: e.Release.Tag, draft: e.Release.Draft, mergeSHA: e.Pull.MergeSHA,
	}
	a.Merged, a.Issue, a.OnPullRequest = e.Pull.Merged, e.Issue.Number, e.Issue.Pull != nil
	a.Author, a.Closed = e.Comment.User.displayName(), e.Pull.State == "closed"
	if e.Issue.Number != 0 { // Gitea's comment on a pull request has both
		a.labels = labelNames(e.Issue.Labels)
	}
	if prerelease := e.Release.Prerelease; prerelease != nil {
		a.Stage = activity.Stable
		if *prerelease {
			a.Stage = activity.Prerelease
		}
	}
	if e.Action == "label_updated" {
		a.action, a.Subjects = labelChange(labelNames(e.Changes.Added), labelNames(e.Changes.Removed))
	}
	if e.Label != nil {
		a.Subjects = []string{e.Label.Name}
	}
	lacks := func(name string) bool { return !slices.Contains(a.labels, name) }
	if e.Action == "label_updated" && (len(a.labels) == 0 || e.Label != nil && lacks(e.Label.Name)) {
		a.action = activity.Unlabeled
	}
	return a
}

// parseHubEvent parses a release, a comment or an issue of GitHub, Gitea or Forgejo.
func parseHubEvent(kind string, text []byte) (parsedEvent, error) {
	var e hubEvent
	if err := json.Unmarshal(text, &e); err != nil {
		return parsedEvent{}, err
	}
	return e.activity().event(fsm.Commit{
		Repo: e.Repo.Name, CloneURL: e.Repo.CloneURL, Event: fsm.Event(kind), Pusher: e.Sender.displayName(),
	}), nil
}

// parseHubPullRequest returns the event for c, the head of the pull request in a webhook of GitHub, Gitea or Forgejo.
// moved is true if the webhook reports a new base branch.
func parseHubPullRequest(text []byte, c fsm.Commit, moved bool) (parsedEvent, error) {
	var e hubEvent
	if err := json.Unmarshal(text, &e); err != nil {
		return parsedEvent{}, err
	}
	a := e.activity()
	a.moved = moved && a.action == activity.Edited
	return a.event(c), nil
}

// checkActivity validates the fields of c that depend on the kind of event.
func checkActivity(c fsm.Commit) error {
	a := c.Activity
	switch {
	case a == nil && !slices.Contains(knownEvents, c.Event):
		return cmp.Or(checkSHA(c.SHA), checkRef("ref", c.Ref), invalidField("event", c.Event, "want push, tag, pull_request or manual"))
	case a == nil:
		return cmp.Or(checkSHA(c.SHA), checkRef("ref", c.Ref))
	case !activity.Is(c.Event, c.Action) || c.Event == activity.WorkflowRun || a.Run != nil || a.Writer || c.Unverified || a.ID == "":
		return invalidField("activity", c.Event, "want an event that a forge sends")
	}
	err := cmp.Or(checkNames("subjects", a.Subjects), checkText("activity.id", a.ID, maxDeliveryID),
		checkText("activity.author", a.Author, maxAuthor), checkText("activity.unconfirmed", a.Unconfirmed, 0),
		checkText("activity.stage", a.Stage, len(activity.Prerelease)))
	if a.Head != "" {
		err = cmp.Or(err, checkSHA(a.Head))
	}

	switch {
	case c.Event == fsm.EventPullRequest:
		return cmp.Or(err, checkSHA(c.SHA), checkRef("ref", c.Ref))
	case c.SHA != "" || a.Merged || c.Event != activity.Release && c.Ref != "":
		return invalidField("activity", c.Event, "the cluster finds the commit of this event")
	case c.Event == activity.Release:
		return cmp.Or(err, checkRef("ref", "refs/tags/"+c.Tag()))
	}
	return err
}

func checkNames(field string, all []string) (err error) {
	if len(all) > activity.MaxNames {
		return invalidField(field, len(all), fmt.Sprintf("want at most %d", activity.MaxNames))
	}
	for _, name := range all {
		err = cmp.Or(err, checkText(field, name, activity.MaxNameLen))
	}
	return err
}
