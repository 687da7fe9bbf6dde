package fsm

// This file finds the changed label of a pull request on older versions of Gitea and Forgejo, whose webhooks have only
// the current labels.

import (
	"slices"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// inferLabels sets the action and the subjects of c from the labels in the pull request's previous build. That is valid
// only if every change of labels has had a build, so list must ask for both actions.
func (tx *txn) inferLabels(c *Commit, list activity.Subscriptions) {
	changesLabels := c.Action == activity.Labeled || c.Action == activity.Unlabeled
	if tx.version < stateversion.SafeDefaults || c.Event != EventPullRequest || !changesLabels || len(c.Activity.Subjects) > 0 {
		return
	}

	asksFor := func(action string) bool { return list.Match(string(c.Event), action, nil, c.Base) }
	previous := tx.previousEvent(c)
	if !asksFor(activity.Labeled) || !asksFor(activity.Unlabeled) || previous == nil {
		return
	}
	if len(c.Labels) >= activity.MaxNames || len(previous.Labels) >= activity.MaxNames { // the list may be incomplete
		return
	}

	added := without(c.Labels, previous.Labels)
	removed := without(previous.Labels, c.Labels)
	c.Activity = new(*c.Activity)
	switch {
	case len(added) > 0:
		c.Action = activity.Labeled
		c.Activity.Subjects = added
	case len(removed) > 0:
		c.Action = activity.Unlabeled
		c.Activity.Subjects = removed
	}
}

// previousEvent returns the commit of the last webhook that has started a build of c's pull request, or nil.
func (tx *txn) previousEvent(c *Commit) *Commit {
	it := tx.builds.Root().ReverseIterator()
	for _, b, ok := it.Previous(); ok; _, b, ok = it.Previous() {
		own := &b.Commit
		if own.Event == EventPullRequest && sameRef(c, own) && own.Action != "" && b.RetryOf == 0 && !own.Unverified {
			return own
		}
	}
	return nil
}

// without returns the names that are not in other.
func without(names, other []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(other, name) })
}
