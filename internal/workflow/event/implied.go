package event

// This file has the activity types for which only GitHub sends a webhook of its own. Other forges report the same change
// in the webhook of another action, so that one starts the workflows for both.

import (
	"cmp"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/link"
)

const (
	created     = "created"
	prereleased = "prereleased"

	readyForReview   = "ready_for_review"
	convertedToDraft = "converted_to_draft"
)

// forgeOf returns the kind of forge that has the repository of w, or "".
func forgeOf(w *link.Work) string {
	if w == nil {
		return ""
	}
	return cmp.Or(w.Commit.Forge, runOf(w, 0, "").Forge)
}

// sentAs returns the action of the webhook in which a forge reports an activity type.
func sentAs(forge, event, action string) string {
	isGitea, isGitLab := forge == string(fsm.KindGitea), forge == string(fsm.KindGitLab)
	isNewRelease := action == created || action == activity.Released || action == prereleased

	switch {
	case event == activity.Release && isNewRelease && (isGitea || isGitLab):
		return activity.Published
	case event == PullRequest && (action == readyForReview || action == convertedToDraft) && isGitea:
		return activity.Edited
	case event == PullRequest && action == activity.Labeled && isGitea: // the changed label follows from the previous event
		return activity.Unlabeled
	case event == PullRequest && action == activity.Unlabeled && isGitea:
		return activity.Labeled
	}
	return action
}

// impliedActions returns the activity types that the webhook of c reports besides c.Action.
func impliedActions(c fsm.Commit) (all []string) {
	if c.Action == activity.Released && c.Forge == string(fsm.KindGitea) { // fsm has inferred it from an edit
		return []string{activity.Edited}
	}

	var candidates []string
	switch sent := recordOf(c).sent; {
	case c.Event != activity.Release:
		candidates = []string{draftChange(sent)}
	case sent.Get("release", "prerelease").Truthy():
		candidates = []string{created, prereleased}
	default:
		candidates = []string{created, activity.Released}
	}

	for _, action := range candidates {
		if action != "" && action != c.Action && sentAs(c.Forge, string(c.Event), action) == c.Action {
			all = append(all, action)
		}
	}
	return all
}
