package fsm

// This file records whether git has confirmed the ref and the event of a build. Webhooks, API requests and broker
// messages can claim any ref and event, so restrictions and trust levels rely only on this record.

import (
	"maps"
	"slices"
	"strings"
)

// Verification is the result of looking up a build's commit on the remote of its repository. It is empty if there was
// no lookup.
type Verification string

// The results.
const (
	// Verified means that the commit is the ref's commit or, except for a tag, in its first-parent history. The commit
	// of a pull request is also on a branch of the repository.
	Verified Verification = "verified"
	// NotOnRef means that the remote does not confirm that.
	NotOnRef Verification = "not_on_ref"
	// RemoteFailed means that the remote did not respond.
	RemoteFailed Verification = "remote_failed"
)

// RefVerification is a plan job's report about the commit of its build.
type RefVerification struct {
	Result Verification `json:"result"`
	Head   string       `json:"head,omitempty"` // the commit that the ref points to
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
	case EventPush, EventSchedule:
		return c.Branch() != ""
	case EventTag:
		return c.Tag() != ""
	case EventPullRequest:
		return c.Branch() == "" && c.Tag() == "" || strings.HasPrefix(c.Ref, mergeQueuePrefix)
	}
	return c.Branch() != "" || c.Tag() != ""
}

// NeedsVerification reports whether the plan job of b must look up its commit on the remote. For a branch or tag, that
// uses the fetch that the jobs need anyway. A pull request costs a further request, so one from a webhook is looked up
// only if a restriction may admit it.
func (s *State) NeedsVerification(b *Build) bool {
	c, p := &b.Commit, s.policy()
	if s.version < sinceTrust || c.Fork && c.Event == EventPullRequest || !p.fromRecordedURL(c) {
		return false
	}
	return c.Event != EventPullRequest || c.Unverified || slices.ContainsFunc(p.restrictions(c.Repo), func(r *Restriction) bool {
		return p.admitsRef(r, c.Repo, c.Ref) && r.admitsEvent(EventPullRequest)
	})
}

// classifyEvent sets the CountsAsManual of a new build. If the build reuses the plan of reused, it also gets that
// build's Verification. reused may be nil.
func (tx *txn) classifyEvent(b, reused *Build) {
	if tx.version < sinceTrust {
		return
	}
	old, known := tx.builds.Get(b.RetryOf.key())
	switch {
	case b.Commit.Event == EventManual:
	case b.RetryOf == 0:
		b.CountsAsManual = b.Commit.Event == EventSchedule && b.By != ""
	case !known:
		b.CountsAsManual = true
	default:
		b.CountsAsManual = old.CountsAsManual || !maps.Equal(old.Inputs, b.Inputs)
	}
	if reused != nil && reused.Jobs > 1 && reused.Commit.CloneURL == b.Commit.CloneURL {
		b.Verification = reused.Verification
	}
}

// applyVerification stores a plan job's report, which may be nil.
func (tx *txn) applyVerification(b *Build, v *RefVerification) {
	if v == nil || tx.version < sinceTrust {
		return
	}
	next := *b
	if next.Verification = v.Result; !b.Commit.eventMatchesRef() {
		next.Verification = NotOnRef
	}
	if next.Verification == Verified && b.Commit.Event == EventPush && v.Head != b.Commit.SHA && !tx.wasPushed(b, v.Head) {
		next.CountsAsManual = true
	}
	tx.putBuild(&next)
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
