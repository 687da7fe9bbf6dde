// Package activity describes the events that start a build only if a file asks for them: releases, comments, issues,
// the end of a workflow, and the changes of a pull request that bring no new commit. It uses GitHub's names for all
// forges.
//
// Invariant: Subscriptions.Match never rejects an event that would start a job. It may accept one that starts none.
//
// Start reading at Kinds.
package activity

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// The events.
const (
	PullRequest  = "pull_request"
	Release      = "release"
	IssueComment = "issue_comment"
	Issues       = "issues"
	WorkflowRun  = "workflow_run"
)

// The actions that have rules of their own.
const (
	Opened      = "opened"
	Synchronize = "synchronize"
	Reopened    = "reopened"
	Edited      = "edited"
	Closed      = "closed"
	Labeled     = "labeled"
	Unlabeled   = "unlabeled"
	Completed   = "completed"
	Published   = "published"
	Released    = "released"
)

// The values of Activity.Stage.
const (
	Prerelease = "prerelease"
	Stable     = "stable"
)

// PushActions lists the actions of a pull request that always start a build. They are not activities.
var PushActions = []string{Opened, Synchronize, Reopened}

// Kind describes one event.
type Kind struct {
	Event   string
	Actions []string
	// Default is the action that a pipeline file means if it names only the event. It is empty for a pull request.
	Default string
	// Public is true if a user without write access can cause the event, and it runs the default branch.
	Public bool
}

// Kinds lists the events.
var Kinds = []Kind{
	{Event: PullRequest, Actions: strings.Fields(`opened synchronize reopened assigned auto_merge_disabled
		auto_merge_enabled closed converted_to_draft demilestoned dequeued edited enqueued labeled locked milestoned
		ready_for_review review_request_removed review_requested stacked unassigned unlabeled unlocked`)},
	{Event: Release, Default: Published,
		Actions: strings.Fields("created deleted edited prereleased published released unpublished")},
	{Event: IssueComment, Default: "created", Public: true, Actions: strings.Fields("created deleted edited")},
	{Event: Issues, Default: Opened, Public: true, Actions: strings.Fields(`assigned closed deleted demilestoned edited
		labeled locked milestoned opened pinned reopened transferred typed unassigned unlabeled unlocked unpinned untyped`)},
	{Event: WorkflowRun, Default: Completed, Actions: []string{Completed}},
}

// KindOf looks up an event in Kinds.
func KindOf[S ~string](event S) (Kind, bool) {
	i := slices.IndexFunc(Kinds, func(k Kind) bool { return k.Event == string(event) })
	if i < 0 {
		return Kind{}, false
	}
	return Kinds[i], true
}

// Is reports whether an event with this action is an activity.
func Is[S ~string](event S, action string) bool {
	kind, _ := KindOf(event)
	return slices.Contains(kind.Actions, action) && (event != PullRequest || !slices.Contains(PushActions, action))
}

// PullRequestActions returns the actions that a filter may list to select the build of a pull request's new commit.
// action is empty if there was no webhook.
func PullRequestActions(action string) []string {
	switch action {
	case "":
		return PushActions
	case Edited: // a new base branch changes the merge commit, as new commits do
		return []string{Edited, Synchronize}
	}
	return []string{action}
}

// ErrIgnored is wrapped by the reason why an activity starts no build.
var ErrIgnored = errors.New("the event starts no build")

// ErrOldCluster is the reason while a node of an older release is a member of the cluster.
var ErrOldCluster = fmt.Errorf("%w: upgrade all nodes first", ErrIgnored)

// CommentMarker starts the comments that narwhal writes. They start no build.
const CommentMarker = "<!-- narwhal"

// Limits of the lists of labels and subjects.
const (
	MaxNames   = 50
	MaxNameLen = 200 // bytes
)

// Activity holds the facts of one event that its commit lacks.
type Activity struct {
	// ID identifies the occurrence. A redelivery has the same.
	ID string `json:"id"`
	// Subjects holds the labels that were added or removed, if the forge names them, or the first line of the comment,
	// or the name of the workflow.
	Subjects []string `json:"subjects,omitempty"`
	// Merged is true if the pull request was closed by a merge. The build is then of the resulting commit.
	Merged bool `json:"merged,omitempty"`
	// Head is the last commit of a closed pull request, if the build is of another: it is Merged, or has an invalid file.
	Head string `json:"head,omitempty" since:"12" optional:"true"`
	// Closed is true if the pull request is not open, whichever the action is.
	Closed bool `json:"closed,omitempty"`
	// Stage says whether a release is a pre-release. It is empty if that is unknown.
	Stage string `json:"stage,omitempty" since:"12" optional:"true"`

	Issue         int  `json:"issue,omitempty"`           // number of the issue, or of the pull request with the comment
	OnPullRequest bool `json:"on_pull_request,omitempty"` // Issue is a pull request
	// Author is the login of the comment's author, who may not be the sender of the event.
	Author string `json:"author,omitempty"`
	// Writer is true if the forge has confirmed that the sender and Author have write access. Only the leader sets it.
	Writer bool `json:"writer,omitempty"`
	// Unconfirmed says why the forge has confirmed neither that nor the opposite.
	Unconfirmed string `json:"unconfirmed,omitempty"`

	Run *Run `json:"run,omitempty"` // set for WorkflowRun
}

// Subject returns the first of a.Subjects, or "". a may be nil.
func (a *Activity) Subject() string {
	if a == nil || len(a.Subjects) == 0 {
		return ""
	}
	return a.Subjects[0]
}

// The values of Run.Conclusion.
const (
	Success  = "success"
	Failure  = "failure"
	Canceled = "cancelled" //nolint:misspell // GitHub's spelling
)

// Run describes the jobs of one workflow or pipeline in a build, after they have ended.
type Run struct {
	Build       uint64 `json:"build"`
	Path        string `json:"path,omitempty"` // empty for a pipeline file
	Conclusion  string `json:"conclusion"`
	Event       string `json:"event"`
	SHA         string `json:"sha"`
	Branch      string `json:"branch,omitempty"` // the branch or tag, or the branch that a pull request comes from
	PullRequest int    `json:"pull_request,omitempty"`
	Base        string `json:"base,omitempty"`
	// Ref is the build's ref. PushedAt is the build of the push that moved it to SHA, or 0 if that is unknown.
	Ref      string `json:"ref,omitempty"`
	PushedAt uint64 `json:"pushed_at,omitempty"`
	// Protected is true if the build had the trust level protected.
	Protected bool `json:"protected,omitempty"`
	// Chain names the workflows that have led to the event, the first one first. It ends with this run's.
	Chain []string `json:"chain"`
	// EarlierRefs has the refs of the runs before this one in Chain.
	EarlierRefs []string `json:"earlier_refs,omitempty" since:"12" optional:"true"`

	// ID, Number and Attempt are those of a workflow's run. They are 0 for a pipeline file.
	ID      uint64 `json:"id,omitempty" since:"12" optional:"true"`
	Number  uint64 `json:"number,omitempty" since:"12" optional:"true"`
	Attempt int    `json:"attempt,omitempty" since:"12" optional:"true"`
	// Title is the run-name, or else the subject of a pushed commit or the title of a pull request. It may be empty.
	Title string `json:"title,omitempty" since:"12" optional:"true"`
	// NotRun names a job that was not run here, if Conclusion is Success only without it.
	NotRun string `json:"not_run,omitempty" since:"12" optional:"true"`
}
