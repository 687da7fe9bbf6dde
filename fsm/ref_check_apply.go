package fsm

import (
	"fmt"
	"slices"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// applyRefCheck sets the RefState of an unchecked build. check is nil if the remote did not respond.
func (tx *txn) applyRefCheck(b *Build, check *RefCheck) {
	if b.RefState != RefUnchecked {
		return
	}
	state := tx.checkedState(b, check)
	if !isPush(b.Key, &b.Commit) {
		if state == RefSuperseded { // a retry runs even if its commit is not the head
			state = RefBehind
		}
		tx.setRefState(b, state)
		return
	}
	if check != nil && (state == RefSuperseded || check.Head == b.Commit.SHA && !b.Commit.Unverified) {
		tx.supersedeEarlier(b, check.Head)
	}
	if state == RefCurrent {
		tx.confirmHead(b)
		return
	}
	tx.setRefState(b, state)
	if state == RefSuperseded && check.Head != "" {
		tx.ensureHeadBuilt(b, check.Head)
	}
}

func (tx *txn) setRefState(b *Build, state RefState) *Build {
	next := *b
	next.RefState = state
	tx.putBuild(&next)
	return &next
}

func (tx *txn) checkedState(b *Build, check *RefCheck) RefState {
	c := &b.Commit
	switch {
	case check == nil && c.refIsOnlyClaimed():
		return RefOff
	case check == nil || check.Head == c.SHA:
		return RefCurrent
	case !c.Unverified && c.Event == EventPullRequest && tx.pullRefLags(c, check.Head):
		return RefCurrent
	case !c.Unverified:
		return RefSuperseded
	case !check.Contains:
		return RefOff
	}
	late := b.OutOfOrder && slices.ContainsFunc(tx.pushesOf(c), func(earlier *Build) bool {
		return earlier.ID < b.ID && earlier.Commit.SHA == check.Head
	})
	if late {
		return RefSuperseded
	}
	return RefBehind
}

// pullRefLags reports whether a pull request's ref, which points to head, has not been updated for the push c yet. A
// forge may update the ref after it has sent the webhook, or may not publish the ref at all.
func (tx *txn) pullRefLags(c *Commit, head string) bool {
	return head == "" || head == c.Previous && !slices.ContainsFunc(tx.pushesOf(c), func(b *Build) bool {
		return b.Commit.Previous == c.SHA // a later push started from c
	})
}

// awaitsCheck reports whether the build's plan job has not reported the result of its ref check yet.
func (b *Build) awaitsCheck() bool { return b.RefState == RefUnchecked && !b.Status.Terminal() }

// supersedeEarlier marks as superseded the unchecked pushes that arrived before b and whose commit is not head. The
// remote returned head after those pushes had arrived, so the results of their own checks may be outdated and must
// be ignored.
func (tx *txn) supersedeEarlier(b *Build, head string) {
	for _, earlier := range tx.pushesOf(&b.Commit) {
		if earlier.ID < b.ID && earlier.awaitsCheck() && !earlier.Commit.Unverified && earlier.Commit.SHA != head {
			tx.setRefState(earlier, RefSuperseded)
		}
	}
}

// confirmHead marks an unchecked push as RefCurrent. If the push duplicates the current build, it is marked as
// RefSuperseded instead.
func (tx *txn) confirmHead(b *Build) {
	if history := tx.pushesOf(&b.Commit); history.hasVerdictFor(b) {
		tx.setRefState(b, RefSuperseded)
		b = history.current()
	} else {
		b = tx.setRefState(b, RefCurrent)
	}
	if tx.pushesOf(&b.Commit).current() == b {
		tx.recordHead(b, b.Missed)
	}
}

// hasVerdictFor reports whether the newest current build has b's commit, and b's push was built before.
func (h pushHistory) hasVerdictFor(b *Build) bool {
	c, current := &b.Commit, h.current()
	if current == nil || !sameTarget(c, &current.Commit) || c.Reopened || current.unapproved() {
		return false
	}
	if b.Missed || c.Unverified || current.Commit.Unverified { // another report of the same push
		return true
	}
	if c.createsRef() {
		return current.Missed && !current.Status.Terminal()
	}
	// A build whose commit the remote has confirmed may already cover this push.
	return current.Missed || current.OutOfOrder || slices.ContainsFunc(h, func(other *Build) bool {
		return other.RefState == RefCurrent && sameTarget(c, &other.Commit) && other.Commit.previous() == c.previous()
	})
}

// ensureHeadBuilt ensures that the commit sha has a build. The ref check of the build late found sha at the head of
// the ref. The webhook for sha may have been lost or treated as a duplicate.
func (tx *txn) ensureHeadBuilt(late *Build, sha string) {
	history := tx.pushesOf(&late.Commit)
	i := slices.IndexFunc(history, func(b *Build) bool { return b.RefState == RefCurrent || b.awaitsCheck() })
	c := late.Commit
	c.SHA, c.Previous, c.Delivery, c.Reopened, c.Unverified, c.ReceivedAt = sha, "", "", false, false, time.Time{}
	if c.Event != EventPullRequest {
		c.Before, c.Message, c.Author = "", "", "" // the plan job reads the message and the author
		if tx.version >= stateversion.SafeDefaults {
			c.Payload = nil // it describes the other push
		}
	}
	if i >= 0 {
		switch known := history[i]; {
		case known.ID > late.ID: // known arrived after late, so the check may predate it
			return
		case known.Commit.SHA == sha && known.awaitsCheck():
			tx.confirmHead(known)
			return
		case known.Commit.SHA == sha:
			tx.recordHead(known, known.Missed)
			return
		case c.Event != EventPullRequest:
			c.Before = known.Commit.SHA
		}
	}
	if !tx.repoEnabled(c.Repo) {
		return
	}
	// The check may be out of date, so the new build repeats it.
	tx.insertBuild(&Build{
		Key: c.Key(), Commit: c, RefState: RefUnchecked, Missed: true, Unreported: c.Forge != "",
		Interrupted: tx.mayRepeatMissedPush(c.Repo),
	}, nil)
}

func (tx *txn) supersededMessage(b *Build) string {
	if current := tx.pushesOf(&b.Commit).current(); current != nil && current.Commit.SHA == b.Commit.SHA {
		return fmt.Sprintf("superseded by build %d of the same commit", current.ID)
	}
	return "superseded by a later change of " + b.Commit.Ref
}
