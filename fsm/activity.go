package fsm

// This file admits the builds of activities; see package activity. Apply cannot read a commit's files, so plans report
// what the files ask for, and an event that none of them lists starts no build. A release that arrives before any file was
// read is the exception.
//
// Such a build is never a push: it moves no head, and replaces no build, status or result of a push or a pull request.

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// unknownSHA is the provisional commit of a release in a repository of which no commit is known. A checkout rejects
// one that has only zeros before it looks up the ref.
const unknownSHA = "0000000000000000000000000000000000000001"

// subscribed holds the subscriptions of a repository's default branch.
type subscribed struct {
	List  activity.Subscriptions `json:"list,omitempty"`
	Build BuildID                `json:"build"` // the build that has read them
	SHA   string                 `json:"sha"`   // its commit
}

// StatusEvent returns the event in the name of the build's commit status.
func (c Commit) StatusEvent() Event {
	if c.isPullRequestActivity() {
		return c.Event + "_activity"
	}
	return c.Event
}

func (c *Commit) isPullRequestActivity() bool {
	return c.Activity != nil && c.Event == EventPullRequest
}

// followsRef reports whether c stands for the commit that its ref points to when the build is planned.
func (c *Commit) followsRef() bool {
	return c.Event == EventSchedule || c.Activity != nil && c.Event != EventPullRequest
}

// sendsStatus reports whether a build of c may set commit statuses. Only the activities of an open pull request are
// about its commit.
func (c *Commit) sendsStatus() bool {
	return c.Activity == nil || c.Event == EventPullRequest && c.Action != activity.Closed && !c.Activity.Closed
}

// yieldsTo reports whether b must not cancel jobs of other, because it runs only a part of what other may run, or follows
// an earlier event.
func (b *Build) yieldsTo(other *Build) bool {
	runsPart := b.Commit.Activity != nil && other.Commit.Activity == nil
	return runsPart || b.followsEarlierEvent(other)
}

// followsUnprotected reports whether c is for the end of a workflow in a build that was not protected. That build's
// author has chosen the workflow's name and result.
func (c *Commit) followsUnprotected() bool {
	return c.Activity != nil && c.Activity.Run != nil && !c.Activity.Run.Protected
}

// whyLowered returns why an activity has a lower trust level than its ref, or "".
func (c *Commit) whyLowered() string {
	switch a := c.Activity; {
	case a == nil || c.Event == EventPullRequest:
	case c.followsUnprotected() && c.fromFork():
		return fmt.Sprintf("this build follows build %d, which had the trust level fork", a.Run.Build)
	case c.followsUnprotected():
		return fmt.Sprintf("this build follows build %d, which was not protected", a.Run.Build)
	case c.fromFork():
		return cmp.Or(a.Unconfirmed, "the event is from a user without write access")
	}
	return ""
}

// CheckActivity returns an error that wraps activity.ErrIgnored if the leader need not propose an activity. c must be
// a result of Resolved. An archived build of a pull request or a tag may have a subscription, so Apply decides on those.
func (s *State) CheckActivity(c *Commit) error {
	r, ok := s.Repo(c.Repo)
	switch {
	case s.version < stateversion.Outcomes:
		return activity.ErrOldCluster
	case !ok:
		return c.notSubscribed()
	case c.Ref == "" && !c.matches(r.subscriptions()):
		return begin(s, s.index).whyIgnored(r, c)
	}
	return nil
}

// SentByApp reports whether the token of a job has caused the event of c: the sender is the GitHub App of c's forge, or
// the plan has found that out. Such an event starts no workflow, because that could repeat without end.
func (s *State) SentByApp(c *Commit) bool {
	forge, _, ok := s.ConnectedForge(c.CloneURL)
	return c.SentByJob || ok && forge.Connection.AppID != 0 && c.Pusher == forge.Connection.Account+"[bot]"
}

func (r *Repo) subscriptions() activity.Subscriptions {
	if r.Subscribed == nil {
		return nil
	}
	return r.Subscribed.List
}

func (c *Commit) matches(list activity.Subscriptions) bool {
	branch := c.Base
	if run := c.Activity.Run; run != nil {
		branch = run.Branch
	}
	return list.Match(string(c.Event), c.Action, c.Activity.Subjects, branch)
}

func (c *Commit) notSubscribed() error {
	return fmt.Errorf("%w: no file of the default branch asks for this %s (%s)", activity.ErrIgnored, c.Event, c.Action)
}

// whyIgnored returns the error for an activity that no known file of r asks for.
func (tx *txn) whyIgnored(r *Repo, c *Commit) error {
	if tx.hasReadDefaultBranch(r, c) {
		return c.notSubscribed()
	}
	return fmt.Errorf("%w: no file is known to ask for this %s (%s), because no push of the default branch has been "+
		"built; `narwhal start %s` reads its files", activity.ErrIgnored, c.Event, c.Action, r.Name)
}

// hasReadDefaultBranch reports whether the subscriptions of r are known. c is a commit of r.
func (tx *txn) hasReadDefaultBranch(r *Repo, c *Commit) bool {
	head := *c
	head.Ref = tx.defaultRef(r.Name)
	return tx.version < stateversion.SafeDefaults || r.Subscribed != nil || len(tx.branchOf(&head).Plans) > 0
}

