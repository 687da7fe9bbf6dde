package fsm

// This file records whether git has confirmed the ref and the event of a build. Webhooks, API requests and broker
// messages can claim any ref and event, so restrictions and trust levels rely only on this record.

import (
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// Verification is the result of looking up a build's commit on the remote of its repository. It is empty if there was
// no lookup.
type Verification string

// The results.
const (
	// Verified means that the commit is the ref's commit or, except for a tag, in its first-parent history. The commit
	// of a pull request is also on a branch of the repository.
	Verified Verification = "verified"
	// OnBranch means that the commit of a pull request is on a branch of the repository, but not on the pull request's
	// ref. A forge may update that ref late, or not publish it.
	OnBranch Verification = "on_branch"
	// NotOnRef means that the remote confirms neither.
	NotOnRef Verification = "not_on_ref"
	// RemoteFailed means that the remote did not respond.
	RemoteFailed Verification = "remote_failed"
)

// RefVerification is a plan job's report about the commit of its build.
type RefVerification struct {
	Result Verification `json:"result"`
	Head   string       `json:"head,omitempty"` // the commit that the ref points to

	// DefaultBranch is the branch that the remote's HEAD points to, if the leader has asked for it.
	DefaultBranch string `json:"default_branch,omitempty" since:"12" optional:"true"`
	// OnBase is true if the commit of a merged pull request is in the first-parent history of its base branch.
	OnBase bool `json:"on_base,omitempty" since:"12" optional:"true"`
}

// TrustedEvent returns the event that restrictions use for the build. It is EventManual if a user started the build,
// or if git does not confirm the event that the request claimed.
func (b *Build) TrustedEvent() Event {
	if b.CountsAsManual {
		return EventManual
	}
	return b.Commit.Event
}

// eventMatchesRef reports whether c's event can occur for its kind of ref.
func (c *Commit) eventMatchesRef() bool {
	switch c.Event {
	case EventPush, EventSchedule, activity.IssueComment, activity.Issues, activity.WorkflowRun:
		return c.Branch() != ""
	case EventTag, activity.Release:
		return c.Tag() != ""
	case EventPullRequest:
		return c.Branch() == "" && c.Tag() == "" || strings.HasPrefix(c.Ref, mergeQueuePrefix)
	}
	return c.Branch() != "" || c.Tag() != ""
}

// NeedsVerification reports whether the plan job of b must look up its commit on the remote. For a branch or tag, that
// uses the fetch that the jobs need anyway. Every pull request that is not declared as a fork's is looked up,
// because a forge can let a user without write access open one inside the repository.
func (s *State) NeedsVerification(b *Build) bool {
	c, p := &b.Commit, s.policy()
	switch {
	case s.version < stateversion.Trust, b.Replans: // its jobs have the level of those that it reuses
		return false
	case c.Event != EventPullRequest:
		return p.fromRecordedURL(c)
	case c.fromFork():
		return false
	case s.version >= stateversion.SafeDefaults && c.isMerge() && p.fromRecordedURL(c):
		return true
	case s.version >= stateversion.Outcomes && b.Verification == "": // otherwise it is a retry; see classifyEvent
		return c.CloneURL != ""
	}
	admits := func(l limit) bool { return p.admitsRef(l, c.Repo, c.Ref) && l.admitsEvent(EventPullRequest) }
	claimed := c.Unverified && s.version < stateversion.Outcomes
	return p.fromRecordedURL(c) && (claimed || slices.ContainsFunc(p.limits(c.Repo), admits))
}

// dropClaims removes from an API request what could change the jobs of its build. On a reserved ref, the changed paths
// of a push count from the head that is on record. A manual build has no base for them, and describes no pull request.
func (tx *txn) dropClaims(add *AddBuild) {
	c := &add.Commit
	if tx.version < stateversion.Outcomes || !c.Unverified || add.RetryOf != 0 || c.Event == EventPullRequest {
		return
	}
	pushed, reserved := c.Event == EventPush || c.Event == EventTag, tx.policy().reservesRef(c.Repo, c.Ref)
	if pushed || reserved {
		c.SourceBranch, c.PullRequest = "", 0
		if c.WhenEvent != EventPullRequest { // for that event, the API has set the default branch
			c.Base = ""
		}
	}
	if c.Before == "" || !reserved {
		return
	}
	if !pushed {
		c.Before = ""
		return
	}
	c.Previous, c.Before = c.previous(), ""
	if current := tx.pushesOf(c).current(); current != nil && current.Commit.SHA != c.SHA {
		c.Before = current.Commit.SHA
	}
}

// separateFromPushes gives an API request another key if it names a reserved ref for a pull request or a fork's commit.
// Such a build would otherwise count as a push to that ref, and the real push as its duplicate.
func (tx *txn) separateFromPushes(add *AddBuild) {
	c := &add.Commit
	if tx.version < stateversion.Outcomes || !c.Unverified || !isPush(add.Key, c) {
		return
	}
	isBranchOrTag := c.Branch() != "" || c.Tag() != ""
	if isBranchOrTag && (c.Event == EventPullRequest || c.fromFork()) && tx.policy().reservesRef(c.Repo, c.Ref) {
		add.Key = digest(add.Key, "request")
	}
}

// classifyEvent sets the CountsAsManual of a new build. If the build reuses the plan of reused, it also gets that
// build's Verification, as does the retry of a pull request that was on a branch. reused may be nil.
func (tx *txn) classifyEvent(b, reused *Build) {
	if tx.version < stateversion.Trust {
		return
	}
	old, known := tx.sourceBuild(&b.Commit, b.RetryOf)
	switch {
	case b.Commit.Event == EventManual:
	case b.RetryOf == 0:
		b.CountsAsManual = b.By != "" && (b.Commit.Event == EventSchedule || b.Commit.Activity != nil)
	case !known:
		b.CountsAsManual = true
	default:
		b.CountsAsManual = old.CountsAsManual || !maps.Equal(old.Inputs, b.Inputs)
	}
	if reused == nil || reused.Jobs <= 1 {
		// A merge often deletes the branch. After another lookup, the node would plan the commit as a fork's.
		if b.Commit.Event == EventPullRequest && tx.wasOnBranch(b) && old.Commit.CloneURL == b.Commit.CloneURL {
			b.Verification = old.Verification
		}
		return
	}
	// A new clone URL voids a confirmation, but does not raise the level of a fork's plan.
	if reused.Commit.CloneURL == b.Commit.CloneURL || tx.version >= stateversion.Outcomes && reused.onNoBranch() {
		b.Verification = reused.Verification
		b.OnBase = reused.OnBase
	}
}

// applyVerification stores a plan job's report, if it has one.
func (tx *txn) applyVerification(b *Build, o *Outcome) {
	v := o.Verification
	if v == nil || tx.version < stateversion.Trust {
		return
	}
	next := *b
	next.Verification = v.Result
	if !b.Commit.eventMatchesRef() && (tx.version < stateversion.Outcomes || b.Commit.Event != EventPullRequest) {
		next.Verification = NotOnRef
	} else if !b.Commit.eventMatchesRef() && v.Result == Verified { // a request has named a branch as a pull request
		next.Verification = OnBranch
	}
	if next.onNoBranch() && tx.wasOnBranch(b) {
		next.Verification = OnBranch
	}
	if next.Verification == Verified && b.Commit.Event == EventPush && v.Head != b.Commit.SHA && !tx.wasPushed(b, v.Head) {
		next.CountsAsManual = true
	}
	next.OnBase = v.OnBase && b.Commit.isMerge() && tx.version >= stateversion.SafeDefaults && tx.policy().needsBase(&next, o.Plan)

	tx.protectFirstBranch(&b.Commit, v.DefaultBranch)
	tx.putVerified(b, &next)
}

// protectFirstBranch protects the default branch of a repository that was empty when it was added.
func (tx *txn) protectFirstBranch(c *Commit, branch string) {
	if tx.version < stateversion.SafeDefaults || branch == "" || !tx.policy().fromRecordedURL(c) {
		return
	}

	if old, _ := tx.repos.Get(nameKey(c.Repo)); old.ProtectedBranch == "" {
		r := *old
		r.DefaultBranch = branch
		tx.protectBranch(&r, branch)
		tx.updateRepo(&r)
	}
}

// wasOnBranch reports whether the commit was on a branch in the sourceBuild of b. A merge often deletes that branch.
func (tx *txn) wasOnBranch(b *Build) bool {
	old, ok := tx.sourceBuild(&b.Commit, b.RetryOf)
	return ok && tx.version >= stateversion.Outcomes && old.Commit.SHA == b.Commit.SHA &&
		(old.Verification == Verified || old.Verification == OnBranch)
}

// whyNotBuilt returns the reason why a pull request that has turned out to be a fork's is not built, or "". Its request
// has bypassed the checks for forks. A user with write access may send or retry any commit.
func (tx *txn) whyNotBuilt(b *Build) string {
	if tx.version < stateversion.Outcomes || !b.onNoBranch() || b.Commit.fromFork() {
		return ""
	}
	setting, ok := tx.setting(b.Commit.Repo, BuildForksSetting)
	sentByUser := b.Commit.Unverified || b.RetryOf != 0
	if ok && setting.Value == "true" || sentByUser {
		return ""
	}
	return "skipped: " + tx.policy().explainTrust(b) + ", so it counts as a fork's; retry the build to run it as one"
}

// wasPushed reports whether a commit that is behind the head of its branch counts as pushed. That is so for a retry of
// a verified push, and for a webhook that a newer push overtook before it was planned. If the head was known first, the
// build is of an old commit that the sender chose.
func (tx *txn) wasPushed(b *Build, head string) bool {
	if old, ok := tx.builds.Get(b.RetryOf.key()); ok {
		return old.Verification == Verified
	}
	if b.Commit.Unverified || !b.IsPush() {
		return false
	}
	return !slices.ContainsFunc(tx.pushesOf(&b.Commit), func(other *Build) bool {
		return other.ID < b.ID && other.Commit.SHA == head
	})
}
