package fsm

// This file finds the changed label of a pull request on older versions of Gitea and Forgejo, whose webhooks have only
// the current labels.

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// inferLabels sets the action and the subjects of c from the labels in the pull request's earlier builds. That is valid
// only if every change of labels has had a build, so list must ask for both actions. The error wraps activity.ErrIgnored
// if no label has changed.
func (tx *txn) inferLabels(c *Commit, list activity.Subscriptions) error {
	if tx.version < stateversion.SafeDefaults || c.Event != EventPullRequest || !c.changesLabels() || len(c.Activity.Subjects) > 0 {
		return nil
	}

	asksFor := func(action string) bool { return list.Match(string(c.Event), action, nil, c.Base) }
	previous, isKnown := tx.labelsBefore(c)
	if !asksFor(activity.Labeled) || !asksFor(activity.Unlabeled) || !isKnown {
		return nil
	}
	if len(c.Labels) >= activity.MaxNames || len(previous) >= activity.MaxNames { // the list may be incomplete
		return nil
	}

	added := without(c.Labels, previous)
	removed := without(previous, c.Labels)
	c.Activity = new(*c.Activity)
	switch {
	case len(added) > 0:
		c.Action = activity.Labeled
		c.Activity.Subjects = added
	case len(removed) > 0:
		c.Action = activity.Unlabeled
		c.Activity.Subjects = removed
	case c.Forge == string(KindGitea) && !c.Unverified: // it also reports that labels were replaced by the same
		return fmt.Errorf("%w: the labels of the pull request have not changed", activity.ErrIgnored)
	}
	return nil
}

func (c *Commit) changesLabels() bool {
	return c.Action == activity.Labeled || c.Action == activity.Unlabeled
}

// labelsBefore returns the labels that the pull request had before the change that c reports. The webhooks of other
// actions can already have the new ones, as when a pull request is opened with labels.
func (tx *txn) labelsBefore(c *Commit) (labels []string, isKnown bool) {
	it := tx.builds.Root().ReverseIterator()
	for _, b, ok := it.Previous(); ok; _, b, ok = it.Previous() {
		own := &b.Commit
		if own.Event != EventPullRequest || !sameRef(c, own) || own.Action == "" || b.RetryOf != 0 || own.Unverified {
			continue
		}

		differs := len(without(own.Labels, c.Labels))+len(without(c.Labels, own.Labels)) > 0
		switch {
		case differs || own.changesLabels():
			return own.Labels, true
		case own.Action == activity.Opened:
			return nil, true
		}
	}
	return nil, false
}

// without returns the names that are not in other.
func without(names, other []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(other, name) })
}