// admitActivity completes the commit of a new activity, or returns why it starts no build. It does nothing for a retry,
// for the upload of `narwhal run`, or for another build. The commit of a ref is provisional until the plan job has asked the remote.
func (tx *txn) admitActivity(add *AddBuild) error {
	c := &add.Commit
	if c.Activity == nil || add.RetryOf != 0 || c.Bundle != "" {
		return nil
	}
	r, ok := tx.repos.Get(nameKey(c.Repo))
	if !ok || tx.version < stateversion.Outcomes || c.CloneURL != r.CloneURL {
		return c.notSubscribed()
	}
	if c.RepoUnconfirmed {
		return fmt.Errorf("%w: the webhook does not have the ID of the linked repository", activity.ErrIgnored)
	}
	if c.closesPullRequest() && tx.version >= stateversion.SafeDefaults {
		tx.markRefGone(*c)
	}

	tx.inferRelease(c)
	push := tx.subscriberOf(c)
	if valid := tx.pushWithCleanup(c); valid != nil {
		push = valid
		c.Activity = new(*c.Activity)
		c.Activity.Head = c.SHA
		c.SHA = valid.Commit.SHA
	}

	isUnread := push == nil || push.Jobs == 1 && !push.Status.Terminal()
	switch {
	case push != nil && c.matches(push.Subscriptions):
		c.SHA = cmp.Or(c.SHA, push.Commit.SHA)
	case c.Event == activity.Release && isUnread && !tx.hasReadDefaultBranch(r, c): // its plan decides
	case !c.matches(r.subscriptions()):
		return tx.whyIgnored(r, c)
	}
	if push != nil {
		if err := tx.inferLabels(c, slices.Concat(push.Subscriptions, r.subscriptions())); err != nil {
			return err
		}
	}
	c.Ref = cmp.Or(c.Ref, tx.defaultRef(c.Repo))
	if head, ok := tx.heads.Get(nameKey(c.Repo, c.Ref)); ok {
		c.SHA = cmp.Or(c.SHA, head.SHA)
	}
	if r.Subscribed != nil {
		c.SHA = cmp.Or(c.SHA, r.Subscribed.SHA)
	}
	c.SHA = cmp.Or(c.SHA, unknownSHA)
	return tx.admitSender(c)
}

// subscriberOf returns the push whose subscriptions apply to the ref of c, or nil. Until the head of a pull request has a
// plan, an earlier push stands in for it.
func (tx *txn) subscriberOf(c *Commit) *Build {
	pushes := tx.pushesOf(c)
	head := pushes.current()
	if tx.version < stateversion.SafeDefaults || c.Event != EventPullRequest || head == nil || head.Status.Terminal() {
		return head
	}

	if i := slices.IndexFunc(pushes, func(b *Build) bool { return b.RefState == RefCurrent && b.Jobs > 1 }); i >= 0 {
		return pushes[i]
	}
	return head
}

// defaultRef is State.DefaultRef for use during Apply.
func (tx *txn) defaultRef(repo string) string {
	return defaultRef(tx.policy(), tx.heads.Root(), repo)
}

// classifyActivity decides when the forge gets the first status of a new build.
func (tx *txn) classifyActivity(b *Build) {
	if c := &b.Commit; c.Activity != nil {
		b.Unreported = !c.sendsStatus() || c.Forge != "" && b.RetryOf == 0
	}
}

// sourceBuild returns the build whose approval and verification count for b too: the one that b retries, or else the
// pull request's own build of the commit.
func (tx *txn) sourceBuild(c *Commit, retryOf BuildID) (*Build, bool) {
	if retryOf != 0 || !c.isPullRequestActivity() {
		return tx.builds.Get(retryOf.key())
	}
	history := tx.pushesOf(c)
	i := slices.IndexFunc(history, func(b *Build) bool {
		return b.Commit.SHA == c.SHA && b.Commit.CloneURL == c.CloneURL && !b.Commit.Unverified && b.Jobs > 1
	})
	if i < 0 {
		return nil, false
	}
	return history[i], true
}

// recordSubscriptions stores what the files of b ask for, if its plan job has read them all. Those of the default branch
// apply to the repository, and those of a pull request or a tag to that ref.
func (tx *txn) recordSubscriptions(b *Build, o *Outcome) {
	c := &b.Commit
	if tx.version < stateversion.Outcomes || o.Plan == nil && !o.NoPipeline || c.Activity != nil || c.Workflow != "" {
		return
	}
	var list activity.Subscriptions
	if o.Plan != nil {
		list = o.Plan.Subscriptions
	}
	if tx.version >= stateversion.SafeDefaults {
		list = list.WithoutIdleWorkflows()
	}
	own := list.Of(activity.Release)
	if c.Event == EventPullRequest {
		own = list.Of(activity.PullRequest)
	}
	if len(own) > 0 && c.Event != EventPush && b.IsPush() {
		next := *b
		next.Subscriptions = own
		tx.putBuild(&next)
	}
	r, ok := tx.repos.Get(nameKey(c.Repo))
	if !ok || r.Subscribed == nil && len(list) == 0 || r.Subscribed != nil && r.Subscribed.Build > b.ID {
		return
	}
	isHead := b.RefState == RefCurrent && !c.fromFork() && c.Event != EventPullRequest
	if isHead && c.Ref == tx.defaultRef(c.Repo) && c.CloneURL != "" && c.CloneURL == r.CloneURL {
		next := *r
		next.Subscribed = &subscribed{List: list, Build: b.ID, SHA: c.SHA}
		tx.putRepo(&next)
	}
}
