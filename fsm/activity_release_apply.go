package fsm

// This file recognises two changes of a release that Gitea and Forgejo report only as an edit: a draft for an existing tag
// is published, or a pre-release becomes stable. The evidence is the earlier builds of the tag. If it is incomplete, the
// event remains an edit, because a wrong guess would deploy a release again.

import (
	"slices"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// maxOvertaking is the number of builds by which the webhook of a release may precede that of its tag.
const maxOvertaking = 50

// inferRelease corrects the action of c if it is such an edit, and the files of its tag ask for the actual action.
func (tx *txn) inferRelease(c *Commit) {
	isEdit := c.Event == activity.Release && c.Action == activity.Edited && c.Forge == string(KindGitea)
	if tx.version < stateversion.SafeDefaults || !isEdit || c.Unverified {
		return
	}

	pushes := tx.pushesOf(c)
	if len(pushes) != 1 || !pushes[0].Commit.createsRef() { // the tag may be older than the records
		return
	}
	tag := pushes[0]
	earlier, isComplete := tx.releasesSince(tag)
	if !isComplete {
		return
	}

	// If the tag's files do not ask for it, the release may have been published without a build.
	asksFor := func(action string) bool { return tag.Subscriptions.Match(activity.Release, action, nil, "") }
	own := slices.DeleteFunc(slices.Clone(earlier), func(b *Build) bool { return !sameRef(c, &b.Commit) })
	hasNewerTag := slices.ContainsFunc(earlier, func(b *Build) bool {
		other := tx.pushesOf(&b.Commit).head()
		return other != nil && other.ID > tag.ID
	})

	switch {
	case len(own) == 0 && !hasNewerTag && asksFor(activity.Published):
		c.Action = activity.Published
	case c.Activity.Stage == activity.Stable && isPrerelease(own) && asksFor(activity.Released):
		c.Action = activity.Released
	}
}

// releasesSince returns the builds for the releases of a repository, from shortly before the push of a tag. isComplete is
// false if a build in that range has left the state.
func (tx *txn) releasesSince(tag *Build) (releases []*Build, isComplete bool) {
	first := max(tag.ID, maxOvertaking+1) - maxOvertaking
	for id := first; id < tx.nextBuild; id++ {
		b, ok := tx.builds.Get(id.key())
		if !ok {
			return nil, false
		}

		if b.Commit.Event == activity.Release && b.Commit.Activity != nil && b.Commit.Repo == tag.Commit.Repo {
			releases = append(releases, b)
		}
	}
	return releases, true
}

// isPrerelease reports whether a release with these builds has never been stable.
func isPrerelease(builds []*Build) bool {
	mayBeStable := func(b *Build) bool { return b.Commit.Activity.Stage != activity.Prerelease }
	return len(builds) > 0 && !slices.ContainsFunc(builds, mayBeStable)
}
