package fsm

// This file orders pushes. Build numbers give the order in which webhooks arrived, which is not always the order of
// the pushes. If a push's previous SHA is the recorded head of its ref, the push becomes the new head. For any other
// push, the plan job queries the remote, and the build runs only if its commit is the head there. Among RefCurrent
// builds, a higher number therefore means a newer push.

import (
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

func (tx *txn) pushesOf(c *Commit) pushHistory {
	return pushesOf(tx.pushes.Root(), tx.builds.Get, c, tx.nextBuild)
}

// duplicateOf returns the existing build that makes c unnecessary, or nil.
func (tx *txn) duplicateOf(c *AddBuild) *Build {
	var sameKey *Build
	if id, ok := tx.keys.Get([]byte(c.Key)); ok {
		sameKey, _ = tx.builds.Get(id.key())
	}
	if sameKey == nil || tx.version < stateversion.Order || !isPush(c.Key, &c.Commit) {
		return sameKey
	}
	p := &c.Commit
	history := tx.pushesOf(p)
	if sameKey.Commit.host() == p.host() && !slices.Contains(history, sameKey) {
		history = append(history, sameKey) // too old to be in the recent history
	}
	head := history.head()
	history = slices.DeleteFunc(history, func(b *Build) bool {
		// An unverified API request must not prevent the build of the real push.
		unconfirmed := b.Commit.Unverified && b.RefState != RefCurrent && (!c.Missed || !b.awaitsCheck())
		return !sameTarget(&b.Commit, p) || unconfirmed && !p.Unverified
	})
	for _, b := range history {
		if p.Delivery != "" && b.Commit.Delivery == p.Delivery {
			return b
		}
	}
	for _, b := range history {
		if tx.isRedelivery(c, b, head) {
			tx.markHeadDoubtful(p)
			return b
		}
	}
	return nil
}

// isRedelivery reports whether c reports the same push that created b. The caller has established that both have the
// same SHA and base, and that their delivery IDs differ or are missing. head is the build of the ref's head, or nil.
func (tx *txn) isRedelivery(c *AddBuild, b, head *Build) bool {
	p, old := &c.Commit, &b.Commit
	newDelivery := p.Delivery != "" && old.Delivery != ""
	switch {
	case c.Missed: // a poll has just found this commit at the head of the ref
		return b == head || b.awaitsCheck()
	case p.Reopened && p.Delivery != "":
		return false
	case b == head && b.Missed:
		return p.Tag() != "" || !b.Status.Terminal() || !tx.recreatesRef(p)
	case p.previous() == "" && p.Event == EventPullRequest && p.Delivery != "":
		return b == head // the ref may have returned to this commit or base
	case p.previous() == "" || b == head && old.previous() == "":
		return true
	case p.previous() != old.previous() && (!p.createsRef() || old.Previous != ""):
		return false
	case b == head && newDelivery:
		return b.RefState == RefCurrent && !tx.recreatesRef(p) // an unchecked build may have queried the remote before c
	case b == head:
		return true
	}
	return !newDelivery && (head == nil || head.Commit.SHA != p.previous())
}

// recreatesRef reports whether a new delivery creates a ref that was deleted. Tag deletions are not recorded, so
// every new delivery that creates a tag counts.
func (tx *txn) recreatesRef(c *Commit) bool {
	_, exists := tx.heads.Get(nameKey(c.Repo, c.Ref))
	return c.createsRef() && (c.Tag() != "" || !exists)
}

// markHeadDoubtful makes the plan job of the next push to c's ref query the remote. c was treated as a duplicate,
// but it may be the last of several pushes that returned the ref to the same commit. The webhooks of the other
// pushes may still arrive.
func (tx *txn) markHeadDoubtful(c *Commit) {
	key := nameKey(c.Repo, c.Ref)
	if h, ok := tx.heads.Get(key); ok && c.previous() != "" && !h.Doubtful {
		next := *h
		next.Doubtful = true
		tx.heads.Insert(key, &next)
	}
}

// classifyRef sets the RefState of a new build and decides when its forge gets the first status.
func (tx *txn) classifyRef(b *Build, c *AddBuild) {
	if tx.version < stateversion.Order {
		return
	}
	p := &b.Commit
	switch {
	case c.RetryOf != 0:
		b.RefState = tx.retryState(c)
	case isPush(c.Key, p):
		history := tx.pushesOf(p)
		b.Missed, b.OutOfOrder = c.Missed, tx.outOfOrder(p, history)
		b.Unreported = p.Forge != ""
		if p.refIsOnlyClaimed() || b.OutOfOrder || history.mayHaveLateWebhooks() && p.previous() != "" {
			b.RefState = RefUnchecked
		}
	case p.Unverified:
		b.RefState = RefUnchecked
	}
}

// refIsOnlyClaimed reports whether c counts for its ref only after the remote has confirmed it, because the sender may
// not be the repository's forge.
func (c *Commit) refIsOnlyClaimed() bool { return c.Unverified || c.RepoUnconfirmed }

// outOfOrder reports whether c may not be the newest push, judging by its previous SHA and the ref's history.
func (tx *txn) outOfOrder(c *Commit, history pushHistory) bool {
	head := history.head()
	switch {
	case head == nil:
		return c.previous() != "" && (len(history) > 0 || tx.contradictsListing(c))
	case c.previous() == "": // other pushes without a previous SHA keep their order of arrival
		return c.Event == EventPullRequest && c.SHA != head.Commit.SHA
	case c.previous() != head.Commit.SHA:
		return true
	}
	if h, ok := tx.heads.Get(nameKey(c.Repo, c.Ref)); ok && h.Doubtful {
		return true
	}
	return slices.ContainsFunc(history, func(b *Build) bool { // a rollback, or a late push that looks like one
		return b.Commit.SHA == c.SHA || b.Commit.previous() == c.SHA
	})
}

// contradictsListing reports whether the first push of a ref does not continue from the last listing of its remote.
func (tx *txn) contradictsListing(c *Commit) bool {
	remote, ok := tx.remotes.Get(nameKey(c.Repo))
	if tx.version < stateversion.SafeDefaults || c.Event != EventPush || !ok || !remote.Looked {
		return false
	}

	if h, ok := tx.heads.Get(nameKey(c.Repo, c.Ref)); ok {
		return h.SHA != c.previous()
	}
	return !c.createsRef()
}

// mayHaveLateWebhooks reports whether webhooks of earlier pushes may still arrive. The previous SHA of such a
// webhook could match the recorded head, so that it looks like a new push.
func (h pushHistory) mayHaveLateWebhooks() bool {
	return slices.ContainsFunc(h, func(b *Build) bool { return b.OutOfOrder || b.Missed })
}

// retryState returns the RefState of a retried build. A retry runs even if its commit is no longer the head.
func (tx *txn) retryState(c *AddBuild) RefState {
	old, known := tx.builds.Get(c.RetryOf.key())
	unchecked := known && old.RefState == RefUnchecked
	switch head := tx.lastSeenHead(&c.Commit); {
	case unchecked, c.Commit.refIsOnlyClaimed() && (!c.reusesJobs() || !known):
		return RefUnchecked
	case known && old.RefState == RefOff:
		return RefOff
	case c.Commit.Bundle != "":
		return RefCurrent
	case head != nil && head.Commit.SHA != c.Commit.SHA, head == nil && known && old.RefState != RefCurrent:
		return RefBehind
	}
	return RefCurrent
}

// lastSeenHead returns the newest build that made or found its commit the head of c's ref, or nil. A manual or
// scheduled build can find a head that no push has reported.
func (tx *txn) lastSeenHead(c *Commit) *Build {
	push := tx.pushesOf(c).newest()
	if tx.version < stateversion.Outcomes {
		return push
	}
	it := tx.builds.Root().ReverseIterator()
	for _, b, ok := it.Previous(); ok && b != push; _, b, ok = it.Previous() {
		sameRef := b.Commit.Repo == c.Repo && b.Commit.Ref == c.Ref && b.Commit.CloneURL == c.CloneURL
		if sameRef && b.RetryOf == 0 && b.RefState == RefCurrent && b.Commit.Bundle == "" && b.Commit.Activity == nil {
			return b
		}
	}
	return push
}
