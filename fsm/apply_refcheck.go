package fsm

import (
	"fmt"
	"slices"
	"time"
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
	case check == nil && c.Unverified:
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

// pullRefLags reports whether a pull request's ref, which points to head, has yet to show the push c.
// A forge may update that ref after it has sent the webhook, or may not publish it at all.
func (tx *txn) pullRefLags(c *Commit, head string) bool {
	return head == "" || head == c.Previous && !slices.ContainsFunc(tx.pushesOf(c), func(b *Build) bool {
		return b.Commit.Previous == c.SHA // the ref has moved on from c
	})
}

// awaitsCheck reports whether a build's plan job has yet to report the remote's response.
func (b *Build) awaitsCheck() bool { return b.RefState == RefUnchecked && !b.Status.Terminal() }

// supersedeEarlier ends the wait of the pushes that arrived before b and are not head. The remote showed
// head after they had arrived, so their own checks, which may be older, must not count.
func (tx *txn) supersedeEarlier(b *Build, head string) {
	for _, earlier := range tx.pushesOf(&b.Commit) {
		if earlier.ID < b.ID && earlier.awaitsCheck() && !earlier.Commit.Unverified && earlier.Commit.SHA != head {
			tx.setRefState(earlier, RefSuperseded)
		}
	}
}

// confirmHead makes an unchecked push current, unless that would only repeat the head's build.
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
	if current == nil || !sameTarget(c, &current.Commit) || c.Reopened {
		return false
	}
	if b.Missed || c.Unverified || current.Commit.Unverified { // another report of the same push
		return true
	}
	if c.createsRef() {
		return current.Missed && !current.Status.Terminal()
	}
	// A build that the remote has confirmed may already stand for this push.
	return current.Missed || current.OutOfOrder || slices.ContainsFunc(h, func(other *Build) bool {
		return other.RefState == RefCurrent && sameTarget(c, &other.Commit) && other.Commit.previous() == c.previous()
	})
}

// buildHead makes sure that sha, which the remote has shown as the head of late's ref, gets a verdict.
// Its webhook may be lost, or may have been taken for a duplicate.
func (tx *txn) ensureHeadBuilt(late *Build, sha string) {
	history := tx.pushesOf(&late.Commit)
	i := slices.IndexFunc(history, func(b *Build) bool { return b.RefState == RefCurrent || b.awaitsCheck() })
	c := late.Commit
	c.SHA, c.Previous, c.Delivery, c.Reopened, c.Unverified, c.ReceivedAt = sha, "", "", false, false, time.Time{}
	if c.Event != EventPullRequest {
		c.Before, c.Message, c.Author = "", "", "" // the plan job reads the message and the author
	}
	if i >= 0 {
		switch known := history[i]; {
		case known.ID > late.ID: // it arrived later, and the check may be older than it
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
	// The check may be out of date, so the new build repeats it.
	tx.insertBuild(&Build{Key: c.Key(), Commit: c, RefState: RefUnchecked, Missed: true, Unreported: c.Forge != ""}, nil)
}

func (tx *txn) supersededMessage(b *Build) string {
	if current := tx.pushesOf(&b.Commit).current(); current != nil && current.Commit.SHA == b.Commit.SHA {
		return fmt.Sprintf("superseded by build %d of the same commit", current.ID)
	}
	return "superseded by a later change of " + b.Commit.Ref
}
